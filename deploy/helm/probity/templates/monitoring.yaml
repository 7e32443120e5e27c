{{- $values := .Values.monitoring | default dict }}
{{- $secret := print (include "probity.fullname" .) "-prometheus" }}
{{- define "probity.monitoringMetadata" -}}
{{- $labels := (first .).Values.monitoring.labels | default dict }}
{{- merge (include "probity.metadata" . | fromYaml) (dict "labels" $labels) | toYaml }}
{{- end }}
{{- if $values.serviceMonitor }}
{{- range $component := list "coordinator" "prober" (ternary "injector" "" .Values.injector.enabled) | compact }}
{{- $own := list $ (print $component "-metrics") }}
{{- $isMember := eq $component "coordinator" }}
---
apiVersion: v1
kind: Service
metadata: {{- include "probity.metadata" $own | nindent 2 }}
spec:
  clusterIP: None
  # The metrics of a pod that is not ready matter most.
  publishNotReadyAddresses: true
  selector: {{- include "probity.selector" (list $ $component) | nindent 4 }}
  ports: [{name: https, port: {{ ternary 7600 7602 $isMember }}}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "probity.monitoringMetadata" $own | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "probity.selector" $own | nindent 6 }}
  endpoints:
    - port: https
      scheme: https
      # The label namespace is that of a probe, not that of the pod.
      honorLabels: true
      tlsConfig:
        serverName: {{ ternary (include "probity.fullname" $) "probity-prober" $isMember }}
        ca: {secret: {name: {{ $secret }}, key: ca.crt}}
        cert: {secret: {name: {{ $secret }}, key: tls.crt}}
        keySecret: {name: {{ $secret }}, key: tls.key}
{{- end }}
{{- end }}
{{- if $values.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "probity.monitoringMetadata" (list . "rules") | nindent 2 }}
spec: {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if $values.dashboard }}
{{- $metadata := include "probity.monitoringMetadata" (list . "dashboard") | fromYaml }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- merge $metadata (dict "labels" (dict "grafana_dashboard" "1")) | toYaml | nindent 2 }}
data: {{- (.Files.Glob "files/probity.json").AsConfig | nindent 2 }}
{{- end }}
