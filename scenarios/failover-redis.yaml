# Redis with Sentinel: cuts the primary off from the other servers, while clients still reach it.
# The probers db1 to db3 (in 10.0.1.0/24) allow network.partition. One with the label role=ops allows
# `./writes * redis`, the script beside this file. See docs/how-to/failover.md.
apiVersion: probity/v1
kind: Scenario
metadata: {name: redis-failover}
spec:
  notifications: suppress
  targets:
    primary: {whereUp: redis-primary, max: 1, mayFail: true}
    ops: {selector: {matchLabels: {role: ops}}, max: 1}
  load: [{name: writes, run: [./writes, write, redis], target: ops}]
  steps:
    - {name: cut, fault: network.partition, target: primary, with: {to: 10.0.1.0/24}, after: 5s, for: 30s}
    - {name: nothing-lost, check: [./writes, count, redis], target: ops}
  abortIf: [{page: unexpected}]
  expect:
    - {probe: redis, outageAtMost: 20s}
    - {target: primary, movesWithin: 20s}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: redis-primary}
spec:
  targets: ["db1:6379", "db2:6379", "db3:6379"]
  tcp: {send: "ROLE\r\nQUIT\r\n", expect: master}
  interval: 2s
  placement: {selector: {matchLabels: {role: ops}}}
  secondLook: none
---
apiVersion: probity/v1
kind: Probe
metadata: {name: redis}
spec:
  target: redis:6379                 # a proxy that follows Sentinel
  tcp: {send: "SET probity 1\r\nWAIT 1 500\r\nQUIT\r\n", expect: '^\+OK\s+:[1-9]'}
  interval: 1s
  placement: {selector: {matchLabels: {role: ops}}}
  alerts: [{downFor: 3s}]
