{{- define "bizra-operator.name" -}}
{{- .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "bizra-operator.selector" -}}
app.kubernetes.io/name: bizra-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "bizra-operator.labels" -}}
{{ include "bizra-operator.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- /* "true" if a cluster-scoped object exists but does not belong to this release, so Helm cannot manage it. */ -}}
{{- define "bizra-operator.isForeign" -}}
{{- $live := lookup .apiVersion .kind "" .name -}}
{{- if $live -}}
{{- $notes := dig "metadata" "annotations" (dict) $live -}}
{{- if or (ne (get $notes "meta.helm.sh/release-name") .root.Release.Name) (ne (get $notes "meta.helm.sh/release-namespace") .root.Release.Namespace) -}}
true
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* "true" if the cluster assigns the user and group IDs of pods. */ -}}
{{- define "bizra-operator.idsFromPlatform" -}}
{{- if or (eq .Values.podIds "Platform") (and (not .Values.podIds) (.Capabilities.APIVersions.Has "security.openshift.io/v1")) -}}
true
{{- end -}}
{{- end -}}

{{- define "bizra-operator.image" -}}
{{- if .Values.image.digest -}}
{{ .Values.image.repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{- /* "true" if the chart creates monitors, alert rules and dashboards. */ -}}
{{- define "bizra-operator.isMonitored" -}}
{{- if or (eq .Values.metrics.mode "Enabled") (and (eq .Values.metrics.mode "Auto") (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1")) -}}
true
{{- end -}}
{{- end -}}

{{- define "bizra-operator.monitorLabels" -}}
{{- with .Values.metrics.labels }}
{{- toYaml . }}
{{ end }}
{{- include "bizra-operator.labels" . }}
{{- end -}}
