{{- $mode := (.Values.admissionPolicy | default dict).warnings | default "Auto" }}
{{- if or (eq $mode "Enabled") (and (eq $mode "Auto") (not .Values.watchNamespaces)) }}
{{- $name := printf "%s.%s.warnings" (include "bizra-operator.name" .) .Release.Namespace }}
# Warns about a Network that is valid but unfit to keep. It rejects nothing.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name | quote }}
  labels: {{- include "bizra-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups: [bizra.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [networks]
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{- toYaml . | nindent 12 }}
    {{- end }}
  matchConditions:
    - name: spec-changes
      expression: oldObject == null || object.spec != oldObject.spec
  variables:
    - name: spec
      expression: dyn(object.spec)
    # The genesis is immutable, so a warning about it helps only before the chain exists.
    - name: startsChain
      expression: oldObject == null && !variables.spec.?genesisHash.hasValue() && !variables.spec.?restore.hasValue()
    - name: unbondingBlocks
      expression: >-
        int(variables.spec.?genesis.?parameters.?epochBlocks.orValue(10240)) *
        int(variables.spec.?genesis.?parameters.?unbondingEpochs.orValue(1024))
  validations:
    # In a genesis ceremony, another member may contribute the accounts.
    - expression: >-
        !variables.startsChain || variables.spec.?genesis.?external.orValue(false) == true ||
        variables.spec.?genesis.?accounts.orValue([]).exists(account, account.balance != '0')
      message: >-
        spec.genesis.accounts funds no account. The coin cannot be issued later, so no client of this chain can ever
        pay. To correct this, create the Network with a funded account
    # A chain adds at most one block every 25 ms, which is 2,400 blocks per minute.
    - expression: "!variables.startsChain || variables.unbondingBlocks >= 72 * 60 * 2400"
      messageExpression: >-
        'spec.genesis.parameters gives light clients a trust period of ' + string(variables.unbondingBlocks / 2400) +
        ' minutes instead of three days, and it cannot be corrected later. To avoid this, create the Network with ' +
        'epochBlocks: 10240 and unbondingEpochs: 1024'
    - expression: variables.spec.?retention.?fit.orValue(false) == true || variables.spec.?storage.?autoGrow.hasValue()
      message: >-
        the volumes can fill up, and the nodes then reject transactions. Set spec.retention.fit or spec.storage.autoGrow
    - expression: >-
        variables.spec.?service.?type.orValue('ClusterIP') == 'ClusterIP' || variables.spec.?gateway.hasValue()
      message: >-
        the client Service is reachable from outside the cluster, without TLS, authentication or rate limits. Set
        spec.gateway
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name | quote }}
  labels: {{- include "bizra-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name | quote }}
  validationActions: [Warn]
{{- end }}
