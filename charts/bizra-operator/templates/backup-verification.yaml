{{- range .Values.backupVerifications }}
{{- $labels := merge (dict "app.kubernetes.io/name" "bizra-backup-verification") (.podLabels | default dict) }}
{{- /* A mesh's proxy can outlive the verification. That Job would never end, and would block all later ones. */}}
{{- $labels = merge $labels (include "bizra-operator.noMeshLabels" $ | fromYaml) }}
{{- if hasPrefix "az://" .url }}
{{- if not .secretName }}
{{- fail (printf "backupVerifications entry %s needs a secretName whose Secret has AZURE_STORAGE_ACCOUNT_NAME" .name) }}
{{- end }}
{{- if .serviceAccountName }}
{{- $labels = merge $labels (dict "azure.workload.identity/use" "true") }}
{{- end }}
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ printf "%s-verify-%s" (include "bizra-operator.name" $ | trunc 24 | trimSuffix "-") .name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "bizra-operator.labels" $ | nindent 4 }}
spec:
  schedule: {{ .schedule | default "17 3 * * 0" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      template:
        metadata:
          labels: {{- toYaml $labels | nindent 12 }}
          annotations: {{- include "bizra-operator.noMeshAnnotations" $ | nindent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- with .serviceAccountName }}
          serviceAccountName: {{ . | quote }}
          {{- end }}
          {{- with $.Values.imagePullSecrets }}
          imagePullSecrets: {{- toYaml . | nindent 12 }}
          {{- end }}
          nodeSelector: {{- toYaml (merge (dict) $.Values.nodeSelector (dict "kubernetes.io/os" "linux")) | nindent 12 }}
          {{- with $.Values.tolerations }}
          tolerations: {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
            {{- if not (include "bizra-operator.idsFromPlatform" $) }}
            runAsUser: 65532
            runAsGroup: 65532
            {{- end }}
          containers:
            - name: verify
              image: {{ include "bizra-operator.nodeImage" $ | quote }}
              imagePullPolicy: {{ $.Values.image.pullPolicy }}
              command: [bizra-node, backup, verify]
              args:
                - {{ .url | quote }}
                - --genesis-hash={{ .genesisHash }}
                {{- range .restartHashes }}
                - --restart-hash={{ . }}
                {{- end }}
                - --from={{ .from | default "snapshot" }}
                - --work-dir=/work
                {{- if .secretName }}
                - --bucket-settings=/etc/bizra/bucket
                {{- end }}
                {{- if .serviceAccountName }}
                - --cloud-identity
                {{- end }}
              {{- with dig "maxAgeSeconds" 3600 . | int64 }}
              # Not a flag, which an older image would reject.
              env:
                - {name: BIZRA_BACKUP_MAX_AGE, value: {{ . | quote }}}
              {{- end }}
              terminationMessagePolicy: FallbackToLogsOnError
              resources: {{- toYaml (.resources | default (dict "requests" (dict "cpu" "250m" "memory" "1Gi") "limits" (dict "memory" "1Gi"))) | nindent 16 }}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: work, mountPath: /work}
                {{- if .secretName }}
                - {name: bucket, mountPath: /etc/bizra/bucket, readOnly: true}
                {{- end }}
          volumes:
            - name: work
              emptyDir: {sizeLimit: {{ .sizeLimit | default "20Gi" | quote }}}
            {{- with .secretName }}
            - name: bucket
              secret: {secretName: {{ . | quote }}}
            {{- end }}
{{- end }}
