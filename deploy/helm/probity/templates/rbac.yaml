{{- /* Gives the coordinators .rules: in .namespace, or without one in the whole cluster. */}}
{{- define "probity.grant" }}
{{- $kind := ternary "ClusterRole" "Role" (empty .namespace) }}
{{- $fullname := include "probity.fullname" .root }}
{{- $name := printf "%s:%s:%s" .root.Release.Namespace $fullname .purpose }}
{{- $labels := include "probity.labels" (list .root "coordinator") | fromYaml }}
{{- $metadata := merge (dict "name" $name "labels" $labels) (pick . "namespace") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  {{- range .rules }}
  - {{ . }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $fullname }}-coordinator, namespace: {{ quote .root.Release.Namespace }}}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "probity.metadata" (list . "coordinator") | nindent 2 }}

{{- $rules := list "{apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}" }}
{{- include "probity.grant" (dict "root" . "purpose" "enrolment" "rules" $rules) }}

{{- $rules = list "{apiGroups: [''], resources: [pods], verbs: [get]}" }}
{{- include "probity.grant" (dict "root" . "purpose" "probers" "rules" $rules "namespace" .Release.Namespace) }}

{{- if .Values.injector.enabled }}
{{- $rules = list "{apiGroups: [''], resources: [pods], verbs: [get, list]}" }}
{{- include "probity.grant" (dict "root" . "purpose" "game-days" "rules" $rules) }}
{{- end }}

{{- if .Values.discovery.enabled }}
{{- $rules = list
  "{apiGroups: [''], resources: [services], verbs: [list]}"
  "{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}"
  "{apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list]}" }}
{{- range .Values.discovery.namespaces }}
{{- include "probity.grant" (dict "root" $ "purpose" "discovery" "rules" $rules "namespace" .) }}
{{- else }}
{{- include "probity.grant" (dict "root" $ "purpose" "discovery" "rules" $rules) }}
{{- end }}
{{- end }}
