# The values of the chart. docs/operate/kubernetes.md has an example for each part.
# All objects get the name of the release.

image:
  # The image is in no public registry. Push it to yours, and name it here: registry.example.com/chronik.
  # Without a name, the pods pull nothing, and use the image chronik that you have loaded into the machines.
  repository: ""
  # Empty means the version of the chart.
  tag: ""
  # The names of secrets with the credentials for the registry.
  pullSecrets: []

# The number of nodes: 1, or at least 3.
replicas: 3
# Before you lower replicas, run 'chronik cluster decommission' for each node that goes, and list its id here.
removedNodes: []
# The pods of these nodes start without their node, so that commands can use the volume. This needs OnDelete.
stoppedNodes: []

# The CPUs that each node requests. It may use more. Empty means 1, or 250m without oneNodePerMachine.
cpu: ""
# The request and the limit of each node, in Mi or Gi. The least is 256Mi.
memory: 2Gi

# The volume of each node. Kubernetes cannot change these values after the installation.
storage:
  size: 100Gi
  # Empty means the default class.
  class: ""

# Two nodes on one machine would fail together. To try Chronik on a single machine, set this to false.
oneNodePerMachine: true
# For OpenShift: the pods name no runAsUser, runAsGroup and fsGroup, because the platform chooses them.
platformAssignsUser: false
# Lets Kubernetes evict only one node at a time.
disruptionBudget: true
# RollingUpdate does a rolling restart. With OnDelete, a pod gets new values only when you delete it.
updateStrategy: RollingUpdate
# A pod that shall stop keeps running for up to this time while partitions cannot spare it. 0 turns the check off.
stopWaitSeconds: 180

zones:
  # Spreads the nodes evenly over the zones.
  enabled: false
  # With fewer zones than this, some pods stay pending.
  atLeast: 3
  # Gives each node its zone as node.rack. This needs Kubernetes 1.35. A node that gets no zone does not start.
  asRacks: true

# TLS for clients, between nodes, and for the admin address and the registry. Set either secret or issuer.
tls:
  # A secret with tls.crt, tls.key and ca.crt.
  secret: ""
  # An issuer of cert-manager.
  issuer:
    name: ""
    kind: Issuer
    group: cert-manager.io
  # Also accepts connections without TLS and without authentication, while you secure a running cluster.
  keepPlaintext: false

logins:
  # A secret with the keys first-user and client.properties. Clients must then authenticate. This needs TLS.
  secret: ""

# Access from outside of Kubernetes, with a service for each node. This needs logins.secret.
outside:
  # One entry for each node, in the order of the ids: the host and the port at which clients reach it. An entry may also
  # have annotations for its service.
  addresses: []
  # NodePort, LoadBalancer, or ClusterIP behind a TCP proxy of your own.
  type: NodePort
  # For all these services.
  annotations: {}
  # The networks that a LoadBalancer accepts.
  sourceRanges: []
  # Lets everyone who reaches the addresses do everything.
  withoutLogins: false

objectStore:
  # The setting object_store.url: s3://bucket/prefix?region=eu-west-1 or azure://account/container/prefix.
  url: ""
  # A secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID. For an identity, use serviceAccount.
  secret: ""

# Restores a backup if the volumes of all nodes are empty. Otherwise it does nothing.
restore:
  # The id of the lost cluster, as 'chronik backup list' shows it.
  cluster: ""
  # The object store with the backup. Empty means objectStore.url.
  from: ""
  # A recovery point, such as 2026-12-24T18:00:00Z. Empty means the newest complete one.
  at: ""
  # Also restores the records after the newest complete recovery point. Groups may then be ahead of their output.
  newest: false
  # With at: takes older backups of the partitions that the recovery point lacks.
  allowOlder: false
  # Restores although records or offsets are known to be lost. Otherwise the first pod names them, and does not start.
  acceptLoss: false
  # Restores although the store has a cluster that was restored from this one.
  again: false

# Makes a new cluster from the volume of one node, if the volumes of all others are empty. This needs OnDelete.
recover:
  # The id of the node that has survived.
  node: 0
  # The id of the lost cluster. A volume of any other cluster stays as it is.
  cluster: ""
  # The volume is a copy, and becomes a staging cluster. This release needs another name than that of the original.
  staging: false
  # Recovers although the volume is known to lack records or offsets. Otherwise its pod names them, and does not start.
  acceptLoss: false

schemaRegistry:
  # Serves the schema registry on port 8081.
  enabled: false

# Objects for the Prometheus Operator.
monitoring:
  serviceMonitor: false
  # false leaves out the series of single partitions. The alerts work without them.
  partitions: true
  # Makes a PrometheusRule from alerts.yaml, limited to this release. This needs serviceMonitor.
  alerts: false
  # The labels by which your Prometheus selects both.
  labels: {}
  # With logins.secret: a secret with the username and the password of Prometheus.
  secret: ""

# Further settings of the nodes, such as topic.auto_create: false. See docs/reference/node-settings.md.
# The console shows cluster.name, which is NAMESPACE/RELEASE unless you set it here.
settings: {}

serviceAccount:
  # An account that exists.
  name: ""
  # Without a name, the chart creates an account with these annotations, such as eks.amazonaws.com/role-arn.
  annotations: {}

# These go into the pods unchanged.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
env: []
volumes: []
volumeMounts: []
