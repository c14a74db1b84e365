# Number of replicas. One leads; the others wait to take over.
replicas: 1

# Image of the operator. Nodes that name no image use it too: operator and node are in one image.
image:
  repository: localhost/bizra
  # Either tag or digest.
  tag: dev
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Image of nodes that name none, such as "registry/bizra:1.0"; empty: the operator's own image.
defaultNodeImage: ""

# Namespaces to watch; empty: all. With a list the operator gets a Role in each of them and no ClusterRole.
watchNamespaces: []

crds:
  # Whether the chart installs the custom resource definitions. They stay when the chart is uninstalled.
  install: true

# Most reconciliations of a kind that are at work at the same time.
concurrency: 40
# Seconds after which heights are written to a status even if nothing else changed.
statusIntervalSeconds: 60
# Seconds between two questions to a node, and how long it may take to answer. Full nodes that are well share 20 questions a second.
probeIntervalSeconds: 5
probeTimeoutSeconds: 2
# Seconds without progress after which a node is repaired, and seconds between two repairs of a node.
stuckAfterSeconds: 300
repairCoolDownSeconds: 600
# Filter of the JSON log, such as "info" or "info,bizra_operator=debug".
log: info

# Users and groups of pods, the operator's and those that it makes: Fixed is 65532 everywhere; Platform leaves them to the cluster, as OpenShift
# wants it. Empty: Platform where the cluster is OpenShift.
podIds: ""

serviceAccount:
  # Annotations of the service account.
  annotations: {}

resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 256Mi
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

networkPolicy:
  # Whether the operator's own pod is closed off, but for what is listed here, DNS and the nodes' admin ports.
  enabled: true
  # Who may read the operator's metrics: peers as in a NetworkPolicy.
  monitoring:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus
  # Ports of the API server, as its Service and as its hosts have them.
  apiServerPorts: [443, 6443]
  # Ranges of addresses the API server is in, such as "10.0.0.1/32"; empty: any.
  apiServerRanges: []

metrics:
  # Whether the Prometheus operator is told to scrape nodes and operator and to alert, and Grafana gets dashboards: Enabled, Disabled or Auto,
  # which is where the cluster knows PodMonitors. Of several releases that watch all namespaces one is enough.
  mode: Auto
  # Labels of what is made for the Prometheus operator. Mostly it looks for "release: <its own release>" only.
  labels: {}
  intervalSeconds: 30
  # Where alerts lead: the address that this project's folder docs/ is published at.
  docsUrl: ""
  # Prices of the dashboard's cost of a transaction, in dollars.
  prices:
    cpuHour: 0.0316
    memoryGibHour: 0.0042
    storageGibHour: 0.000055
  dashboards:
    # By these labels Grafana's sidecar finds dashboards.
    labels:
      grafana_dashboard: "1"
    annotations: {}
  serviceMonitor:
    # Whether to create the operator's ServiceMonitor whatever `mode` says.
    enabled: false
    labels: {}
    intervalSeconds: 30
