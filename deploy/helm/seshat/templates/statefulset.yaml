{{- $name := include "seshat.name" . }}
{{- $host := printf "$(POD_NAME).%s" (include "seshat.podDomain" .) }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tls.secretName) }}
{{- /* `helm upgrade --reuse-values` from an older chart leaves these unset. */}}
{{- $archive := .Values.archive | default dict }}
{{- $grace := int (.Values.terminationGracePeriodSeconds | default 300) }}
{{- include "seshat.checkUpgrade" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "seshat.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ int .Values.replicas }}
  # No pod becomes ready alone, so they must start together. With this policy, an update deletes the
  # highest outdated pod even if another is down: seshat.checkUpgrade and preStop guard the majority.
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
      terminationGracePeriodSeconds: {{ $grace }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      affinity: {{- merge $affinity (include "seshat.antiAffinity" . | fromYaml) | toYaml | nindent 8 }}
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
            - {name: stopping, containerPort: 9091}
          # /live needs no majority, so a cluster that has lost its own is not restarted.
          startupProbe:
            httpGet: {path: /live, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div (int .Values.startupSeconds) 2 }}
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: {path: /live, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          # An election must not take a pod out of the Service.
          readinessProbe:
            httpGet: {path: /ready, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 4
          lifecycle:
            # Writes to the container's log, and leaves the node 30 s to stop.
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - exec 2>>/proc/1/fd/2; exec bash /etc/seshat/chart/node.sh prestop {{ sub $grace 30 }}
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
