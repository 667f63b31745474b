{{- $bootstrap := include "seshat.mayBootstrap" . }}
{{- if and (eq $bootstrap "true") (gt (int .Values.replicas) 7) }}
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
