# Envoy Gateway in front of demo-api. Global rate limiting needs Redis: set rateLimit.backend.redis.url in Envoy
# Gateway's own configuration.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: chain
spec:
  gatewayClassName: eg
  listeners:
    - name: https
      protocol: HTTPS
      port: 443
      hostname: chain.example.com
      tls:
        certificateRefs:
          - name: chain-example
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: chain-rest
spec:
  parentRefs:
    - name: chain
  hostnames: [chain.example.com]
  rules:
    # Event streams stay open indefinitely.
    - matches:
        - path: {type: PathPrefix, value: /v1/events}
      timeouts: {request: 0s}
      backendRefs:
        - name: demo-api
          port: 7300
    - matches:
        - path: {type: PathPrefix, value: /v1}
      timeouts: {request: 33s}
      backendRefs:
        - name: demo-api
          port: 7300
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata:
  name: chain-grpc
spec:
  parentRefs:
    - name: chain
  hostnames: [chain.example.com]
  rules:
    - matches:
        - method: {service: bizra.node.v1.Ledger}
        - method: {service: bizra.node.v1.Events}
        - method: {service: bizra.node.v1.Submissions}
        - method: {service: bizra.node.v1.Accounts}
        - method: {service: bizra.node.v1.Assets}
        - method: {service: bizra.node.v1.Statements}
      backendRefs:
        - name: demo-api
          port: 7200
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: chain
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: chain
  jwt:
    providers:
      - name: issuer
        issuer: https://id.example.com
        audiences: [bizra]
        remoteJWKS:
          uri: https://id.example.com/.well-known/jwks.json
        claimToHeaders:
          - claim: sub
            header: x-bizra-user
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata:
  name: chain
spec:
  targetRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: chain
  rateLimit:
    type: Global
    global:
      rules:
        # Each user has one limit across all routes.
        - clientSelectors:
            - headers:
                - name: x-bizra-user
                  type: Distinct
          limit:
            requests: 1000
            unit: Minute
          shared: true
  healthCheck:
    panicThreshold: 0
    passive:
      consecutiveGatewayErrors: 5
      consecutive5XxErrors: 1000000
      interval: 1s
      baseEjectionTime: 5s
      maxEjectionPercent: 100
