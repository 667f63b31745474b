apiVersion: v1
kind: Service
metadata:
  name: {{ include "seshat.name" . }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # A pod is ready only with a majority, so the pods must find each other before that.
  publishNotReadyAddresses: true
  selector: {{- include "seshat.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: grpc, port: 7379, targetPort: grpc}
    - {name: peer, port: 17379, targetPort: peer}
    - {name: admin, port: 9090, targetPort: admin}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "seshat.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "seshat.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: grpc, port: 7379, targetPort: grpc}
