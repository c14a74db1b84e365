{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "bizra-operator.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "bizra-operator.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- with .Values.networkPolicy.monitoring }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - protocol: TCP
          port: 8080
    {{- end }}
  egress:
    # The nodes' admin ports, and the readiness endpoints of projections.
    {{- range $name, $port := dict "bizra-node" 7400 "bizra-projection" 7500 }}
    - to:
        - namespaceSelector:
            {{- if $.Values.watchNamespaces }}
            matchExpressions:
              - key: kubernetes.io/metadata.name
                operator: In
                values: {{- toYaml $.Values.watchNamespaces | nindent 18 }}
            {{- else }} {}
            {{- end }}
          podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ $name }}
      ports:
        - protocol: TCP
          port: {{ $port }}
    {{- end }}
    # The API server. A pod selector cannot match it, and the chart does not know its address.
    - ports:
        {{- range .Values.networkPolicy.apiServerPorts }}
        - protocol: TCP
          port: {{ . | int }}
        {{- end }}
      {{- with .Values.networkPolicy.apiServerRanges }}
      to:
        {{- range . }}
        - ipBlock:
            cidr: {{ . | quote }}
        {{- end }}
      {{- end }}
    # DNS. On OpenShift, the DNS pods listen on port 5353.
    - ports:
        - protocol: UDP
          port: 53
        - protocol: TCP
          port: 53
        - protocol: UDP
          port: 5353
        - protocol: TCP
          port: 5353
{{- end }}
