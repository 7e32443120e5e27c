{{- /*
Makes the API server refuse a change of coordinator.replicas, where `lookup` does not work.
Argo CD and Flux stop at the ConfigMap. kubectl goes on after an error, so it needs the policy.
A field of the StatefulSet cannot do this: an upgrade could not add an immutable one.
*/}}
{{- if not (.Values.join).url }}
{{- $own := list . "members" }}
{{- $name := include "probity.fullname" . }}
{{- $global := printf "%s-%s-members" .Release.Namespace $name }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "probity.metadata" $own | nindent 2 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
immutable: true
data: {coordinator.replicas: {{ quote .Values.coordinator.replicas }}}
{{- if and (dig "admissionPolicy" true .Values.coordinator) (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $global }}
  labels: {{- include "probity.labels" $own | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      {{- range $resource, $group := dict "statefulsets" "apps" "configmaps" "" }}
      - apiGroups: [{{ quote $group }}]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [{{ $resource }}]
        resourceNames: [{{ $name }}-coordinator]
      {{- end }}
  variables:
    - {name: before, expression: "oldObject.metadata.?annotations[?'probity.dev/members'].orValue('')"}
    - {name: after, expression: "object.metadata.?annotations[?'probity.dev/members'].orValue('')"}
  validations:
    - expression: variables.before == '' || variables.after == '' || variables.before == variables.after
      message: "coordinator.replicas cannot change: expected the number of the installation"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $global }}
  labels: {{- include "probity.labels" $own | nindent 4 }}
spec: {policyName: {{ $global }}, validationActions: [Deny]}
{{- end }}
{{- end }}
