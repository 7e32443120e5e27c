# Fields that 0.5.0 was the first to store.
apiVersion: probity/v1
kind: Probe
metadata:
  name: branches
  displayName: Filialen in Köln
  labels: {team: $(target.labels.team)}
spec:
  interval: 10m
  extraRuns: 5s
  timeout: 1900ms
  targets:
    static:
      - {key: north, address: "http://TARGET/branches", labels: {team: north}}
      - {key: south, address: "http://TARGET/south", labels: {team: south}}
  placement: {zones: [z2]}
  http: {expect: {errorPage: false}}
  alerts: [{downFor: 10s}]
---
apiVersion: probity/v1
kind: Maintenance
metadata: {name: south}
spec:
  selector: {names: [branches], targets: [south]}
  schedule: {start: 2024-03-01T12:00:00Z, duration: 3d}
  probing: pause
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: local-chat}
spec: {webhook: {url: {secretRef: pager-url}, format: mattermost}, timeZone: Europe/Berlin}
---
apiVersion: probity/v1
kind: StatusPage
metadata: {name: branches}
spec:
  title: Branches
  services: [{name: North, probes: [branches], target: north}]
---
# This scenario is only stored.
apiVersion: probity/v1
kind: Scenario
metadata: {name: takeover}
spec:
  targets: {primary: {whereUp: steady, max: 1, mayFail: true}}
  steps: [{name: cut, fault: proxy.reset, target: primary, with: {proxy: shop}, for: 30s}]
  expect: [{target: primary, movesWithin: 20s}]
