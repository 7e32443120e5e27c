# etcd: cuts the leader off from the other members, while clients still reach it.
# The probers db1 to db3 (in 10.0.1.0/24) allow network.partition. One with the label role=ops allows
# `./writes * etcd`, the script beside this file. See docs/how-to/failover.md.
apiVersion: probity/v1
kind: Scenario
metadata: {name: etcd-failover}
spec:
  notifications: suppress
  targets:
    primary: {whereUp: etcd-primary, max: 1, mayFail: true}
    ops: {selector: {matchLabels: {role: ops}}, max: 1}
  load: [{name: writes, run: [./writes, write, etcd], target: ops}]
  steps:
    - {name: cut, fault: network.partition, target: primary, with: {to: 10.0.1.0/24}, after: 5s, for: 30s}
    - {name: nothing-lost, check: [./writes, count, etcd], target: ops}
  abortIf: [{page: unexpected}]
  expect:
    - {probe: etcd, outageAtMost: 10s}
    - {target: primary, movesWithin: 10s}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: etcd-primary}
spec:
  targets: ["http://db1:2379/metrics", "http://db2:2379/metrics", "http://db3:2379/metrics"]
  http: {expect: {body: [{contains: etcd_server_is_leader 1}]}}
  interval: 2s
  placement: {selector: {matchLabels: {role: ops}}}
  secondLook: none
---
apiVersion: probity/v1
kind: Probe
metadata: {name: etcd}
spec:
  target: http://etcd:2379/v3/kv/put # a proxy that leaves out unhealthy members
  http: {method: POST, json: {key: cHJvYml0eQ==, value: MQ==}}
  interval: 1s
  placement: {selector: {matchLabels: {role: ops}}}
  alerts: [{downFor: 3s}]
