apiVersion: v2
name: bizra-operator
description: A Kubernetes operator for BIZRA, a Byzantine fault-tolerant validator network.
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.31.0-0"
keywords: [blockchain, consensus, operator]
annotations:
  artifacthub.io/license: Apache-2.0
