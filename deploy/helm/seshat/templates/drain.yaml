{{- /*
A hook rather than preStop: a drain may take longer than any grace period, and only a hook can stop
the scale-down if it fails.
*/}}
{{- $name := printf "%s-drain" (include "seshat.name" .) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  replicas: {{ int .Values.replicas | quote }}
  node.sh: | {{- .Files.Get "files/node.sh" | replace "\r" "" | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      {{- $labels := set (include "seshat.releaseLabels" . | fromYaml) "app.kubernetes.io/component" "drain" }}
      labels: {{- merge $labels (.Values.drainPodLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.drainPodAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "seshat.podSettings" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: drain
          {{- include "seshat.containerSettings" . | nindent 10 }}
          command: [bash, /etc/seshat/chart/node.sh, drain]
          env: {{- include "seshat.operatorEnv" . | nindent 12 }}
            # Tells a scale-down when no pod answers. Not a lookup, which a rollback does not repeat.
            - name: REPLICAS_BEFORE
              valueFrom:
                configMapKeyRef: {name: {{ include "seshat.name" . | quote }}, key: replicas, optional: true}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: chart, mountPath: /etc/seshat/chart, readOnly: true}
            - {name: secrets, mountPath: /etc/seshat/secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: chart
          configMap:
            name: {{ $name }}
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            # Optional, because Argo CD also runs this hook before its first sync creates them.
            sources:
              {{- range include "seshat.operatorSecrets" . | fromYamlArray }}
              {{- range $kind, $source := . }}
              - {{ $kind }}: {{ set $source "optional" true | toJson }}
              {{- end }}
              {{- end }}
        - name: tmp
          emptyDir: {}
