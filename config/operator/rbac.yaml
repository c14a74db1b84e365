# Permissions in the watched namespaces. They contain no wildcards and grant no access to Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bizra-operator
rules:
  - apiGroups: [bizra.io]
    resources: [networks]
    verbs: [get, list, watch, patch]
  - apiGroups: [bizra.io]
    resources: [bizranodes, nodepools, validators]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [bizra.io]
    resources: [networks/status, bizranodes/status, nodepools/status, validators/status]
    verbs: [update]
  - apiGroups: [bizra.io]
    resources: [networks/finalizers, bizranodes/finalizers, nodepools/finalizers, validators/finalizers]
    verbs: [update]
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims, configmaps]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  # Gateways, their rate-limit services and autoscalers.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bizra-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: bizra-operator
subjects:
  - kind: ServiceAccount
    name: bizra-operator
    namespace: bizra-system
---
# Permissions in the operator's namespace, for its Lease and the Secrets with each network's CA and owner seed.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bizra-operator-own
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bizra-operator-own
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: bizra-operator-own
subjects:
  - kind: ServiceAccount
    name: bizra-operator
    namespace: bizra-system
---
# Permission to read owner keys in a namespace that has Validators. Not bound by default: an administrator binds this
# role in each such namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bizra-operator-owners
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
