# Number of operator replicas. One is the leader, and the others are on standby.
replicas: 1

# Operator image. It also contains the node, and is the default image for nodes.
image:
  repository: localhost/bizra
  # Set either tag or digest. If both are set, the digest is used.
  tag: dev
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Image for nodes whose spec has no image, such as "registry/bizra:1.0". If empty, nodes use the operator image.
defaultNodeImage: ""

# Namespaces to watch. If empty, the operator watches all namespaces. Otherwise, it gets a Role in each listed namespace
# instead of a ClusterRole.
watchNamespaces: []

crds:
  # Install the CRDs. Uninstalling the chart does not delete them.
  install: true

# Maximum number of concurrent reconciles for each kind.
concurrency: 40
# Interval at which the operator writes block heights to the status when nothing else has changed.
statusIntervalSeconds: 60
# Interval and timeout for polling a node's status. Healthy full nodes share a budget of 20 requests per second.
probeIntervalSeconds: 5
probeTimeoutSeconds: 2
# Time without progress before the operator repairs a node, and minimum time between two repairs of the same node.
stuckAfterSeconds: 300
repairCoolDownSeconds: 600
# Filter for the JSON log, such as "info" or "info,bizra_operator=debug".
log: info

# User and group IDs for the operator's pod and the pods that it creates. "Fixed" uses 65532. "Platform" lets the
# cluster assign them, as OpenShift requires. If empty, the chart uses "Platform" on OpenShift and "Fixed" elsewhere.
podIds: ""

serviceAccount:
  # Annotations for the operator's ServiceAccount.
  annotations: {}

# Resources, scheduling and metadata for the operator's pod.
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
  # Create a NetworkPolicy for the operator's pod. It allows only DNS, the nodes' admin ports and the traffic below.
  enabled: true
  # NetworkPolicy peers that may scrape the operator's metrics.
  monitoring:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus
  # Ports of the Kubernetes API server. Include both the Service port and the port of its endpoints.
  apiServerPorts: [443, 6443]
  # CIDR ranges of the API server, such as "10.0.0.1/32". If empty, any address is allowed.
  apiServerRanges: []

metrics:
  # Create monitors and alert rules for the Prometheus Operator, and Grafana dashboards: "Enabled", "Disabled" or
  # "Auto". "Auto" creates them if the cluster has the monitoring.coreos.com/v1 API. If several releases watch all
  # namespaces, enable this in only one of them.
  mode: Auto
  # Labels for the monitors and rules. Prometheus often selects only objects labeled "release: <its Helm release>".
  labels: {}
  # Scrape interval for nodes and projections.
  intervalSeconds: 30
  # URL at which this project's docs/ directory is published. Alerts use it in their runbook links.
  docsUrl: ""
  # Prices in dollars, which the dashboard uses to estimate the cost per transaction.
  prices:
    cpuHour: 0.0316
    memoryGibHour: 0.0042
    storageGibHour: 0.000055
  dashboards:
    # Labels by which the Grafana sidecar discovers the dashboards.
    labels:
      grafana_dashboard: "1"
    annotations: {}
  serviceMonitor:
    # Create the operator's ServiceMonitor regardless of `mode`.
    enabled: false
    labels: {}
    intervalSeconds: 30
