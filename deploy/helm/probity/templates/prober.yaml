{{- $own := list . "prober" }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "probity.metadata" $own | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "probity.metadata" $own | nindent 2 }}
data:
  prober.yaml: |
    {{- include "probity.proberConfig" $own | nindent 4 }}
  {{- include "probity.allowFiles" .Values.prober.secrets | indent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "probity.metadata" $own | nindent 2 }}
spec:
  replicas: {{ .Values.prober.replicas }}
  # A prober stops only after its successor has joined.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels: {{- include "probity.selector" $own | nindent 6 }}
  template:
    metadata:
      {{- include "probity.podMetadata" $own | nindent 6 }}
        checksum/config: {{ include "probity.proberConfig" $own | sha256sum }}
        {{- if include "probity.hasRunner" $own }}
        checksum/runner: {{ toJson .Values.runner.config | sha256sum }}
        {{- end }}
    spec:
      {{- include "probity.pod" $own | nindent 6 }}
      {{- include "probity.spread" $own | nindent 6 }}
      containers: {{- include "probity.proberContainer" $own | nindent 8 }}
      volumes: {{- include "probity.proberVolumes" $own | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "probity.metadata" $own | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "probity.selector" $own | nindent 6 }}
