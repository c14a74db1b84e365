apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "bizra:policy"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "bizra:policy"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "bizra:policy"}
