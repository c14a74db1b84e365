# A small network that you can use and keep: four validators, which tolerate one failure. For real funds, start from
# network-production.yaml instead.
apiVersion: bizra.io/v1alpha1
kind: Network
metadata:
  name: starter
spec:
  chainId: starter-1
  genesis:
    # The coin cannot be issued later. `bizra-node keygen` creates a key and prints its address.
    accounts:
      - address: REPLACE_FIRST_ADDRESS
        balance: "1000000000000000"
  storage:
    size: 50Gi
  # Nodes delete their oldest blocks before the volume is full. Balances are never deleted.
  retention:
    fit: true
