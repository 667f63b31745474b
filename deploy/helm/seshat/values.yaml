# docs/containers.md explains installation, scaling and recovery.

image:
  # No image is published. Build the Dockerfile, and push it to your registry.
  repository: localhost/seshat
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# At least 3, and at most 7 for a new cluster.
# Change it with `helm upgrade`, which drains nodes before their pods are deleted.
# With `helm template`, drain them first (docs/containers.md).
replicas: 3

# Whether the pods create a new cluster if all their volumes are empty: true, false or auto.
# auto turns to false at the first upgrade that finds a ready pod, and a rollback leaves it so.
bootstrap: auto

# The contents of seshat.toml (docs/settings.md). The chart sets ids, addresses, secrets and TLS.
# A change restarts the pods one by one.
config: ""
# More environment variables for the nodes.
env: []

# Both are generated and kept, unless you name a Secret of your own.
clusterSecret:
  existingSecret: ""
  key: cluster-secret
password:
  existingSecret: ""
  key: password

tls:
  # A Secret with tls.crt, tls.key and ca.crt. Naming one turns TLS on.
  secretName: ""
  # Takes the CAs from this key of another Secret, or of a ConfigMap, instead.
  # An intermediate CA is enough.
  caSecretName: ""
  caConfigMapName: ""
  caKey: ca.crt
  # Whether Redis and gRPC clients need a certificate: "yes", "no" or optional.
  authClients: "yes"
  # allow, prefer or require. A running cluster turns TLS on by one upgrade for each.
  mode: require

# Continuous backup (docs/object-storage.md). Either of the first two turns it on.
archive:
  # s3://BUCKET/PREFIX
  url: ""
  # A ReadWriteMany PersistentVolumeClaim, instead of S3.
  existingClaim: ""
  # Default: 7d.
  retention: ""
  # A Secret with archive-key, which encrypts the archive. Keep a copy outside the cluster.
  keySecretName: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecretName: ""
  region: ""
  # For a server other than Amazon S3: its URL, and a Secret with ca.crt if its CA is private.
  endpoint: ""
  caSecretName: ""

# Gives the pods a ServiceAccount with these, such as eks.amazonaws.com/role-arn for the archive.
serviceAccountAnnotations: {}

zones:
  # Gives each node the zone of its Kubernetes node, and spreads the pods evenly over the zones.
  # This creates a ClusterRole that may read nodes.
  enabled: false
  topologyKey: topology.kubernetes.io/zone

# required gives each pod a machine of its own. preferred allows fewer machines than pods, so the
# loss of one machine can cost the majority.
podAntiAffinity: required
# This is merged with the rule above. A list of the same name replaces the chart's.
affinity: {}
# These replace the chart's own constraints.
topologySpreadConstraints: []
# Set kubernetes.io/arch if the image is not built for the CPUs of all machines.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# For the pod of the drain Job, which must reach port 7379. A sidecar would keep it from finishing.
drainPodAnnotations: {}
drainPodLabels: {}

# These cannot be changed after the installation.
persistence:
  # For each node. See docs/production.md#sizing-disks.
  size: 10Gi
  # Default: the cluster's default class.
  storageClass: ""

# A node sizes its caches by the memory limit.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

# The defaults pass the `restricted` Pod Security level.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise every start makes all data readable by the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# How long a node may take to open its data before it is restarted.
startupSeconds: 3600
# How long a pod must be ready before a rolling update goes on to the next.
minReadySeconds: 10
# A pod that a majority needs delays its stop for all but the last 30 s of this.
terminationGracePeriodSeconds: 300
# The one revision of the release that may be installed while a pod is not ready.
repairRevision: 0

service:
  type: ClusterIP
  annotations: {}
clusterDomain: cluster.local

# Lets one pod be evicted at a time.
podDisruptionBudget:
  enabled: true

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  # The alert rules select this label. Give each further cluster another one.
  job: seshat
  interval: 15s
  labels: {}

# Default: RELEASE-seshat, or RELEASE if that contains "seshat".
fullnameOverride: ""
