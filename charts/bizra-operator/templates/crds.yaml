{{- if .Values.crds.install }}
{{- $files := .Files.Glob "files/crds/*.bizra.io.yaml" }}
{{- if not $files }}
{{- fail "files/crds is missing from the chart; package the chart again from the repository, or apply crds/ manually and set crds.install=false" }}
{{- end }}
{{- range $path, $_ := $files }}
{{- $crd := fromYaml ($.Files.Get $path) }}
{{- /* Skip CRDs that belong to another release, even an uninstalled one. NOTES.txt explains how to adopt them. */ -}}
{{- if not (include "bizra-operator.isForeign" (dict "root" $ "apiVersion" $crd.apiVersion "kind" $crd.kind "name" $crd.metadata.name)) }}
{{- $_ := set $crd.metadata.annotations "helm.sh/resource-policy" "keep" }}
{{- $_ := set $crd.metadata "labels" (fromYaml (include "bizra-operator.labels" $)) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
{{- end }}
