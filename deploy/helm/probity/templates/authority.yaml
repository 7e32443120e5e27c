{{- /*
A Job creates the certificate authority, unless it exists. The Job's rights end with the hook.
Like the coordinators' volumes, the authority outlives the release.
*/}}
{{- $own := list . "authority" }}
{{- $name := print (include "probity.fullname" .) "-authority" }}
{{- $viewer := print (include "probity.fullname" .) "-prometheus" }}
{{- define "probity.hook" -}}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-weight: {{ quote . }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- if not (.Values.join).url }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "probity.metadata" $own | nindent 2 }}
  {{- include "probity.hook" 0 | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "probity.metadata" $own | nindent 2 }}
  {{- include "probity.hook" 0 | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [get], resourceNames: [{{ $name }}, {{ $viewer }}]}
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "probity.metadata" $own | nindent 2 }}
  {{- include "probity.hook" 1 | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "probity.metadata" $own | nindent 2 }}
  {{- include "probity.hook" 2 | nindent 2 }}
spec:
  backoffLimit: 2
  # kubectl knows no hooks, and cannot change the image of a Job that is still there.
  ttlSecondsAfterFinished: 120
  template:
    metadata:
      {{- include "probity.podMetadata" $own | nindent 6 }}
    spec:
      {{- include "probity.pod" $own | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: authority
          {{- include "probity.container" . | nindent 10 }}
          args: [ca, init-secret, {{ $name }}{{ if (.Values.monitoring).serviceMonitor }}, --viewer={{ $viewer }}{{ end }}]
          resources: {{ toJson .Values.coordinator.resources }}
{{- end }}
