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
{{- if not (.Values.join).url }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "probity.metadata" (list . "coordinator") | nindent 2 }}

{{- $rules := list "{apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}" }}
{{- $rules = append $rules "{apiGroups: [''], resources: [nodes], verbs: [get]}" }}
{{- include "probity.grant" (dict "root" . "purpose" "enrolment" "rules" $rules) }}

{{- $rules = list "{apiGroups: [''], resources: [pods], verbs: [get]}" }}
{{- include "probity.grant" (dict "root" . "purpose" "probers" "rules" $rules "namespace" .Release.Namespace) }}

{{- $rules = list (printf "{apiGroups: [apps], resources: [deployments], resourceNames: [%s-operator], verbs: [get]}" (include "probity.fullname" .)) }}
{{- include "probity.grant" (dict "root" . "purpose" "operator-health" "rules" $rules "namespace" .Release.Namespace) }}

{{- $authority := print (include "probity.fullname" .) "-authority" }}
{{- $events := "{apiGroups: [''], resources: [events], verbs: [create]}" }}
{{- $rules = list (printf "{apiGroups: [''], resources: [configmaps], resourceNames: [%s], verbs: [get, patch]}" $authority) $events }}
{{- include "probity.grant" (dict "root" . "purpose" "lost-state" "rules" $rules "namespace" .Release.Namespace) }}

{{- if .Values.injector.enabled }}
{{- $rules = list
  "{apiGroups: [''], resources: [pods], verbs: [get, list]}"
  "{apiGroups: [''], resources: [services], verbs: [list]}"
  "{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}"
  $events }}
{{- include "probity.grant" (dict "root" . "purpose" "game-days" "rules" $rules) }}
{{- end }}

{{- if .Values.discovery.enabled }}
{{- $rules = list
  "{apiGroups: [''], resources: [services], verbs: [list]}"
  "{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}"
  "{apiGroups: [gateway.networking.x-k8s.io], resources: [xlistenersets], verbs: [list]}"
  "{apiGroups: [gateway.networking.k8s.io], resources: [httproutes, gateways, listenersets], verbs: [list]}"
  "{apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list]}" }}
{{- range .Values.discovery.namespaces }}
{{- include "probity.grant" (dict "root" $ "purpose" "discovery" "rules" $rules "namespace" .) }}
{{- else }}
{{- include "probity.grant" (dict "root" $ "purpose" "discovery" "rules" $rules) }}
{{- end }}
{{- end }}
---
# The job of a push check needs the certificate of the authority, which is public.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "probity.metadata" (list . "certificate") | nindent 2 }}
rules: [{apiGroups: [""], resources: [configmaps], resourceNames: [{{ $authority }}], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "probity.metadata" (list . "certificate") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "probity.fullname" . }}-certificate}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}]
{{- end }}
