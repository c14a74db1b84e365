apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "bizra:dns"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "bizra:dns"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "bizra:dns"}
