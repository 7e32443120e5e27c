{{- if not (.Values.join).url }}
{{- $own := list . "coordinator" }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "probity.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "probity.labels" $own | nindent 4 }}
  {{- with .Values.coordinator.serviceAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector: {{- include "probity.selector" $own | nindent 4 }}
  ports: [{name: https, port: 7600}, {name: grpc, port: 7601}]
{{- /*
Each member has a Service, whose address outlives the pod. With a headless Service, DNS caches would
keep the address of a replaced pod. These Services also reach a member that has no quorum.
*/}}
{{- range $name, $_ := include "probity.members" . | fromYaml }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "probity.labels" $own | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}}
  ports: [{name: https, port: 7600}, {name: grpc, port: 7601}]
{{- end }}
{{- end }}
