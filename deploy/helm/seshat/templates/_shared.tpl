{{/* A StatefulSet's name may have 52 characters, and a Service's must start with a letter. */}}
{{- define "seshat.name" -}}
{{- $name := ternary .Release.Name (printf "%s-seshat" .Release.Name) (contains "seshat" .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) -}}
{{- fail (printf "%q cannot name a Service and a StatefulSet: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "seshat.podDomain" -}}
{{ include "seshat.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "seshat.releaseLabels" -}}
app.kubernetes.io/name: seshat
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the nodes' pods, and not that of the drain job. */}}
{{- define "seshat.selector" -}}
{{ include "seshat.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "seshat.labels" -}}
{{ include "seshat.releaseLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "seshat.clusterSecretName" -}}
{{ .Values.clusterSecret.existingSecret | default (printf "%s-cluster-secret" (include "seshat.name" .)) }}
{{- end }}

{{- define "seshat.passwordName" -}}
{{ .Values.password.existingSecret | default (printf "%s-password" (include "seshat.name" .)) }}
{{- end }}

{{/* Prints true, false or auto. Once `auto` has seen the cluster, it stays false. */}}
{{- define "seshat.mayBootstrap" -}}
{{- if eq (toString .Values.bootstrap) "auto" -}}
{{- $name := include "seshat.name" . -}}
{{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 -}}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "bootstrap" "true" -}}
{{- ternary "auto" "false" (and (not $ready) (ne $before "false")) -}}
{{- else -}}
{{- .Values.bootstrap -}}
{{- end -}}
{{- end }}

{{/*
Fails while some pods serve and one that will stay is not ready. The override names a revision,
because `--reuse-values` would keep a switch on for all later upgrades.
*/}}
{{- define "seshat.checkUpgrade" -}}
{{- $name := include "seshat.name" . }}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and $present .Release.IsUpgrade (ne (int .Values.repairRevision) .Release.Revision) }}
{{- $down := list }}
{{- $serves := false }}
{{- range $ordinal := until (int $present.spec.replicas) }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $ordinal) }}
{{- $ready := false }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- $ready = not $pod.metadata.deletionTimestamp }}
{{- $serves = true }}
{{- end }}
{{- end }}
{{- if and (not $ready) (lt $ordinal (int $.Values.replicas)) }}
{{- $down = append $down (printf "%s-%d" $name $ordinal) }}
{{- end }}
{{- end }}
{{- if and $serves $down }}
{{- fail (printf "an upgrade could cost the majority, because these pods are not ready: %s. If this upgrade repairs them, add --set repairRevision=%d and then delete them" (join ", " $down) .Release.Revision) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "seshat.antiAffinity" -}}
{{- $labels := include "seshat.selector" . | fromYaml }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) }}
podAntiAffinity:
  {{- if eq .Values.podAntiAffinity "preferred" }}
  preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
  {{- else }}
  requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
  {{- end }}
{{- end }}

{{- define "seshat.podSettings" -}}
automountServiceAccountToken: false
# A Service called seshat would add variables such as SESHAT_PORT=tcp://...
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "seshat.containerSettings" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* What node.sh and the operator commands need to reach the nodes. */}}
{{- define "seshat.operatorEnv" -}}
- name: STATEFULSET
  value: {{ include "seshat.name" . | quote }}
- name: POD_DOMAIN
  value: {{ include "seshat.podDomain" . }}
- name: SESHAT_CLUSTER_SECRET_FILE
  value: /etc/seshat/secrets/cluster-secret
{{- if .Values.tls.secretName }}
- name: SESHAT_TLS_CERT_FILE
  value: /etc/seshat/secrets/tls.crt
- name: SESHAT_TLS_KEY_FILE
  value: /etc/seshat/secrets/tls.key
- name: SESHAT_TLS_CA_CERT_FILE
  value: /etc/seshat/secrets/ca.crt
{{- end }}
{{- end }}

{{/* The kind, name and key of the object that has the CAs. */}}
{{- define "seshat.ca" -}}
{{- if and .Values.tls.caSecretName .Values.tls.caConfigMapName }}
{{- fail "set only one of tls.caSecretName and tls.caConfigMapName" }}
{{- end }}
kind: {{ ternary "secret" "configMap" (empty .Values.tls.caConfigMapName) }}
name: {{ coalesce .Values.tls.caConfigMapName .Values.tls.caSecretName .Values.tls.secretName | quote }}
key: {{ .Values.tls.caKey | default "ca.crt" | quote }}
{{- end }}

{{/* Sources of the projected volume /etc/seshat/secrets. */}}
{{- define "seshat.operatorSecrets" -}}
- secret:
    name: {{ include "seshat.clusterSecretName" . | quote }}
    items:
      - {key: {{ .Values.clusterSecret.key | quote }}, path: cluster-secret}
- secret:
    name: {{ include "seshat.clusterSecretName" . | quote }}
    optional: true # the key exists only during a rotation
    items:
      - {key: {{ printf "%s.next" .Values.clusterSecret.key | quote }}, path: cluster-secret.next}
{{- with .Values.tls.secretName }}
- secret:
    name: {{ . | quote }}
    items:
      - {key: tls.crt, path: tls.crt}
      - {key: tls.key, path: tls.key}
{{- $ca := include "seshat.ca" $ | fromYaml }}
- {{ $ca.kind }}:
    name: {{ $ca.name | quote }}
    items:
      - {key: {{ $ca.key | quote }}, path: ca.crt}
{{- else }}
{{- if or .Values.tls.caSecretName .Values.tls.caConfigMapName }}
{{- fail "a CA does not turn TLS on: set tls.secretName too" }}
{{- end }}
{{- end }}
{{- end }}
