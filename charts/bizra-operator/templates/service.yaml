apiVersion: v1
kind: Service
metadata:
  {{- /* A release's name can contain dots, but a Service's cannot. */}}
  name: {{ include "bizra-operator.name" . | replace "." "-" }}-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.labels" . | nindent 4 }}
spec:
  selector: {{- include "bizra-operator.selector" . | nindent 4 }}
  ports:
    - name: http
      port: 8080
      targetPort: http
{{- if or .Values.metrics.serviceMonitor.enabled (include "bizra-operator.isMonitored" .) }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "bizra-operator.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- with merge (dict) .Values.metrics.serviceMonitor.labels .Values.metrics.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- include "bizra-operator.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "bizra-operator.selector" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      # Keep the namespace label of series that describe objects in other namespaces.
      honorLabels: true
      interval: {{ .Values.metrics.serviceMonitor.intervalSeconds }}s
{{- end }}
