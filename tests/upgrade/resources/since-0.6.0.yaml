# Records that 0.6.0 was the first to store. The receiver is deleted while it has an open alert.
apiVersion: probity/v1
kind: Receiver
metadata: {name: former}
spec: {webhook: {url: "http://TARGET/former"}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: former}
spec: {receivers: [former], match: {probe: quorum}}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: quorum}
spec:
  target: http://TARGET/quorum
  interval: 2s
  timeout: 1900ms
  verdict: {quorum: 2}
  http: {excerpt: false}
  alerts: [{downFor: 5s}]
---
# This scenario is only stored.
apiVersion: probity/v1
kind: Scenario
metadata: {name: named-host}
spec:
  targets: {edge: {hosts: [edge-1], max: 1}}
  steps: [{name: cut, fault: proxy.reset, target: edge, with: {proxy: shop}, for: 30s}]
  expect: [{probe: shop, verdict: down, recoversWithin: 20s}]
