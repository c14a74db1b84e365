apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "bizra-operator.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
