apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "bizra:policy"}
rules:
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [get, list, watch]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch]
