# The network for `make demo`: four validators, one funded account, and a Service that is reachable from outside the
# cluster.
apiVersion: bizra.io/v1alpha1
kind: Network
metadata:
  name: demo
spec:
  chainId: demo-1
  genesis:
    accounts:
      # This account's private key is published in demo-account.key. Never use it for real funds.
      - address: e113373b87318adacf87f55553c3f447aa5f2e7226229c515133360e93dd0c02
        balance: "100000000000000000"
  service:
    type: NodePort
