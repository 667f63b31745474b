{{- $bootstrap := include "seshat.mayBootstrap" . }}
{{- if and (ne $bootstrap "false") (gt (int .Values.replicas) 7) }}
{{- fail "a new cluster has at most 7 replicas: scale up once it is ready; if the volumes already have a cluster, set bootstrap=false" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "seshat.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
data:
  # These two are not in the pod template, so that changing them restarts no pod.
  replicas: {{ int .Values.replicas | quote }}
  bootstrap: {{ $bootstrap | quote }}
  seshat.toml: {{ .Values.config | toJson }}
  node.sh: | {{- .Files.Get "files/node.sh" | replace "\r" "" | nindent 4 }}
{{- $owner := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "seshat.name" .) }}
{{- if and $owner (eq $bootstrap "false") }}
---
# A rollback restores `bootstrap: auto` above, but keeps this. It is deleted with the StatefulSet.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "seshat.name" . }}-started
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
  ownerReferences:
    - apiVersion: apps/v1
      kind: StatefulSet
      name: {{ $owner.metadata.name | quote }}
      uid: {{ $owner.metadata.uid | quote }}
data:
  started: "true"
{{- end }}
