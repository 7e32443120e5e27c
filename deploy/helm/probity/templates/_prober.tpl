{{/* What the probers of the Deployment and those beside the injectors share. */}}

{{- define "probity.proberDefaults" -}}
{{- $root := first . -}}
coordinators: {{ ($root.Values.join).url | default (include "probity.servers" $root) | splitList "," | toJson }}
dataDir: /data/probity
listen: {http: ":7602"}
tls: {dir: /tls}
secretsDir: /secrets
secretsNeedAllow: true
{{- if include "probity.hasRunner" . }}
runner: /run/probity-runner/runner.sock
{{- end }}
labels:
  role: {{ last . }}
  {{ include "probity.proberLabel" $root }}
{{- if eq (last .) "injector" }}
faults: {allow: {{ toJson $root.Values.injector.allow }}}
{{- end }}
{{- end }}

{{- define "probity.proberConfig" -}}
{{- $defaults := include "probity.proberDefaults" . | fromYaml -}}
{{ mergeOverwrite $defaults (deepCopy (first .).Values.prober.config) | toYaml }}
{{- end }}

{{- define "probity.proberContainer" -}}
{{- $root := first . -}}
- name: prober
  {{- include "probity.container" $root | nindent 2 }}
  {{- if ($root.Values.join).url }}
  args: [prober, --config, /config/prober.yaml, --token-file, /enrol/token]
  {{- else }}
  args: [prober, --config, /config/prober.yaml, --service-account, /enrol, --label, node=$(NODE)]
  {{- end }}
  env:
    - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
    {{- range $root.Values.prober.env }}
    - {{ toJson . }}
    {{- end }}
  ports: [{name: https, containerPort: 7602}]
  resources: {{ toJson $root.Values.prober.resources }}
  {{- include "probity.health" "https" | nindent 2 }}
  volumeMounts:
    {{- include "probity.enrolMounts" $root | nindent 4 }}
    - {name: config, mountPath: /config, readOnly: true}
    - {name: secrets, mountPath: /secrets, readOnly: true}
    - {name: data, mountPath: /data}
    {{- if eq (last .) "injector" }}
    - {name: socket, mountPath: /run/probity, readOnly: true}
    {{- end }}
    {{- include "probity.items" $root.Values.prober.extraVolumeMounts | indent 4 }}
{{- if include "probity.hasRunner" . }}
    - {name: runner-socket, mountPath: /run/probity-runner, readOnly: true}
{{ include "probity.runnerContainer" $root }}
{{- end }}
{{- end }}

{{- define "probity.proberVolumes" -}}
{{ include "probity.enrolVolumes" (first .) }}
{{ include "probity.secretsVolume" (list (first .) "prober") }}
- {name: config, configMap: {name: {{ include "probity.fullname" (first .) }}-{{ last . }}}}
- {name: data, emptyDir: {}}
{{- include "probity.items" (first .).Values.prober.extraVolumes }}
{{- if include "probity.hasRunner" . }}
{{ include "probity.runnerVolumes" (first .) }}
{{- end }}
{{- end }}
