# The operator, without its CRDs and namespace. To uninstall it, run `kubectl delete -k config/operator`. Do not delete
# `config/default` instead: removing the CRDs deletes every Network, and removing the namespace deletes the owner keys.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: bizra-system
resources:
  - service-account.yaml
  - rbac.yaml
  - network-policy.yaml
  - deployment.yaml
  - disruption-budget.yaml
  - service.yaml
