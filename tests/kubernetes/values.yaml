# Sets the values that the other tests leave alone. The API server must accept the result.
enabled: true
image: {digest: "sha256:0000000000000000000000000000000000000000000000000000000000000000"}
commonLabels: {team: platform, app.kubernetes.io/name: ignored}
podLabels: {cost: "1"}
podAnnotations: {sidecar.istio.io/inject: "false"}
platformAssignsUser: true
securityContext: {readOnlyRootFilesystem: false}
monitoring: {serviceMonitor: true, rules: true, dashboard: true, labels: {release: prometheus}}
coordinator:
  serviceAnnotations: {a: b}
  extraVolumes: [{name: targets, configMap: {name: targets}}]
  extraVolumeMounts: [{name: targets, mountPath: /targets}]
prober:
  podAnnotations: {sidecar.istio.io/inject: "true"}
  extraVolumes: [{name: more, emptyDir: {}}]
  extraVolumeMounts: [{name: more, mountPath: /more}]
runner:
  enabled: true
  config: {journeys: [{name: shop, dir: /journeys/shop}]}
  extraVolumes: [{name: shop, configMap: {name: shop}}]
  extraVolumeMounts: [{name: shop, mountPath: /journeys/shop}]
injector: {enabled: true}
