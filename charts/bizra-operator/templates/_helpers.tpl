{{- define "bizra-operator.name" -}}
{{- .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "bizra-operator.selector" -}}
app.kubernetes.io/name: bizra-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "bizra-operator.labels" -}}
{{ include "bizra-operator.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- /* Keep a pod out of Istio, in sidecar mode and in ambient mode, and out of Linkerd. */ -}}
{{- define "bizra-operator.noMeshLabels" -}}
sidecar.istio.io/inject: "false"
istio.io/dataplane-mode: none
{{- end -}}

{{- define "bizra-operator.noMeshAnnotations" -}}
linkerd.io/inject: disabled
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

{{- define "bizra-operator.nodeImage" -}}
{{- .Values.defaultNodeImage | default (include "bizra-operator.image" .) -}}
{{- end -}}

{{- /* The first map of the list as YAML, with the fields of the second. Unlike with `merge`, false and 0 override. */ -}}
{{- define "bizra-operator.overridden" -}}
{{- $fields := first . -}}
{{- range $name, $value := last . -}}
{{- $_ := set $fields $name $value -}}
{{- end -}}
{{- toYaml $fields -}}
{{- end -}}

{{- /* A regular expression that matches any name of the list, in which "*" stands for any text. */ -}}
{{- define "bizra-operator.anyOf" -}}
({{ join "|" . | replace "." "[.]" | replace "*" ".*" }})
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

{{- /* The validations that both admission policies share. Each variable lists the names that are not allowed. */ -}}
{{- define "bizra-operator.allowlists" -}}
- expression: size(variables.repositories) == 0
  messageExpression: "'image ' + variables.repositories[0] + ' is not allowed; use another, or ask an administrator to add its repository to the chart value admissionPolicy.imageRepositories'"
- expression: size(variables.secrets) == 0
  messageExpression: "'Secret ' + variables.secrets[0] + ' is not allowed; use another, or ask an administrator to add it to the chart value admissionPolicy.secrets'"
- expression: size(variables.accounts) == 0
  messageExpression: "'service account ' + variables.accounts[0] + ' is not allowed; use another, or ask an administrator to add it to the chart value admissionPolicy.serviceAccounts'"
{{- end -}}
