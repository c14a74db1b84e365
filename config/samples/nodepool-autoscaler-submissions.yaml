# Scales the pool in nodepool-readers.yaml by submission rate. Requires Prometheus, and Prometheus Adapter with this
# rule:
#
#   - seriesQuery: 'bizra_transaction_admitted_total{namespace!="",pod!=""}'
#     resources: {overrides: {namespace: {resource: namespace}, pod: {resource: pod}}}
#     name: {as: bizra_transaction_admitted_per_second}
#     metricsQuery: 'sum(rate(<<.Series>>{<<.LabelMatchers>>}[1m])) by (<<.GroupBy>>)'
#
# A new node must sync the chain before it can serve clients, so scale up early and scale down slowly.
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
  maxReplicas: 100
  metrics:
    - type: Pods
      pods:
        metric:
          name: bizra_transaction_admitted_per_second
        target:
          type: AverageValue
          averageValue: "1000"
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 300
