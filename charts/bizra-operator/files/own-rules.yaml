# Permissions in the operator's namespace, for its Lease and the Secrets with each network's CA and owner seed.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
- apiGroups: [""]
  resources: [secrets]
  verbs: [list, create, delete]
