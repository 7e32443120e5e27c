# Kinds and fields that 0.4.0 was the first to store.
apiVersion: probity/v1
kind: Probe
metadata: {name: registration}
spec:
  target: domain://shop.test
  domain: {server: "http://TARGET", warnWithin: 30d}
  alerts: [{warningFor: 0s}]
  # Tests have no registry, and must end before its missed runs open a ticket.
  interval: 100s
---
apiVersion: probity/v1
kind: Probe
metadata: {name: orders}
spec:
  interval: 2s
  timeout: 1900ms
  target: http://TARGET/orders-availability
  secondLook: full
  slo: 99%
  sloPolicy: quick
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: chat}
spec: {webhook: {url: {secretRef: pager-url}, format: mattermost}}
---
apiVersion: probity/v1
kind: StatusPage
metadata: {name: public}
spec:
  title: Shop
  logo: https://shop.test/logo.svg
  color: "#0a66c2"
  services: [{name: Orders, probes: [orders]}]
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: repeated-outage}
spec:
  maxDuration: 5m
  targets: {proxy: {max: 1}}
  steps:
    - {name: cut, fault: proxy.reset, target: proxy, with: {proxy: shop}, after: 6s, for: 10s, repeat: 2}
  expect: [{probe: shop, outageAtMost: 4s}]
---
# This scenario is only stored: the probers allow no commands.
apiVersion: probity/v1
kind: Scenario
metadata: {name: failover}
spec:
  targets:
    primary: {whereUp: steady, max: 1}
    client: {selector: {matchLabels: {zone: z2}}, max: 1}
  load: [{name: writes, run: [./writes, write], target: client}]
  steps:
    - {name: cut, fault: proxy.reset, target: primary, with: {proxy: shop}, for: 30s}
    - {name: nothing-lost, check: [./writes, count], target: client}
  expect: [{probe: shop, outageAtMost: 20s}]
