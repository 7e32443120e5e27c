{{- define "probity.coordinatorDefaults" -}}
{{- $name := include "probity.fullname" . -}}
cluster: {{ quote .Release.Name }}
dataDir: /data/probity
listen: {http: ":7600", grpc: ":7601"}
initialMembers: {{- include "probity.members" . | indent 2 }}
autoMembers: true
tls: {dir: /tls/coordinator}
httpNames: {{ include "probity.hosts" . | splitList "," | toJson }}
secretsDir: /secrets
secretsNeedAllow: true
kubernetes:
  certificateLifetime: {{ .Values.certificateLifetime }}
  readSecrets: true
  configMap: {{ $name }}-authority
  {{- if not (include "probity.isLastRelease" .) }}
  operatorDeployment: {{ $name }}-operator
  {{- end }}
  proberLabels:
    {{ include "probity.proberLabel" . }}
  serviceAccounts:
    {{ $name }}-prober: [prober]
    {{- /* These are always listed, so that enabling one restarts no coordinator. */}}
    {{ $name }}-injector: [prober]
    {{ $name }}-operator: {{ toJson .Values.operator.roles }}
{{- end }}
{{- if not (.Values.join).url }}
{{- $defaults := include "probity.coordinatorDefaults" . | fromYaml }}
{{- $config := mergeOverwrite $defaults (deepCopy .Values.coordinator.config) }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "probity.metadata" (list . "coordinator") | nindent 2 }}
  annotations: {probity.dev/members: {{ quote .Values.coordinator.replicas }}}
data:
  {{- range $name, $address := include "probity.members" . | fromYaml }}
  {{ $name }}.yaml: |
    {{- set (set $config "name" $name) "advertise" $address | toYaml | nindent 4 }}
  {{- end }}
  {{- include "probity.allowFiles" .Values.coordinator.secrets | indent 2 }}
{{- end }}
