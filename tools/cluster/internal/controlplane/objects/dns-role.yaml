apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "bizra:dns"}
rules:
- apiGroups: [""]
  resources: [services, pods, namespaces]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
