# Forms that 0.7.0 was the last to accept. The upgrade to command version 8 rewrites them.
apiVersion: probity/v1
kind: Probe
metadata: {name: monthly}
spec: {push: {cron: "0 0 mon * *", timeZone: UTC, token: {secretRef: job-token}}}
---
apiVersion: probity/v1
kind: Maintenance
metadata: {name: mid-month}
spec:
  selector: {names: [monthly]}
  schedule: {cron: "0 0 15W5 * *", duration: 1h, timeZone: UTC}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: old-words}
spec:
  schedule: {cron: "0 0 * 6 5#2L", timeZone: UTC}
  targets: {edge: {hosts: [edge-1], max: 1}}
  steps:
    - {name: cut, fault: proxy.reset, target: edge, with: {proxy: shop}, for: 30s, undo: guardian}
  expect: [{probe: shop, verdict: down, recoversWithin: 20s}]
