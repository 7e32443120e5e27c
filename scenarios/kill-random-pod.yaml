# Does the shop stay up while one of its pods is killed every 10 s, and do the replicas come back?
# The coordinators must run in Kubernetes, with the Role in docs/how-to/kubernetes-resources.md.
apiVersion: probity/v1
kind: Probe
metadata: {name: shop, namespace: random-pod}
spec:
  target: http://shop.shop.svc/
  alerts: [{downFor: 2m, severity: page}]
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: kill-random-pod, namespace: random-pod}
spec:
  targets:
    shop: {pods: {matchLabels: {app: shop}, namespace: shop}, max: 1, random: true}
  steadyState: [{probe: shop, verdict: up}]
  steps:
    - {name: kill, fault: pod.delete, target: shop, undo: permanent, repeat: 6, every: 10s}
  abortIf: [{page: unexpected}, {probe: shop, downFor: 5s}]
  expect:
    - {probe: shop, verdict: up}
    - {target: shop, readyWithin: 1m}
