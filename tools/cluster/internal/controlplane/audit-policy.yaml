# Logs only the operator's requests. `make audit-rbac` compares them with its RBAC permissions.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  userGroups: ["system:serviceaccounts:bizra-system"]
- level: None
