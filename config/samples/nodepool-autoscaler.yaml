# Scales the pool in nodepool-readers.yaml by CPU usage. Requires Metrics Server. Omit spec.replicas from the NodePool
# manifest, or applying it will override the autoscaler. A new node must sync the chain before it can serve clients, so
# scale down slowly.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: ledger-readers
spec:
  scaleTargetRef:
    apiVersion: bizra.io/v1alpha1
    kind: NodePool
    name: ledger-readers
  minReplicas: 2
  maxReplicas: 8
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 60
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 1800
