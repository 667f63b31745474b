{{- $names := dict "clusterSecret" (include "seshat.clusterSecretName" .) "password" (include "seshat.passwordName" .) }}
{{- range $setting, $name := $names }}
{{- $values := get $.Values $setting }}
{{- if not $values.existingSecret }}
{{- $present := lookup "v1" "Secret" $.Release.Namespace $name | dig "data" $values.key "" }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "seshat.labels" $ | nindent 4 }}
  annotations:
    # Like the volumes, it outlives the release.
    helm.sh/resource-policy: keep
data:
  {{ $values.key | quote }}: {{ $present | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- end }}
