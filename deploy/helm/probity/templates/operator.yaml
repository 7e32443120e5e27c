{{- if and .Values.operator.enabled (not (.Values.join).url) }}
{{- $name := printf "%s-operator" (include "probity.fullname" .) }}
{{- $global := printf "%s-%s" .Release.Namespace $name }}
{{- $labels := include "probity.labels" (list . "operator") }}
{{- $kinds := include "probity.kinds" . | fromJsonArray }}
{{- /* By their wave, Argo CD removes the rights after the operator, which sets the statuses to unknown. */}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "probity.metadata" (list . "operator") | nindent 2 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}
  labels: {{- $labels | nindent 4 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
rules: {{- include "probity.operatorRules" . | nindent 2 }}
{{- range .Values.operator.namespaces | default (list "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if . }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata:
  name: {{ $global }}
  {{- if . }}
  namespace: {{ quote . }}
  {{- end }}
  labels: {{- $labels | nindent 4 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $global }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- with .Values.operator.namespaces }}
---
# A deleted namespace takes its RoleBinding with it. This shows the operator that it is gone.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}-namespaces
  labels: {{- $labels | nindent 4 }}
rules: [{apiGroups: [""], resources: [namespaces], resourceNames: {{ toJson . }}, verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $global }}-namespaces
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $global }}-namespaces}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- /* Kubernetes adds these to its own roles. Faults and drills need admin. */}}
{{- range $role, $resources := dict "view" $kinds "edit" (without $kinds "scenarios" "gamedaypolicies" "gamedays" "drills") "admin" $kinds }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}-{{ $role }}
  labels: {{- $labels | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
rules:
  - apiGroups: [probity.dev]
    resources: {{ toJson $resources }}
    verbs: [get, list, watch{{ if ne $role "view" }}, create, update, patch, delete, deletecollection{{ end }}]
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "probity.metadata" (list . "operator") | nindent 2 }}
spec:
  replicas: 1
  # Two operators with different settings would undo each other's changes.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "probity.selector" (list . "operator") | nindent 6 }}
  template:
    metadata:
      {{- include "probity.podMetadata" (list . "operator") | nindent 6 }}
    spec:
      {{- include "probity.pod" (list . "operator") | nindent 6 }}
      containers:
        - name: operator
          {{- include "probity.container" . | nindent 10 }}
          args: {{- include "probity.operatorArgs" . | nindent 12 }}
            - --server={{ include "probity.servers" . }}
            - --tls-dir=/tls
            - --service-account=/enrol
          {{- if not (include "probity.isLastRelease" .) }}
            - --health-listen=:7604
          ports: [{name: http, containerPort: 7604}]
          {{- include "probity.health" "http" | nindent 10 }}
          {{- end }}
          resources: {{- toYaml .Values.operator.resources | nindent 12 }}
          volumeMounts: {{- include "probity.enrolMounts" . | nindent 12 }}
      volumes: {{- include "probity.enrolVolumes" . | nindent 8 }}
{{- end }}
