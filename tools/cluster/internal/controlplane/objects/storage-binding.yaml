apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "bizra:storage"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "bizra:storage"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "bizra:storage"}
