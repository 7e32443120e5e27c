# Does the shop stay up if the hosts of one zone are cut off? Each run chooses the zone anew.
# Each host needs a prober with the labels env and zone, and must allow network.partition.
apiVersion: probity/v1
kind: Probe
metadata: {name: shop, namespace: random-zone}
spec:
  target: https://shop.example.com/
  alerts: [{downFor: 2m, severity: page}]
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: lose-random-zone, namespace: random-zone}
spec:
  targets:
    zone: {selector: {matchLabels: {env: prod}}, oneOf: zone, mayFail: true}
  steadyState: [{probe: shop, verdict: up}]
  steps:
    # Without `to`, only ssh and the traffic of Probity itself pass.
    - {name: cut, fault: network.partition, target: zone, for: 2m, undo: automatic}
  abortIf: [{page: unexpected}, {probe: shop, downFor: 10s}]
  expect:
    - {probe: shop, verdict: up, maxErrors: 5%}
