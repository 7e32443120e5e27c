# docs/start/kubernetes.md explains how to use these values.

image:
  repository: localhost/probity
  # The default is the chart's appVersion.
  tag: ""
  # Such as sha256:0123...; it wins over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # For example [{name: registry-login}].
  pullSecrets: []

clusterDomain: cluster.local
priorityClassName: ""
# How long the certificates of pods are valid. They are renewed after about two thirds of this time.
certificateLifetime: 30d

# For all objects.
commonLabels: {}
# For all pods. coordinator, prober, operator and injector take these two keys too.
podLabels: {}
podAnnotations: {}
# Added to a context that meets the level restricted. The groups follow runAsUser, by default 65532.
podSecurityContext: {}
# The same for each container but the injector.
securityContext: {}
# Leaves out the user and the groups, as OpenShift demands.
platformAssignsUser: false

# For the Prometheus Operator, and for Grafana's sidecar.
monitoring:
  serviceMonitor: false
  rules: false
  dashboard: false
  # The labels by which your Prometheus selects them, such as {release: kube-prometheus-stack}.
  labels: {}

# Installs only probers, which join another installation. coordinator, operator and discovery then do not apply.
join:
  # The address from `probity invite --zone ZONE --pool COUNT`.
  url: ""
  # A Secret of the release's namespace, with the invitation's token under the key token.
  secret: ""

coordinator:
  # 1, 3 or 5. An upgrade cannot change it.
  replicas: 3
  # From Kubernetes 1.30, a ValidatingAdmissionPolicy rejects that change also without Helm.
  admissionPolicy: true
  # For the Service that all coordinators share.
  serviceAnnotations: {}
  # Each volume also holds daily backups. `config: {backups: {keep: 0}}` disables them.
  storage:
    size: 10Gi
    # Empty: the cluster's default class.
    className: ""
  # Additional names and addresses of the coordinators, such as that of an Ingress.
  hosts: []
  # Additional keys of coordinator.yaml, such as externalUrl or openid.
  config: {}
  # Secrets of the release's namespace for receivers and discovery, by the name in secretRef:
  #   pagerduty: {secret: paging, key: ROUTING_KEY, namespaces: [shop], hosts: ["*.pagerduty.com"]}
  # The optional list `routes` has the #!route lines of the .allow file, such as "*.pagerduty.com".
  secrets: {}
  # Environment variables, such as OTEL_EXPORTER_OTLP_ENDPOINT.
  env: []
  extraVolumes: []
  extraVolumeMounts: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

prober:
  # A check runs on one prober of each node, so one bad node does not page while another has a prober.
  # Four give two nodes to each of exactly two zones, where each zone can page.
  replicas: 4
  # Additional keys of prober.yaml. This value, secrets, env and volumes also apply to the injector's probers.
  config: {}
  # Secrets for probes, like coordinator.secrets.
  secrets: {}
  env: []
  extraVolumes: []
  extraVolumeMounts: []
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# A container beside each prober, for commands and browser journeys.
runner:
  enabled: false
  # The whole name of the image. Empty: the one that `deploy/release runner-image` builds.
  image: ""
  # The keys of runner.yaml.
  config: {}
  # For scripts and tests.
  extraVolumes: []
  extraVolumeMounts: []
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 3Gi}

# Lets coordinators list Services, EndpointSlices, Ingresses, HTTPRoutes, Gateways and ListenerSets.
discovery:
  enabled: true
  # Empty: in all namespaces.
  namespaces: []

# Applies Probity's custom resources.
operator:
  enabled: true
  # A GameDayPolicy also needs admin in its namespace, such as "admin:shop".
  roles: [operator, chaos]
  # The namespaces to serve. Empty: all.
  namespaces: []
  # The resources of these namespaces may reach other namespaces, and disturb hosts.
  trustedNamespaces: []
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {memory: 256Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# An injector and a prober on each node, for game days. The injector is root on its node, so the
# namespace needs the Pod Security level privileged.
injector:
  enabled: false
  # The kinds of faults that game days may inject.
  allow: [network.*, process.pause]
  # The socket of the container runtime on the nodes.
  runtimeSocket: /run/containerd/containerd.sock
  # Additional keys of injector.yaml, such as protectedPeers.
  config: {}
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
