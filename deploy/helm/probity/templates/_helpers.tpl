{{/* Helpers that differ by component take a list: (list . "prober"). */}}
{{/* With --reuse-values, the values that an earlier release lacked are absent. */}}

{{/* The name of a StatefulSet has at most 52 characters, which leaves 40 for this prefix. */}}
{{- define "probity.fullname" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-probity") (contains "probity" .Release.Name) -}}
{{- if gt (len $name) 40 }}{{ fail (printf "the release name is too long: %q has more than 40 characters" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "probity.selector" -}}
app.kubernetes.io/name: probity
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "probity.labels" -}}
{{ include "probity.selector" . }}
app.kubernetes.io/version: {{ (first .).Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- with omit ((first .).Values.commonLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" "app.kubernetes.io/version" "app.kubernetes.io/managed-by" }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "probity.metadata" -}}
name: {{ include "probity.fullname" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "probity.labels" . | nindent 2 }}
{{- end }}

{{/* The coordinators, as NAME: ADDRESS. */}}
{{- define "probity.members" -}}
{{- range until (int .Values.coordinator.replicas) }}
{{- $name := printf "%s-coordinator-%d" (include "probity.fullname" $) . }}
{{ $name }}: {{ $name }}.{{ $.Release.Namespace }}.svc:7601
{{- end }}
{{- end }}

{{- define "probity.servers" -}}
{{ include "probity.members" . | fromYaml | values | sortAlpha | join "," }}
{{- end }}

{{/* The names that all coordinators share. */}}
{{- define "probity.hosts" -}}
{{- $name := include "probity.fullname" . -}}
{{- $long := printf "%s.%s" $name .Release.Namespace -}}
{{- $service := list $name $long (print $long ".svc") (print $long ".svc." .Values.clusterDomain) -}}
{{ concat $service (list "localhost" "127.0.0.1") .Values.coordinator.hosts | join "," }}
{{- end }}

{{/* The label by which the leader recognises the probers of this release. */}}
{{- define "probity.proberLabel" -}}
release: {{ printf "%s.%s" .Release.Name .Release.Namespace | quote }}
{{- end }}

{{/* Reused values can pin the image of the last release, which rejects newer settings. */}}
{{- define "probity.isLastRelease" -}}
{{- if regexMatch "^v?0[.]5[.]" (.Values.image.tag | default "") }}true{{ end -}}
{{- end }}

{{- define "probity.image" -}}
{{- $name := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
image: {{ list $name .Values.image.digest | compact | join "@" | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "probity.container" -}}
{{ include "probity.image" . }}
{{- $strict := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ mergeOverwrite $strict (deepCopy (.Values.securityContext | default dict)) | toJson }}
{{- end }}

{{/* The labels and annotations of a pod. Further annotations can follow. */}}
{{- define "probity.podMetadata" -}}
{{- $all := (first .).Values }}
{{- $own := get $all (last .) | default dict }}
{{- $labels := merge (include "probity.labels" . | fromYaml) ($own.podLabels | default dict) ($all.podLabels | default dict) -}}
labels: {{- toYaml $labels | nindent 2 }}
annotations:
  {{- /* The emptyDir of a prober would keep the autoscaler from removing its node. */}}
  {{- $defaults := ternary (dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "true") (dict) (eq (last .) "prober") }}
  {{- with merge (dict) ($own.podAnnotations | default dict) ($all.podAnnotations | default dict) $defaults }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* Continues a list with the items of a value. */}}
{{- define "probity.items" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The security context of a pod, as JSON. The groups follow the user, unless they are given. */}}
{{- define "probity.podSecurity" -}}
{{- $values := (first .).Values }}
{{- $given := deepCopy ($values.podSecurityContext | default dict) }}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* The injector must know the user of its prober. */}}
{{- if or (not $values.platformAssignsUser) (eq (last .) "injector") }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{- $_ := set $context . ($given.runAsUser | default 65532) }}
{{- end }}
{{- end }}
{{- $context = mergeOverwrite $context $given }}
{{- if and (has (last .) (list "prober" "injector")) (not (hasKey $given "sysctls")) }}
{{- $groups := ternary (printf "%[1]d %[1]d" (int $context.fsGroup)) "0 2147483647" (hasKey $context "fsGroup") }}
{{- $_ := set $context "sysctls" (list (dict "name" "net.ipv4.ping_group_range" "value" $groups)) }}
{{- end }}
{{- toJson $context }}
{{- end }}

{{/* A component without values of its own is placed like the coordinators. */}}
{{- define "probity.pod" -}}
{{- $root := first . -}}
{{- $values := get $root.Values (last .) | default (pick $root.Values.coordinator "nodeSelector" "tolerations") -}}
serviceAccountName: {{ include "probity.fullname" $root }}-{{ last . }}
enableServiceLinks: false
securityContext: {{ include "probity.podSecurity" . }}
{{- $common := dict "imagePullSecrets" $root.Values.image.pullSecrets "priorityClassName" $root.Values.priorityClassName }}
{{- $placement := pick $values "nodeSelector" "tolerations" "affinity" }}
{{- if has (last .) (list "coordinator" "prober") }}
{{- $_ := set $placement "affinity" (include "probity.affinity" . | fromJson) }}
{{- end }}
{{- range $key, $value := merge $common $placement }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The scheduler ignores all spread constraints on a node that lacks the label of one. */}}
{{- define "probity.spread" -}}
topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    {{- if eq (last .) "prober" }}
    # The pods that a rollout replaces do not count.
    matchLabelKeys: [pod-template-hash]
    {{- end }}
    labelSelector:
      matchLabels: {{- include "probity.selector" . | nindent 8 }}
{{- end }}

{{/*
A component's affinity as JSON, with an added preference for different zones.
Different nodes weigh more, or a node without a zone label would attract all pods.
*/}}
{{- define "probity.affinity" -}}
{{- $root := first . }}
{{- $term := dict "labelSelector" (dict "matchLabels" (include "probity.selector" . | fromYaml)) }}
{{- $weights := dict "kubernetes.io/hostname" 100 "topology.kubernetes.io/zone" 50 }}
{{- if eq (last .) "prober" }}
{{- if semverCompare ">=1.31-0" $root.Capabilities.KubeVersion.Version }}
{{- $_ := set $term "matchLabelKeys" (list "pod-template-hash") }}
{{- else }}
{{- /* The old pods of a rollout would count, and override the spread constraint. */}}
{{- $_ := unset $weights "kubernetes.io/hostname" }}
{{- end }}
{{- end }}
{{- $affinity := deepCopy ((get $root.Values (last .)).affinity | default dict) }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $terms := $anti.preferredDuringSchedulingIgnoredDuringExecution | default list }}
{{- range $key, $weight := $weights }}
{{- $terms = append $terms (dict "weight" $weight "podAffinityTerm" (merge (dict "topologyKey" $key) $term)) }}
{{- end }}
{{- $_ := set $anti "preferredDuringSchedulingIgnoredDuringExecution" $terms }}
{{- set $affinity "podAntiAffinity" $anti | toJson }}
{{- end }}

{{/* Takes the name of the port. The start may take 10 minutes: a pod listens only after it has enrolled. */}}
{{- define "probity.health" -}}
startupProbe:
  httpGet: {scheme: {{ upper . }}, port: {{ . }}, path: /healthz}
  periodSeconds: 1
  timeoutSeconds: 5
  failureThreshold: 600
livenessProbe:
  httpGet: {scheme: {{ upper . }}, port: {{ . }}, path: /healthz}
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {scheme: {{ upper . }}, port: {{ . }}, path: /readyz}
  periodSeconds: 3
  timeoutSeconds: 5
{{- end }}

{{- define "probity.enrolMounts" -}}
- {name: tls, mountPath: /tls}
- {name: enrol, mountPath: /enrol, readOnly: true}
{{- end }}

{{/* Because of its audience, the token of the service account is of no use at the API server. */}}
{{- define "probity.enrolVolumes" -}}
- {name: tls, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
- name: enrol
  projected:
    sources:
      {{- if (.Values.join).url }}
      - secret: {name: {{ quote .Values.join.secret }}, items: [{key: token, path: token}]}
      {{- else }}
      - serviceAccountToken: {path: token, audience: probity, expirationSeconds: 600}
      - configMap: {name: {{ include "probity.fullname" . }}-authority}
      {{- end }}
{{- end }}

{{/* The entries NAME.allow of a ConfigMap. Takes a component's secrets. */}}
{{- define "probity.allowFiles" -}}
{{- range $name, $secret := . }}
{{- $lines := prepend (default (list) $secret.routes) (pick $secret "namespaces" "hosts" | toJson) }}
{{ $name }}.allow: {{ join "\n#!route " $lines | quote }}
{{- end }}
{{- end }}

{{/* A missing Secret must not keep pods from starting. Probity reports it where it is used. */}}
{{- define "probity.secretsVolume" -}}
- name: secrets
  projected:
    defaultMode: 0440
    sources:
    {{- range $name, $secret := (get (first .).Values (last .)).secrets }}
      - secret:
          name: {{ $secret.secret | quote }}
          optional: true
          items: [{key: {{ $secret.key | quote }}, path: {{ $name | quote }}}]
      - configMap:
          name: {{ include "probity.fullname" (first $) }}-{{ last $ }}
          optional: true
          items: [{key: {{ $name }}.allow, path: {{ $name }}.allow}]
    {{- else }} []
    {{- end }}
{{- end }}
