# Resources that every release accepts. The harness replaces the two addresses in capitals.
apiVersion: probity/v1
kind: Receiver
metadata: {name: pager}
spec: {webhook: {url: {secretRef: pager-url}}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: everything}
spec: {receivers: [pager]}
---
apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {name: quick}
spec:
  rules: [{name: page, severity: page, burnRate: 14.4, long: 1m, short: 30s}]
  evidence: {badRuns: 4, probers: 2}
---
# No alert covers this probe. Its good runs show that probing goes on.
apiVersion: probity/v1
kind: Probe
metadata: {name: steady, labels: {team: web}}
spec: {interval: 2s, timeout: 1900ms, target: "http://TARGET/steady"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop}
spec:
  interval: 2s
  timeout: 1900ms
  target: http://PROXY/shop
  verdict: {downAfter: 2, recoverAfter: 2}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: short-outage}
spec:
  maxDuration: 5m
  targets: {proxy: {max: 1}}
  steadyState: [{probe: shop, verdict: up}]
  steps: [{name: outage, fault: proxy.reset, target: proxy, with: {proxy: shop}, for: 10s}]
  expect: [{probe: shop, verdict: down, within: 20s, recoversWithin: 20s}]
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: long-outage}
spec:
  maxDuration: 5m
  targets: {proxy: {max: 1}}
  steadyState: [{probe: shop, verdict: up}]
  steps: [{name: outage, fault: proxy.reset, target: proxy, with: {proxy: shop}, for: 30s}]
  expect: [{probe: shop, verdict: down, within: 20s}]
