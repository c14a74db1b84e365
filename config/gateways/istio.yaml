# An Istio ingress gateway in front of demo-api. Per-user rate limits also need Envoy's rate limit service; see Istio's
# documentation on global rate limiting.
apiVersion: networking.istio.io/v1
kind: Gateway
metadata:
  name: chain
spec:
  selector:
    istio: ingressgateway
  servers:
    - port: {number: 443, name: https, protocol: HTTPS}
      hosts: [chain.example.com]
      tls:
        mode: SIMPLE
        credentialName: chain-example
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: chain
spec:
  hosts: [chain.example.com]
  gateways: [chain]
  http:
    - match:
        - uri: {prefix: /bizra.node.v1.}
      route:
        - destination: {host: demo-api, port: {number: 7200}}
    - match:
        - uri: {prefix: /v1/events}
      route:
        - destination: {host: demo-api, port: {number: 7300}}
    - match:
        - uri: {prefix: /v1}
      timeout: 33s
      route:
        - destination: {host: demo-api, port: {number: 7300}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: chain
spec:
  host: demo-api
  trafficPolicy:
    outlierDetection:
      consecutiveGatewayErrors: 5
      consecutive5xxErrors: 0
      interval: 1s
      baseEjectionTime: 5s
      maxEjectionPercent: 100
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata:
  name: chain
spec:
  selector:
    matchLabels:
      istio: ingressgateway
  jwtRules:
    - issuer: https://id.example.com
      audiences: [bizra]
      jwksUri: https://id.example.com/.well-known/jwks.json
---
# Without this policy, requests that have no token would be allowed.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata:
  name: chain
spec:
  selector:
    matchLabels:
      istio: ingressgateway
  action: ALLOW
  rules:
    - from:
        - source:
            requestPrincipals: ["https://id.example.com/*"]
      to:
        - operation:
            hosts: [chain.example.com]
