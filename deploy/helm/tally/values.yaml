# The image with its tag, such as registry.example.org/tally:0.26.0. Required.
image: ""
imagePullSecrets: []

# Pods that vote, and further pods that have all data and serve clients without a vote.
voters: 3
nonVoters: 0

# The volume of each pod. Kubernetes does not let an upgrade change these.
storage:
  size: 10Gi
  className: ""

# The node fits its garbage collector and state-bytes-max into the memory limit.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 1Gi }

# How long a stopping pod serves on, until the Service has stopped sending it clients.
drainSeconds: 5

# One certificate serves between nodes and for clients. By default the chart makes it.
tls:
  # Your own Secret with ca.crt, tls.crt and tls.key.
  secretName: ""
  # Or an issuer of cert-manager that signs only for this cluster: { name: tally-ca, kind: Issuer }
  issuerRef: {}
  # Further DNS names by which clients call the cluster.
  extraNames: []

tokens:
  # Your own Secret, whose key "secret" signs tokens. By default the chart makes one.
  secretName: ""
  # The text of a file with rules for users. Without rules, the role user may do nothing.
  rules: ""
  # The text of a file of revoked tokens. A change restarts the pods, one after the other.
  revoked: ""
  # Whether visitors can become guests. It needs rules, and the key "guest-secret" in your own Secret.
  guests: false
  # An identity provider.
  provider: { issuer: "", audience: "" }

# The Service for clients. For a load balancer, add its name to tls.extraNames.
service: { type: ClusterIP, annotations: {} }

# Opens the port 6379 for Redis clients, with TLS and tokens. Each pod is also a Sentinel.
redis: false

# How long the nodes keep changes on their volumes, for consumers that are away. "" keeps a day in at
# most 512 MiB. A time such as 72h allows 10 GiB, so enlarge storage.size for it. 0s keeps none.
history: ""

# Further flags of "tally serve", without dashes: { log-level: debug, state-bytes-max: 100MiB }
# A list repeats the flag.
settings: {}

# Further variables, volumes and mounts of the nodes, as in a pod's spec.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Objects for the Prometheus Operator, and the labels by which it selects them.
monitoring:
  serviceMonitor: false
  alerts: true
  labels: {}

# Continuous backup to a bucket; see docs/operating/backup.md#continuous-backup.
archive:
  # s3://bucket/prefix
  to: ""
  # The URL of the S3 service. Without a region, the service is asked.
  endpoint: ""
  region: ""
  # Where a URL has the name of the bucket: auto, path or host.
  urlStyle: auto
  # An existing Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  secretName: ""
  # Without a Secret: ask the cloud's metadata service for keys.
  instanceRole: false
  interval: 10s
  keep: 168h
  # With a schedule such as "0 3 * * *", a CronJob downloads and replays the whole archive. The job
  # fails if the archive is corrupt, has a gap or is older than maxAge, or if it misses its deadline.
  checkSchedule: ""
  checkDeadlineSeconds: 21600
  maxAge: 2h
  # The check needs up to twice the memory of a node. By default, it gets a node's resources.
  checkResources: {}

# With the name of an existing claim, a CronJob writes tally.backup to it.
backup:
  claimName: ""
  schedule: "0 2 * * *"
  # A job that has not finished by then fails, so that the next one can start.
  deadlineSeconds: 3600
  # How many backups to keep. The earlier ones are tally.backup.1, tally.backup.2 and so on.
  keep: 7

# A new cluster begins with the backup in this claim. All pods mount it, read-only.
restore:
  claimName: ""
  file: tally.backup
  # Or with the newest state of an archive: s3://bucket/prefix. It uses the settings of "archive".
  from: ""

clusterDomain: cluster.local
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# An existing ServiceAccount for the pods, such as one that gives them a role in the cloud.
serviceAccountName: ""
# If true, the pods leave each ID below that is 65532 to the platform. auto means: on OpenShift.
platformChoosesUser: auto
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
