{{- if include "bizra-operator.isMonitored" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "bizra-operator.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.monitorLabels" . | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    {{- if .Values.watchNamespaces }}
    matchNames: {{- toYaml .Values.watchNamespaces | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values: [bizra-node, bizra-projection]
  podMetricsEndpoints:
    - port: monitoring
      interval: {{ .Values.metrics.intervalSeconds }}s
      relabelings:
        # Nodes and projections carry the network name in different labels.
        - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]
          regex: (.+)
          targetLabel: network
        - sourceLabels: [__meta_kubernetes_pod_label_bizra_io_network]
          regex: (.+)
          targetLabel: network
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "bizra-operator.name" . }}-gateways
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.monitorLabels" . | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    {{- if .Values.watchNamespaces }}
    matchNames: {{- toYaml .Values.watchNamespaces | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: bizra-gateway
  podMetricsEndpoints:
    - port: monitoring
      path: /stats/prometheus
      interval: {{ .Values.metrics.intervalSeconds }}s
      relabelings:
        - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]
          targetLabel: network
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "bizra-operator.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.monitorLabels" . | nindent 4 }}
spec:
  {{- $rules := .Files.Get "files/monitoring/rules.yaml" }}
  {{- with .Values.metrics.docsUrl }}
  {{- $rules = replace "runbook_url: docs/" (printf "runbook_url: %s/" (trimSuffix "/" .)) $rules }}
  {{- end }}
  {{- $rules | nindent 2 }}
    - name: bizra-prices
      rules:
        {{- range $name, $price := dict "cpu_hour" .Values.metrics.prices.cpuHour "memory_gib_hour" .Values.metrics.prices.memoryGibHour "storage_gib_hour" .Values.metrics.prices.storageGibHour }}
        - record: bizra:price:{{ $name }}
          expr: vector({{ $price }})
        {{- end }}
{{- range $path, $_ := .Files.Glob "files/monitoring/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "bizra-operator.name" $ }}-dashboard-{{ base $path | trimSuffix ".json" }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- with ($.Values.metrics.dashboards).labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- include "bizra-operator.labels" $ | nindent 4 }}
  {{- with ($.Values.metrics.dashboards).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{ base $path }}: {{ $.Files.Get $path | quote }}
{{- end }}
{{- end }}
