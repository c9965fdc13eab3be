# The manual has examples for these values: docs/kubernetes.md.

image:
  repository: spacegrid # there is no public image: build one with `make image`
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# The command of a program with units, such as [shop]. Empty: members run `spacegrid serve`.
program: []
# The port of the units' own HTTP routes, on the members, the workers and their Services. 0: none.
appPort: 0

# The number of members. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3
# Plan for twice the size of a member's entries. Near its memory limit, it refuses writes that add data.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}
# The volume of each member. Kubernetes does not let an upgrade change these.
storage:
  size: 10Gi
  className: "" # default: the cluster's default class

# The members' configuration file. Its keys are the flags of `spacegrid serve`. A change restarts the members.
config: {}
# Spaces, users, sinks and scale settings, as for `spacegrid apply`. A change restarts nothing.
apply: {}
# Environment variables of members and workers, as in a container.
env: []
envFrom: []

certs:
  # A Secret with ca.crt, ca.key and gossip.key. Empty: the chart generates one.
  existingSecret: ""
  # A Secret with a certificate authority in tls.crt and tls.key, as cert-manager writes it.
  # It takes the place of ca.crt and ca.key.
  authoritySecret: ""
users:
  # A Secret with the tokens admin, operator, monitor and worker. Empty: the chart generates one.
  existingSecret: ""
files:
  # A Secret that members see at /etc/spacegrid/secrets, for `apply` and `backup` to refer to.
  existingSecret: ""

backup:
  to: "" # the URL of a bucket. Empty: no backups
  every: 24h
  keep: 14d

# Standby sites follow `backup`, so give every site the same one: docs/standby.md.
site:
  name: "" # of this site, such as east. Empty: no standby sites
  # The URL that new members follow, usually backup.to. Leave it empty when you install the first primary.
  standbyOf: ""
  interval: 1s # between uploads of changes, and so about what a failover loses
  maxLag: "" # such as 30s: a primary that has stored nothing for so long refuses writes. Empty: it goes on

# Read each member's zone from its node's label. This needs a ClusterRole that may get nodes.
zoneFromNode: true

# The Service for clients.
service:
  type: ClusterIP
  externalTrafficPolicy: "" # Local keeps the addresses of clients behind a LoadBalancer or a NodePort. Empty: the cluster's default
  annotations: {}
networkPolicy:
  enabled: true
  # The peers that may reach the client ports, besides this release's pods. Empty: all.
  clients: []

# Before an upgrade or a rollback, a Job runs `spacegrid scale to REPLICAS --wait`.
scaleHook:
  enabled: true
  podPatch: {}

# Objects for the Prometheus Operator.
metrics:
  podMonitor: false
  rules: false
  labels: {} # by which your Prometheus selects them

# Workers run `program` without holding data.
workers:
  units: [] # the names of the program's units. Empty: no workers
  rules: [] # the lines that `program --print-rules` prints. Empty: workers own `spaces`, the spaces named UNIT.*, and the system spaces that units use
  spaces: ["*"] # not used with `rules`
  replicas: 1 # not used with KEDA
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {cpu: "1", memory: 512Mi} # a unit's target.cpu is a share of this limit
  # The Service RELEASE-workers, for visitors. It exists with appPort, and has the settings of `service`.
  service:
    type: ClusterIP
    externalTrafficPolicy: ""
    annotations: {}
  keda:
    prometheus: "" # the URL of the Prometheus that scrapes the members. Empty: no KEDA
    minReplicas: 0 # at least 1 if visitors use the workers' Service
    maxReplicas: 100 # only a ceiling: the unit's declaration has the limits
  podPatch: {}

# Merged into the members' pod template. Maps are merged and lists replaced, except that volumes and
# containers are added. The container named spacegrid is merged too, and its volumeMounts are added.
podPatch: {}
