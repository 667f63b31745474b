{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "seshat.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
spec:
  # A shard of three replicas tolerates one failure, however large the cluster is.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "seshat.selector" . | nindent 6 }}
{{- end }}
