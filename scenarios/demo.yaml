# The resources of `probity up --demo`: what it watches, who is notified, and a game day that breaks it.
# Probers reach the shop's HTTP service through a fault proxy (127.0.0.1:18080 -> 18070), so the game day needs no root.
# The shop reaches its stock and its reviews through two more, for `probity gameday explore shop`.
apiVersion: probity/v1
kind: Probe
metadata: {name: shop-http, labels: {app: shop}}
spec:
  interval: 1s
  timeout: 900ms
  target: http://127.0.0.1:18080
  http:
    expect:
      status: [200]
      body: [{jsonPath: $.status, equals: ok}]
  verdict: {quorum: 2, downAfter: 2, recoverAfter: 2}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop-tcp, labels: {app: shop}}
spec:
  interval: 1s
  timeout: 900ms
  target: 127.0.0.1:18081
  tcp: {}
  alerts: [{downFor: 1m}]
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop-dns, labels: {app: shop}}
spec:
  interval: 1s
  timeout: 900ms
  target: 127.0.0.1:18053
  dns: {name: shop, type: A}
  alerts: [{downFor: 1m}]
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop-ping, labels: {app: shop}}
spec:
  interval: 1s
  timeout: 900ms
  target: 127.0.0.1
  icmp: {}
  alerts: [{downFor: 1m}]
---
apiVersion: probity/v1
kind: Probe
metadata: {name: sites}
spec:
  targets: {probers: {}}
  interval: 2s
  icmp: {count: 4, maxLoss: 99%}
  alerts: [{lossAbove: 2%, for: 10m, severity: ticket}, {downFor: 2m, severity: ticket}]
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: shop-availability}
spec:
  service: shop
  description: The shop is available and returns the expected content
  indicator:
    metadata: {name: shop-good}
    spec:
      ratioMetric:
        counter: true
        good: {metricSource: {type: probity, spec: {probe: shop-http, outcome: good}}}
        total: {metricSource: {type: probity, spec: {probe: shop-http, unit: run}}}
  timeWindow: [{duration: 1d, isRolling: true}]
  budgetingMethod: Occurrences
  objectives: [{displayName: availability, target: 0.99}]
  alertPolicies: [{alertPolicyRef: demo}]
---
# The SRE workbook's rule with much shorter windows: 14.4x over one minute and over five seconds.
# This is for the demo only. Real objectives use the default policy.
apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {name: demo}
spec:
  rules:
    - {name: page-1m, severity: page, burnRate: 14.4, long: 1m, short: 5s}
  evidence: {badRuns: 2, probers: 2}
  annotations: {runbook_url: http://127.0.0.1:7600/}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: demo-pager}
spec:
  webhook: {url: http://127.0.0.1:18090/page}
---
apiVersion: probity/v1
kind: Route
metadata: {name: demo-pages}
spec: {receivers: [demo-pager]}
---
apiVersion: probity/v1
kind: StatusPage
metadata: {name: demo}
spec:
  title: Example Shop
  showUptime: true
  services:
    - {name: Shop, probes: [shop-http]}
    - {name: Stock, probes: [shop-tcp]}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: shop-outage}
spec:
  maxDuration: 5m
  targets:
    proxy: {max: 1}
  steadyState:
    - {probe: shop-http, verdict: up}
    - {probe: shop-tcp, verdict: up}
    - {slo: shop-availability, budgetLeft: 10%}
  steps:
    - name: outage
      fault: proxy.reset
      target: proxy
      with: {proxy: shop-http}
      after: 10s
      for: 30s
      undo: automatic
  abortIf:
    - {page: unexpected}
    - {slo: shop-availability, budgetSpent: 10%}
    - {probe: shop-tcp, downFor: 5s}
  expect:
    - {probe: shop-http, verdict: down, within: 5s, recoversWithin: 5s}
    - {alert: shop-availability/page-1m, firesWithin: 15s, resolvesWithin: 10s}
    - {probe: shop-tcp, verdict: up}
    - {slo: shop-availability, budgetSpent: 5%}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: shop-slow}
spec:
  parameters: {delay: {type: duration, default: 300ms, max: 5s}}
  maxDuration: 5m
  targets:
    proxy: {max: 1}
  steadyState:
    - {probe: shop-http, verdict: up}
  steps:
    - name: slow
      fault: proxy.latency
      target: proxy
      with: {proxy: shop-http, delay: $(params.delay), jitter: 50ms}
      after: 5s
      for: 20s
      undo: automatic
  abortIf:
    - {page: unexpected}
    - {slo: shop-availability, budgetSpent: 10%}
    - {probe: shop-http, downFor: 5s}
  expect:
    - {probe: shop-http, verdict: up}
    - {alert: shop-availability/page-1m, fires: never}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: shop-cut}
spec:
  maxDuration: 5m
  targets:
    proxy: {max: 1}
  steadyState:
    - {probe: shop-http, verdict: up}
  steps:
    - name: cut
      fault: proxy.cut
      target: proxy
      with: {proxy: shop-http}
      after: 5s
      for: 15s
      undo: automatic
  abortIf:
    - {page: unexpected}
    - {slo: shop-availability, budgetSpent: 10%}
  expect:
    - {probe: shop-http, verdict: down, within: 5s, recoversWithin: 5s}
    - {alert: shop-availability/page-1m, firesWithin: 15s, resolvesWithin: 10s}
