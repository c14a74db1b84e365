apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "bizra-operator.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "bizra-operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "bizra-operator.selector" . | nindent 6 }}
  template:
    metadata:
      {{- /* The NetworkPolicy would cut a mesh's proxy off from its control plane, and the pod would never start. */}}
      {{- $labels := include "bizra-operator.noMeshLabels" . | fromYaml }}
      {{- $annotations := include "bizra-operator.noMeshAnnotations" . | fromYaml }}
      labels:
        {{- include "bizra-operator.overridden" (list $labels .Values.podLabels) | nindent 8 }}
        {{- include "bizra-operator.labels" . | nindent 8 }}
      annotations: {{- include "bizra-operator.overridden" (list $annotations .Values.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "bizra-operator.name" . | quote }}
      automountServiceAccountToken: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- $pod := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
      {{- if not (include "bizra-operator.idsFromPlatform" .) }}
      {{- $pod = merge $pod (dict "runAsUser" 65532 "runAsGroup" 65532) }}
      {{- end }}
      securityContext: {{- include "bizra-operator.overridden" (list $pod .Values.podSecurityContext) | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "bizra-operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [bizra-operator, run]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            {{- if include "bizra-operator.idsFromPlatform" . }}
            - name: BIZRA_POD_IDS
              value: Platform
            {{- end }}
            - name: BIZRA_DEFAULT_NODE_IMAGE
              value: {{ include "bizra-operator.nodeImage" . | quote }}
            {{- with .Values.defaultImagePullSecrets }}
            {{- $names := list }}
            {{- range . }}
            {{- $names = append $names .name }}
            {{- end }}
            - name: BIZRA_DEFAULT_IMAGE_PULL_SECRETS
              value: {{ join "," $names | quote }}
            {{- end }}
            {{- with .Values.watchNamespaces }}
            - name: BIZRA_NAMESPACES
              value: {{ join "," . | quote }}
            {{- end }}
            - name: BIZRA_CONCURRENCY
              value: {{ .Values.concurrency | int | quote }}
            - name: BIZRA_STATUS_INTERVAL_SECONDS
              value: {{ .Values.statusIntervalSeconds | int | quote }}
            - name: BIZRA_PROBE_INTERVAL_SECONDS
              value: {{ .Values.probeIntervalSeconds | int | quote }}
            - name: BIZRA_PROBE_TIMEOUT_SECONDS
              value: {{ .Values.probeTimeoutSeconds | int | quote }}
            - name: BIZRA_STUCK_AFTER_SECONDS
              value: {{ .Values.stuckAfterSeconds | int | quote }}
            - name: BIZRA_REPAIR_COOL_DOWN_SECONDS
              value: {{ .Values.repairCoolDownSeconds | int | quote }}
            {{- with .Values.ownerSeedRecipients }}
            - name: BIZRA_OWNER_SEED_RECIPIENTS
              value: {{ join "," . | quote }}
            {{- end }}
            - name: BIZRA_LOG
              value: {{ .Values.log | quote }}
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          {{- $container := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
          securityContext: {{- include "bizra-operator.overridden" (list $container .Values.securityContext) | nindent 12 }}
      nodeSelector: {{- toYaml (merge (dict) .Values.nodeSelector (dict "kubernetes.io/os" "linux")) | nindent 8 }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "bizra-operator.selector" $ | nindent 14 }}
        {{- end }}
