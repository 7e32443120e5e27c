{{- if .Values.injector.enabled }}
{{- $own := list . "injector" }}
{{- $values := .Values.injector }}
{{- $user := (.Values.securityContext).runAsUser | default (include "probity.podSecurity" $own | fromJson).runAsUser }}
{{- $defaults := dict "allow" $values.allow "users" (list (toString (int $user))) "runtimeSocket" (print "/run/runtime/" (base $values.runtimeSocket)) }}
{{- $config := mergeOverwrite $defaults (deepCopy $values.config) | toYaml }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "probity.metadata" $own | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "probity.metadata" $own | nindent 2 }}
data:
  injector.yaml: |
    {{- $config | nindent 4 }}
  prober.yaml: |
    {{- include "probity.proberConfig" $own | nindent 4 }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "probity.metadata" $own | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "probity.selector" $own | nindent 6 }}
  template:
    metadata:
      {{- include "probity.podMetadata" $own | nindent 6 }}
        checksum/config: {{ print $config (include "probity.proberConfig" $own) | sha256sum }}
    spec:
      {{- include "probity.pod" $own | nindent 6 }}
      hostPID: true
      # As a sidecar, the injector stops after the prober, which can thus end its faults in order.
      initContainers:
        - name: injector
          restartPolicy: Always
          {{- include "probity.image" . | nindent 10 }}
          args: [injector, --config, /config/injector.yaml]
          securityContext:
            privileged: true
            runAsNonRoot: false
            runAsUser: 0
            runAsGroup: 0
            readOnlyRootFilesystem: true
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            - {name: socket, mountPath: /run/probity}
            - {name: runtime, mountPath: /run/runtime, mountPropagation: HostToContainer}
            - {name: records, mountPath: /var/lib/probity}
            - {name: cgroups, mountPath: /sys/fs/cgroup}
      containers: {{- include "probity.proberContainer" $own | nindent 8 }}
      volumes:
        {{- include "probity.proberVolumes" $own | nindent 8 }}
        - {name: socket, emptyDir: {}}
        # The folder is mounted, because a restarted runtime creates a new socket.
        - {name: runtime, hostPath: {path: {{ dir $values.runtimeSocket | quote }}, type: Directory}}
        # The next pod on the node undoes the faults that a killed one has left.
        - {name: records, hostPath: {path: /var/lib/probity, type: DirectoryOrCreate}}
        - {name: cgroups, hostPath: {path: /sys/fs/cgroup, type: Directory}}
{{- end }}
