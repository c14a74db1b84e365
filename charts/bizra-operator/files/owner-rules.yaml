# Permission to read owner keys in a namespace that has Validators.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
