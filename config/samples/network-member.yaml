# One member of a chain that spans several clusters or organizations. See docs/consortium.md.
apiVersion: bizra.io/v1alpha1
kind: Network
metadata:
  name: bank-a # unique within the chain
spec:
  chainId: trade-1
  validators: 1
  genesis:
    external: true
    spareValidators: 0
  peering:
    type: LoadBalancer
    seeds: [] # the address of any other member's validator
