# Keeps one replica running during a drain, because only the operator recreates the pod of an evicted node.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: bizra-operator
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: bizra-operator
