# The smallest network: four validators, which tolerate one failure. All other fields use their defaults.
apiVersion: bizra.io/v1alpha1
kind: Network
metadata:
  name: small
spec:
  chainId: small-1
