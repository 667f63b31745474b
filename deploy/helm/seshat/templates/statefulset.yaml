{{- $name := include "seshat.name" . }}
{{- $host := printf "$(POD_NAME).%s" (include "seshat.podDomain" .) }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tls.secretName) }}
{{- /* `helm upgrade --reuse-values` from an older chart leaves it unset. */}}
{{- $archive := .Values.archive | default dict }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ int .Values.replicas }}
  # No pod becomes ready alone, so they must start together. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "seshat.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "seshat.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ print .Values.config (.Files.Get "files/node.sh") | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "seshat.podSettings" . | nindent 6 }}
      # The preStop hook, and up to 20 s for the node.
      terminationGracePeriodSeconds: 30
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else if eq .Values.podAntiAffinity "required" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "seshat.selector" . | nindent 18 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "seshat.selector" . | nindent 20 }}
        {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - topologyKey: {{ .Values.zones.topologyKey | quote }}
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" .Values.zones.enabled }}
          labelSelector:
            matchLabels: {{- include "seshat.selector" . | nindent 14 }}
        {{- end }}
      {{- if or .Values.zones.enabled .Values.serviceAccountAnnotations }}
      serviceAccountName: {{ $name | quote }}
      {{- end }}
      {{- if .Values.zones.enabled }}
      initContainers:
        - name: zone
          {{- include "seshat.containerSettings" . | nindent 10 }}
          command: [bash, /etc/seshat/chart/node.sh, zone]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: TOPOLOGY_KEY
              value: {{ .Values.zones.topologyKey | quote }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: chart, mountPath: /etc/seshat/chart, readOnly: true}
            - {name: pod-state, mountPath: /run/seshat}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      {{- end }}
      containers:
        - name: seshat
          {{- include "seshat.containerSettings" . | nindent 10 }}
          command: [bash, /etc/seshat/chart/node.sh, serve]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: CLUSTER_STARTED
              valueFrom: {configMapKeyRef: {name: {{ $name }}-started, key: started, optional: true}}
            {{- include "seshat.operatorEnv" . | nindent 12 }}
            - name: SESHAT_CONFIG
              value: /etc/seshat/chart/seshat.toml
            - name: SESHAT_PASSWORD_FILE
              value: /etc/seshat/secrets/password
            # For `kubectl exec POD -- seshat status`. The node itself listens on all addresses.
            - name: SESHAT_INTERNAL_ADDR
              value: {{ $host }}:7379
            - name: SESHAT_ADVERTISE_INTERNAL_ADDR
              value: {{ $host }}:7379
            - name: SESHAT_ADVERTISE_CLIENT_ADDR
              value: {{ $host }}:6379
            - name: SESHAT_ADVERTISE_ADMIN_ADDR
              value: {{ $host }}:9090
            {{- if .Values.tls.secretName }}
            # YAML reads an unquoted yes or no as a boolean.
            - name: SESHAT_TLS_AUTH_CLIENTS
              value: {{ toString .Values.tls.authClients | replace "true" "yes" | replace "false" "no" | quote }}
            - name: SESHAT_TLS_MODE
              value: {{ .Values.tls.mode }}
            {{- end }}
            {{- include "seshat.archiveEnv" $archive | indent 12 }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: grpc, containerPort: 7379}
            - {name: peer, containerPort: 17379}
            - {name: admin, containerPort: 9090}
          # /live needs no majority, so a cluster that has lost its own is not restarted.
          startupProbe:
            httpGet: {path: /live, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div (int .Values.startupSeconds) 2 }}
          livenessProbe:
            httpGet: {path: /live, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An election must not take a pod out of the Service.
          readinessProbe:
            httpGet: {path: /ready, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 4
          lifecycle:
            # New connections arrive until every proxy has seen that the pod is going.
            preStop:
              exec:
                command: [sleep, "3"]
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/seshat}
            - {name: chart, mountPath: /etc/seshat/chart, readOnly: true}
            - {name: secrets, mountPath: /etc/seshat/secrets, readOnly: true}
            - {name: pod-state, mountPath: /run/seshat}
            - {name: tmp, mountPath: /tmp}
            {{- if $archive.existingClaim }}
            - {name: archive, mountPath: /var/lib/seshat-archive}
            {{- end }}
      volumes:
        - name: chart
          configMap:
            name: {{ $name | quote }}
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- include "seshat.operatorSecrets" . | nindent 14 }}
              - secret:
                  name: {{ include "seshat.passwordName" . | quote }}
                  items:
                    - {key: {{ .Values.password.key | quote }}, path: password}
              {{- include "seshat.archiveSecrets" $archive | indent 14 }}
        {{- with $archive.existingClaim }}
        - name: archive
          persistentVolumeClaim: {claimName: {{ . | quote }}}
        {{- end }}
        - name: pod-state
          emptyDir: {}
        # Bash writes long here-strings to files.
        - name: tmp
          emptyDir: {}
        {{- if .Values.zones.enabled }}
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap:
                  name: kube-root-ca.crt
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
