{{- /* The sidecar of the Deployment's probers. It shares only its socket with the prober. */}}

{{- define "probity.hasRunner" -}}
{{- if and ((first .).Values.runner).enabled (eq (last .) "prober") }}true{{ end -}}
{{- end }}

{{- define "probity.runnerContainer" -}}
{{- $runner := .Values.runner -}}
- name: runner
  image: {{ $runner.image | default (print "localhost/probity-runner:" .Chart.AppVersion) | quote }}
  {{- omit (include "probity.container" . | fromYaml) "image" | toYaml | nindent 2 }}
  args: [runner, --config, /config/runner.yaml]
  resources: {{ toJson ($runner.resources | default dict) }}
  volumeMounts:
    - {name: runner-config, mountPath: /config, readOnly: true}
    - {name: runner-socket, mountPath: /run/probity-runner}
    - {name: runner-tmp, mountPath: /tmp}
    {{- include "probity.items" $runner.extraVolumeMounts | indent 4 }}
{{- end }}

{{- define "probity.runnerVolumes" -}}
- {name: runner-config, configMap: {name: {{ include "probity.fullname" . }}-runner}}
- {name: runner-socket, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
# A full volume on disk would evict the prober too.
- {name: runner-tmp, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
{{- include "probity.items" .Values.runner.extraVolumes }}
{{- end }}

{{- if (.Values.runner).enabled }}
{{- $config := .Values.runner.config | default dict }}
{{- if not (or $config.commands $config.journeys) }}
{{- fail "runner.config has nothing to run: add commands or journeys" }}
{{- end }}
{{- if $config.socket }}
{{- fail "the chart chooses runner.config.socket: remove it" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "probity.metadata" (list . "runner") | nindent 2 }}
data:
  runner.yaml: |
    {{- toYaml $config | nindent 4 }}
{{- end }}
