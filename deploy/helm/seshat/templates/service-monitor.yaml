{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "seshat.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "seshat.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "seshat.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: admin
      interval: {{ .Values.serviceMonitor.interval | quote }}
      relabelings:
        - {targetLabel: job, replacement: {{ .Values.serviceMonitor.job | quote }}}
      {{- with .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        # Prometheus dials IP addresses. All pods have the same certificate.
        serverName: {{ include "seshat.name" $ }}-0.{{ include "seshat.podDomain" $ }}
        ca:
          {{- $ca := include "seshat.ca" $ | fromYaml }}
          {{ $ca.kind }}: {name: {{ $ca.name | quote }}, key: {{ $ca.key | quote }}}
      {{- end }}
{{- end }}
