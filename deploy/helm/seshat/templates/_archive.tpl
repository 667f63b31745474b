{{/* Both take .Values.archive. */}}
{{- define "seshat.archiveEnv" -}}
{{- if and .url .existingClaim }}
{{- fail "set only one of archive.url and archive.existingClaim" }}
{{- end }}
{{- range $name, $value := dict
      "SESHAT_ARCHIVE_URL" (or .url (and .existingClaim "/var/lib/seshat-archive/data"))
      "SESHAT_ARCHIVE_RETENTION_SECONDS" .retention
      "SESHAT_ARCHIVE_S3_ENDPOINT" .endpoint
      "SESHAT_ARCHIVE_S3_REGION" .region
      "SESHAT_ARCHIVE_S3_CA_CERT_FILE" (and .caSecretName "/etc/seshat/secrets/s3-ca.crt")
      "SESHAT_ARCHIVE_KEY_FILE" (and .keySecretName "/etc/seshat/secrets/archive-key") }}
{{- if $value }}
- {name: {{ $name }}, value: {{ $value | quote }}}
{{- end }}
{{- end }}
{{- with $secret := .credentialsSecretName }}
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
- name: {{ . }}
  valueFrom: {secretKeyRef: {name: {{ $secret | quote }}, key: {{ . }}}}
{{- end }}
{{- end }}
{{- end }}

{{- define "seshat.archiveSecrets" -}}
{{- with .keySecretName }}
- secret: {name: {{ . | quote }}, items: [{key: archive-key, path: archive-key}]}
{{- end }}
{{- with .caSecretName }}
- secret: {name: {{ . | quote }}, items: [{key: ca.crt, path: s3-ca.crt}]}
{{- end }}
{{- end }}
