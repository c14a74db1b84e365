# Adds a fifth validator. See docs/add-a-validator.md for the full procedure.
#
#   bizra-node keygen --out owner.key
#   kubectl create secret generic fifth-owner --from-file=owner.key
#
# First fund the owner's account with the stake and a few fees, and allow the operator to read the Secret. The
# Validator's status shows the required command. The operator approves the new validator with the owner keys of the
# current members.
apiVersion: bizra.io/v1alpha1
kind: BizraNode
metadata:
  name: fifth
spec:
  networkRef:
    name: ledger
---
apiVersion: bizra.io/v1alpha1
kind: Validator
metadata:
  name: fifth
spec:
  networkRef:
    name: ledger
  nodeRef:
    name: fifth
  owner:
    secretName: fifth-owner
  # In base units. At the default of 1000 per unit of power, this gives the same power as a genesis validator has.
  stake: "1000"
