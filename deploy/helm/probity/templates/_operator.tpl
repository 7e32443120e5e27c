{{/* The plurals of Probity's kinds, as JSON. */}}
{{- define "probity.kinds" -}}
{{- $kinds := list }}
{{- range $path, $_ := .Files.Glob "crds/*.yaml" }}
{{- $kinds = append $kinds (base $path | trimSuffix ".yaml") }}
{{- end }}
{{- toJson $kinds }}
{{- end }}

{{- define "probity.operatorRules" -}}
- apiGroups: [probity.dev]
  resources: {{ include "probity.kinds" . }}
  verbs: [get, list, watch]
- apiGroups: [probity.dev]
  resources:
    {{- range include "probity.kinds" . | fromJsonArray }}
    - {{ . }}/status
    {{- end }}
  verbs: [update]
- {apiGroups: [""], resources: [events], verbs: [create]}
{{- end }}

{{- define "probity.operatorArgs" -}}
- operator
- --name={{ .Release.Name | replace "." "-" }}
{{- with .Values.operator.namespaces }}
- --namespaces={{ join "," . }}
{{- end }}
{{- with .Values.operator.trustedNamespaces }}
- --trusted-namespaces={{ join "," . }}
{{- end }}
{{- end }}
