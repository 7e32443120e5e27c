{{- /* Rejects the values that cannot work in a release with only probers. */}}
{{- $join := .Values.join | default dict }}
{{- if ne (empty $join.url) (empty $join.secret) }}
{{- fail "set both join.url and join.secret, a Secret with the key token from `probity invite --pool`" }}
{{- end }}
{{- if $join.url }}
{{- $unsupported := dict
  "injector.enabled" .Values.injector.enabled
  "monitoring.serviceMonitor" (.Values.monitoring).serviceMonitor
  "monitoring.rules" (.Values.monitoring).rules }}
{{- range $key, $value := $unsupported }}
{{- if $value }}{{ fail (printf "%s needs coordinators in this release: remove it, or join.url" $key) }}{{ end }}
{{- end }}
{{- if (.Values.prober.config).labels }}
{{- fail "the invitation sets the labels: replace prober.config.labels with `probity invite --zone --label`" }}
{{- end }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (print (include "probity.fullname" .) "-coordinator") }}
{{- fail "join.url would remove the coordinators of this release: install the probers as another release" }}
{{- end }}
{{- end }}
