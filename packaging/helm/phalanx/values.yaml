# docs/operate/kubernetes.md says how to use this chart.

image:
  # Required.
  repository: ""
  # The default is the chart's version. A digest may follow the tag: 0.7.0@sha256:…
  tag: ""
  pullSecrets: []

cluster:
  # Required: the number of nodes in the cluster lock, also those that run elsewhere.
  size: 0
  # The lock's threshold, if it is above the quorum.
  threshold: 0
  # The addresses of the nodes that run elsewhere, by operator number: {"3": "node3.example.org:3610"}
  peers: {}
  # How many of those nodes the disruption budget takes to be down.
  downElsewhere: 0

# Required: the nodes of this release, by operator number from 0.
nodes: {}
#  "0":
#    secrets: [phalanx-0-keys]   # required: Secrets with the node's key and its keystores, mounted together at /secrets
#    settings: {}                # goes before the settings below
#    settingsSecret: ""          # a Secret with PHALANX_ variables, for addresses and headers that have access keys
#    existingClaim: ""           # in place of the claim that the chart makes
#    service: {type: ClusterIP, annotations: {}}
#    nodeSelector: {}
#    tolerations: []

# The operator numbers whose pods run no node, and only wait for your commands.
maintenance: []

# The flags of `phalanx run` without their dashes, for all nodes. Each node needs beacon-node-endpoints.
settings:
  log-format: json
  no-validator-api: true
  validator-keys-dir: /secrets

storage:
  # A block device or a local disk, never a network file system: the ledger relies on file locks and on syncs.
  className: ""
  size: 5Gi
  # ReadWriteOnce is for storage without a CSI driver.
  accessMode: ReadWriteOncePod

# No two pods run where this label of the machines is the same. Empty allows it.
topologyKey: kubernetes.io/hostname

# A limit on the processor would delay signatures. A limit on memory has to allow 256 MiB for each processor that decrypts keystores.
resources:
  requests: {cpu: 500m, memory: 512Mi}

priorityClassName: ""

podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "3620"
