# What the operator does with its rights, and nothing else: `make audit-rbac` compares the two.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  userGroups: ["system:serviceaccounts:bizra-system"]
- level: None
