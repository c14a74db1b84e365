# A network with a PostgreSQL projection. The projection reads blocks from a full node, so it adds no load to the
# validators.
#
#   kubectl create secret generic chain-store --from-file=ca.crt \
#     --from-literal=url='postgres://bizra:secret@db.example/chain?sslmode=require'
apiVersion: bizra.io/v1alpha1
kind: Network
metadata:
  name: reports
spec:
  chainId: reports-1
  projections:
    - name: sql
      sink: PostgreSQL
      secret:
        name: chain-store
---
apiVersion: bizra.io/v1alpha1
kind: NodePool
metadata:
  name: reports-readers
spec:
  networkRef:
    name: reports
  replicas: 1
  # The projection starts at the first block.
  archive: true
