# An example production network. Its seven validators tolerate two failures.
apiVersion: bizra.io/v1alpha1
kind: Network
metadata:
  name: ledger
spec:
  chainId: ledger-1
  validators: 7
  # Voting power needs the approval of owners with more than two thirds of the power. The operator gives it to every
  # Validator resource of this network, so restrict who can write them. With `Stake`, any funded account can join.
  admission: Approval
  # In base units. Raise it if account holders are untrusted, so that filling the chain has a cost.
  minimumFee: "0"
  genesis:
    accounts:
      # Addresses are Ed25519 public keys. Balances are in base units.
      - address: 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c
        balance: "600000000000000000"
      - address: 8139770ea87d175f56a35466c34c7ecccb8d8a91b4ee37a25df60f5b8fc9b394
        balance: "400000000000000000"
  storage:
    size: 100Gi
  # Validators prune their oldest blocks when the volume fills, so it never needs to grow. Only an archive then keeps
  # the full history.
  retention:
    fit: true
  resources:
    requests:
      cpu: "2"
    limits:
      memory: 8Gi
  # Run at most one validator per host. Validators are also spread across zones as evenly as possible.
  hostSpread: Required
  tolerations:
    - key: dedicated
      operator: Equal
      value: validators
      effect: NoSchedule
  pod:
    annotations:
      example.com/team: ledger
  service:
    type: LoadBalancer
  networkPolicy:
    # Clients that may use gRPC and REST. If unset, all clients are allowed, because the Service is external. Unless the
    # load balancer preserves client IPs, nodes see the addresses of the load balancer or the hosts.
    clients:
      - ipBlock:
          cidr: 10.0.0.0/8
      - podSelector:
          matchLabels:
            example.com/role: wallet
  deletionPolicy: Retain
---
# The archives keep every block since the genesis. Validators prune a block only after an archive holds it, and an
# archive that loses its volume replays the history from the other.
apiVersion: bizra.io/v1alpha1
kind: NodePool
metadata:
  name: ledger-archive
spec:
  networkRef:
    name: ledger
  archive: true
  replicas: 2
  storage:
    size: 500Gi
    autoGrow:
      limit: 4Ti
  resources:
    requests:
      cpu: "2"
    limits:
      memory: 8Gi
