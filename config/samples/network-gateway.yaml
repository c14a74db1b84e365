# A network for external clients. A gateway authenticates them, and full nodes serve their queries and transactions.
#
#   kubectl create secret tls chain-example --cert=tls.crt --key=tls.key
apiVersion: bizra.io/v1alpha1
kind: Network
metadata:
  name: public
spec:
  chainId: public-1
  service:
    type: LoadBalancer
    backends: FullNodes
  gateway:
    maxReplicas: 10
    tls:
      secret:
        name: chain-example
    authentication:
      issuer: https://id.example.com
      audiences: [bizra]
      jwksUri: https://id.example.com/.well-known/jwks.json
    rateLimit:
      requestsPerMinute: 1000
---
apiVersion: bizra.io/v1alpha1
kind: NodePool
metadata:
  name: public-readers
spec:
  networkRef:
    name: public
  replicas: 2
