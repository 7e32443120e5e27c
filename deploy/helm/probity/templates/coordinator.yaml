{{- if not (.Values.join).url }}
{{- $own := list . "coordinator" }}
{{- $name := include "probity.fullname" . }}
{{- $values := .Values.coordinator }}
{{- /* Fewer pods could leave the members without a quorum. */}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (print $name "-coordinator") }}
{{- $members := len (get .data (print $name "-coordinator-0.yaml") | fromYaml).initialMembers }}
{{- if ne $members (int $values.replicas) }}
{{- fail (printf "coordinator.replicas cannot change: expected %d, as at the installation" $members) }}
{{- end }}
{{- end }}
{{- $surplus := printf "data-%s-coordinator-%d" $name (int $values.replicas) }}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace $surplus }}
{{- fail (printf "the claim %s is from an installation with more coordinators: raise coordinator.replicas, or delete all claims" $surplus) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "probity.metadata" $own | nindent 2 }}
  annotations: {probity.dev/members: {{ quote .Values.coordinator.replicas }}}
spec:
  replicas: {{ $values.replicas }}
  serviceName: {{ $name }}
  # No member is ready before all of them have formed the cluster.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "probity.selector" $own | nindent 6 }}
  template:
    metadata:
      {{- include "probity.podMetadata" $own | nindent 6 }}
        kubectl.kubernetes.io/default-container: coordinator
        checksum/config: {{ include (print .Template.BasePath "/coordinator-config.yaml") . | sha256sum }}
    spec:
      {{- include "probity.pod" $own | nindent 6 }}
      {{- include "probity.spread" $own | nindent 6 }}
      # Only these containers see the root key.
      initContainers:
        - name: certificate
          {{- include "probity.container" . | nindent 10 }}
          args:
            - ca
            - issue
            - --dir=/authority
            - --out=/tls/coordinator
            - --replace
            - --lifetime={{ .Values.certificateLifetime }}
            - {{ printf "--coordinator=$(POD)=$(POD).%s.svc,%s" .Release.Namespace (include "probity.hosts" .) | quote }}
          env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          resources: {{ toJson $values.resources }}
          volumeMounts: [{name: authority, mountPath: /authority, readOnly: true}, {name: tls, mountPath: /tls}]
        # For `kubectl exec`. This adds no right: the coordinator's key can issue any certificate.
        - name: admin-certificate
          {{- include "probity.container" . | nindent 10 }}
          args: [ca, issue, --dir=/authority, --out=/tls/admin, --replace, --lifetime=3650d, --client=kubectl=admin]
          resources: {{ toJson $values.resources }}
          volumeMounts: [{name: authority, mountPath: /authority, readOnly: true}, {name: tls, mountPath: /tls}]
      containers:
        - name: coordinator
          {{- include "probity.container" . | nindent 10 }}
          args: [coordinator, --config, /config/$(POD).yaml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            # The first address needs no DNS, so that `probity halt` can end a fault of DNS.
            - {name: PROBITY_SERVER, value: "127.0.0.1:7601,{{ include "probity.servers" . }}"}
            - {name: PROBITY_TLS_DIR, value: /tls/admin}
            {{- range $values.env }}
            - {{ toJson . }}
            {{- end }}
          ports: [{name: https, containerPort: 7600}, {name: grpc, containerPort: 7601}]
          resources: {{ toJson $values.resources }}
          {{- include "probity.health" "https" | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: secrets, mountPath: /secrets, readOnly: true}
            - {name: tls, mountPath: /tls}
            - {name: data, mountPath: /data}
            {{- include "probity.items" $values.extraVolumeMounts | indent 12 }}
      volumes:
        - {name: authority, secret: {secretName: {{ $name }}-authority, defaultMode: 0440}}
        - {name: config, configMap: {name: {{ $name }}-coordinator}}
        - {name: tls, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
        {{- include "probity.secretsVolume" $own | nindent 8 }}
        {{- include "probity.items" $values.extraVolumes | indent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ quote $values.storage.size }}}}
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "probity.metadata" $own | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "probity.selector" $own | nindent 6 }}
{{- end }}
