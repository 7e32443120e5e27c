{{- /*
Helm deletes the operator's rights before its pod ends, so a Probe would say "up" for ever.
This Job sets the statuses to unknown instead. Its rights end with the hook.
Under `helm template`, lookup finds nothing and the Job is left out: kubectl would run it at once.
*/}}
{{- if not (.Values.join).url }}
{{- $operator := print (include "probity.fullname" .) "-operator" }}
{{- $isHelm := lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" "view" }}
{{- if and $isHelm (or .Values.operator.enabled (lookup "apps/v1" "Deployment" .Release.Namespace $operator)) }}
{{- $own := list . "operator-end" }}
{{- $global := printf "%s-%s-end" .Release.Namespace $operator }}
{{- $hook := dict "helm.sh/hook" (ternary "post-delete" "post-upgrade" .Values.operator.enabled) }}
{{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "probity.metadata" $own | nindent 2 }}
  annotations: {{ toJson $hook }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}
  labels: {{- include "probity.labels" $own | nindent 4 }}
  annotations: {{ toJson $hook }}
rules: {{- include "probity.operatorRules" . | nindent 2 }}
---
# A RoleBinding would fail in a served namespace that was deleted meanwhile.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $global }}
  labels: {{- include "probity.labels" $own | nindent 4 }}
  annotations: {{ set $hook "helm.sh/hook-weight" "1" | toJson }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $global }}}
subjects: [{kind: ServiceAccount, name: {{ $operator }}-end, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "probity.metadata" $own | nindent 2 }}
  annotations: {{ set $hook "helm.sh/hook-weight" "2" | toJson }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 120
  template:
    metadata:
      {{- include "probity.podMetadata" $own | nindent 6 }}
    spec:
      {{- include "probity.pod" $own | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: operator-end
          {{- include "probity.container" . | nindent 10 }}
          args: {{- include "probity.operatorArgs" . | nindent 12 }}
            - --mark-stopped
          resources: {{ toJson .Values.operator.resources }}
{{- end }}
{{- end }}
