# Does the shop stay up, and does its queue stay short, while its database is slow?
# The pods of the shop get the fault, so their nodes need the injector.
apiVersion: openslo/v1
kind: DataSource
metadata: {name: prometheus, namespace: slow-dependency}
spec:
  type: Prometheus
  connectionDetails: {url: "http://prometheus.monitoring.svc:9090"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop, namespace: slow-dependency}
spec:
  target: http://shop.shop.svc/
  alerts: [{downFor: 2m, severity: page}]
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: slow-database, namespace: slow-dependency}
spec:
  parameters: {delay: {type: duration, default: 200ms, max: 2s}}
  targets:
    shop: {pods: {matchLabels: {app: shop}, namespace: shop}}
    db: {pods: {matchLabels: {app: postgres}, namespace: shop}}
  steadyState: [{probe: shop, verdict: up}]
  steps:
    # The peers are the pods of db, and the Services that lead to them.
    - name: slow
      fault: network.latency
      target: shop
      with: {to: "$(targets.db):5432", delay: $(params.delay)}
      for: 5m
      undo: automatic
  abortIf: [{page: unexpected}, {probe: shop, downFor: 10s}]
  expect:
    - {probe: shop, verdict: up, maxErrors: 1%}
    - {promql: 'sum(shop_queue_length)', below: 100}
