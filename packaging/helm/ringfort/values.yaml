# The settings of a Ringfort cluster. The guide is docs/operating/kubernetes.md.

# The number of pods. Change it only with `helm upgrade`. A lower number also needs scaleDown.to.
replicas: 3
# The number of members in each pod. Use one for every two cores.
instances: 1

image:
  # The image of packaging/docker/Dockerfile. Replace a name on localhost by that in your registry.
  repository: localhost/ringfort
  tag: ""  # The default is the version of the chart.
  pullPolicy: IfNotPresent
  pullSecrets: []

# Any options of docs/reference/configuration.md, such as {partitions: 256, log-format: json}.
config: {}

# A Secret with the keys `password` (for clients) and `secret` (between the nodes). By default, the chart generates one.
existingSecret: ""

# A node sizes its caches and buffers by the memory limit.
resources:
  requests: {cpu: 1, memory: 2Gi}
  limits: {memory: 2Gi}

# The volume of each pod. Kubernetes does not let an upgrade change these.
storage:
  size: 20Gi
  className: ""  # The default is the cluster's default class.

zones:
  # Spread the pods evenly over the zones, and the replicas of each key too.
  enabled: false
  # The label in which a pod finds its zone. Kubernetes 1.35 and later need no setting.
  podLabel: ""

# Whether two pods must be on different machines: required, preferred or none.
antiAffinity: required
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Further volumes of the nodes, as for the options users-file and accept-secret-file.
extraVolumes: []
extraVolumeMounts: []

tls:
  # A Secret with tls.crt and tls.key, which turns on TLS for clients. The certificate must be valid for NAME.NAMESPACE.svc.
  secretName: ""
  # The key in that Secret with the authority's certificate. If it is empty, the system's authorities are trusted.
  caKey: ca.crt
  # Whether clients must present a certificate from that authority too.
  authClients: false

service:
  type: ClusterIP
  annotations: {}
networkPolicy:
  # Admit only the nodes to the peer ports, and only the release's own pods and the following ones to the other ports.
  enabled: false
  # Who may use the Redis ports, as `from` entries of a NetworkPolicy. The default is every pod of the namespace.
  clients: [{podSelector: {}}]
  # Who may use the HTTP ports, which serve the metrics, the console and keys.
  http: []
clusterDomain: cluster.local
# Listen on IPv6 as well as on IPv4. Set it if the primary addresses of pods are IPv6.
ipv6: false

# How long a pod that is told to stop waits until every partition can spare it.
restartWaitSeconds: 300
# How long it then keeps serving, while it is not ready and gives up its clients.
shutdownDelaySeconds: 10

scaleDown:
  # An upgrade removes members only if this is the number that remains: replicas times instances. Give it with --set.
  to: 0
  # Allow fewer pods than the replication factor n.
  force: false

backup:
  # s3://BUCKET/PATH, rclone:REMOTE:PATH, or a directory below /backup. A location turns the backup on.
  location: ""
  # An existing PersistentVolumeClaim to mount at /backup.
  claimName: ""
  # Each run adds a snapshot, which is usually an increment. An empty schedule suspends the job.
  schedule: "0 * * * *"
  verifySchedule: "30 3 * * 0"
  retain: 7d
  # A backup or a verification is stopped after this time. The next backup continues where it has stopped.
  deadlineSeconds: 21600
  # A Secret for the user of those two jobs, with the keys `username`, `password`, and `users`, which is a line for the
  # option users-file. By default, the chart generates one.
  existingSecret: ""
  # A Secret with environment variables for the object store, such as AWS_ACCESS_KEY_ID.
  envSecretName: ""
  # A Secret with the output of age-keygen in the key `key`, which turns on encryption.
  keySecretName: ""
  # An existing service account, for a role that has access to the object store.
  serviceAccountName: ""
  # Further arguments of the restore job, such as [--at, "2026-01-31T12:00:00Z"].
  restoreArgs: []
  resources:
    requests: {cpu: 500m, memory: 512Mi}

# Objects for the Prometheus Operator.
monitoring:
  podMonitor: false
  # The rules cover all clusters that a Prometheus scrapes, so enable them in only one release.
  rules: false
  # The labels by which your Prometheus selects these objects.
  labels: {}
  interval: 15s

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
