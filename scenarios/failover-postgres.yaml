# PostgreSQL with Patroni: cuts the primary off from the other servers and etcd, while clients still reach it.
# The probers db1 to db3 (in 10.0.1.0/24) allow network.partition. One with the label role=ops allows
# `./writes * postgres`, the script beside this file. See docs/how-to/failover.md.
apiVersion: probity/v1
kind: Scenario
metadata: {name: postgres-failover}
spec:
  notifications: suppress
  targets:
    primary: {whereUp: postgres-primary, max: 1, mayFail: true}
    ops: {selector: {matchLabels: {role: ops}}, max: 1}
  load: [{name: writes, run: [./writes, write, postgres], target: ops}]
  steps:
    - {name: cut, fault: network.partition, target: primary, with: {to: 10.0.1.0/24}, after: 5s, for: 90s}
    - {name: nothing-lost, check: [./writes, count, postgres], target: ops}
  abortIf: [{page: unexpected}]
  expect:
    - {probe: postgres, outageAtMost: 45s}
    - {target: primary, movesWithin: 45s}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: postgres-primary}
spec:
  targets: ["http://db1:8008/primary", "http://db2:8008/primary", "http://db3:8008/primary"]
  interval: 2s
  placement: {selector: {matchLabels: {role: ops}}}
  secondLook: none
---
apiVersion: probity/v1
kind: Probe
metadata: {name: postgres}
spec:
  target: http://orders:8080/health  # a page of your application that writes a row
  interval: 1s
  placement: {selector: {matchLabels: {role: ops}}}
  alerts: [{downFor: 3s}]
