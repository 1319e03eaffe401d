# Required: the image of your fleet, built with deploy/Dockerfile.
image:
  repository: ''
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Required: an existing Secret with the key SKEIN_STORE, and SKEIN_NATS if the nodes use NATS.
# Its other keys become variables too, such as SKEIN_ENCRYPTION_KEY or a model's API key.
existingSecret: ''

replicas: 3
fleetFile: fleet.ts
# null uses what the fleet has stored, at first 12 partitions and 10 seconds.
partitions: null
leaseSeconds: null
# The time that running handlers get after SIGTERM. The pod's grace period is 15 seconds longer.
drainSeconds: 25
# Skein's labels for placement, such as `region: eu`. If agents are placed in that region, add SKEIN_REGION_STORES to the Secret.
labels: {}
# Of /healthz, /readyz, /metrics and the HTTP API.
port: 9464

api:
  # The https URL of your ingress. It adds the Service NAME-api, and needs the key SKEIN_API_TOKEN in existingSecret.
  publicUrl: ''
  # An existing Secret with access.yaml and the files that it names, for sign-in and further tokens.
  accessSecret: ''
  # How long a deleted pod keeps serving before it drains, so that the Service and your ingress can stop using it.
  shutdownDelaySeconds: 5

# Runs the nodes as a StatefulSet, so that each keeps its witness of the ledgers, its membership and its copy of the memory.
# Without it, a fleet with end users or remote members needs a saved `skein forget --list` after a restore of PostgreSQL.
persistence:
  enabled: false
  size: 10Gi
  storageClass: ''

# Containers beside each node, such as a Vault proxy or spiffe-helper. They need Kubernetes 1.29.
sidecars: []

tls:
  # An existing Secret with ca.crt, tls.crt and tls.key, as cert-manager writes it. Empty: TLS only as the URLs ask for it.
  existingSecret: ''
  # false needs only ca.crt, and presents no client certificate.
  mutual: true
  trustDomain: ''

disruptionBudget:
  enabled: true
  maxUnavailable: 1

# Pods are spread evenly over each of these, where the scheduler can.
spreadOver:
  - kubernetes.io/hostname
  - topology.kubernetes.io/zone

resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 1Gi

# As in a pod's specification.
env: []
volumes: []
volumeMounts: []
serviceAccountName: ''
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
