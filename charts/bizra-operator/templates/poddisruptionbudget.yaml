{{- /* `helm upgrade --reuse-values` from an earlier chart omits these values. */ -}}
{{- $budget := .Values.podDisruptionBudget | default dict }}
{{- if dig "enabled" true $budget }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "bizra-operator.name" . }}-replicas
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ $budget.maxUnavailable | default 1 }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "bizra-operator.selector" . | nindent 6 }}
{{- end }}
