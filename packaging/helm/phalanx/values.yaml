# docs/operate/kubernetes.md explains how to use this chart.

image:
  # Required.
  repository: ""
  # The default is the chart's version. A digest may follow the tag: 0.10.0@sha256:…
  tag: ""
  pullSecrets: []

cluster:
  # Required: the number of nodes in the cluster lock, including those that run elsewhere.
  size: 0
  # The lock's threshold, if it is above the quorum.
  threshold: 0
  # The addresses of the nodes that run elsewhere, by operator number: {"3": "node3.example.org:3610"}
  peers: {}
  # How many of those nodes the disruption budget assumes to be down.
  downElsewhere: 0

# Required: the nodes of this release, by operator number from 0.
nodes: {}
#  "0":
#    secrets: [phalanx-0-keys]   # required: Secrets with the node's key and its keystores, mounted together at /secrets
#    settings: {}                # overrides the settings below
#    settingsSecret: ""          # a Secret with PHALANX_ variables, for addresses and headers that have access keys
#    existingClaim: ""           # instead of the claim that the chart creates
#    service: {type: ClusterIP, annotations: {}}
#    nodeSelector: {}
#    tolerations: []

# The operator numbers whose pods stay idle, so that you can run commands in them.
maintenance: []

# The flags of `phalanx run` without their dashes, for all nodes. Each node needs beacon-node-endpoints.
settings:
  log-format: json
  local-hosts-only: true
  no-validator-api: true
  validator-keys-dir: /secrets

storage:
  # A block device or a local disk, never a network file system: the slashing DB relies on file locks and fsync.
  className: ""
  size: 5Gi
  # ReadWriteOnce is for storage without a CSI driver.
  accessMode: ReadWriteOncePod

# Pods are spread so that no two share a value of this node label. Leave empty to allow sharing.
topologyKey: kubernetes.io/hostname

# A CPU limit would delay signatures. A memory limit must allow 256 MiB for each CPU that decrypts keystores.
resources:
  requests: {cpu: 500m, memory: 512Mi}

priorityClassName: ""

podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "3620"
