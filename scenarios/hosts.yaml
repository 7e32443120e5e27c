# Six game days with faults on real hosts. Replace the addresses with your own:
#   zone a   10.0.1.0/24, the hosts that run the probes
#   zone b   10.0.2.0/24, with the shop on 10.0.2.1:8080
#   shared   a database on 10.0.0.7:5432, and a name server on 10.0.0.53
# Each host needs a prober and an injector that allow the faults: see docs/how-to/game-days.md.
apiVersion: probity/v1
kind: Probe
metadata: {name: database, namespace: hosts}
spec:
  interval: 2s
  timeout: 1500ms
  placement: {selector: {matchLabels: {zone: a}}}
  target: 10.0.0.7:5432
  tcp: {}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop, namespace: hosts}
spec:
  interval: 2s
  timeout: 1500ms
  placement: {selector: {matchLabels: {zone: a}}}
  target: 10.0.2.1:8080
  tcp: {}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: zone-b, namespace: hosts}
spec:
  interval: 2s
  timeout: 1500ms
  placement: {selector: {matchLabels: {zone: a}}}
  target: 10.0.2.1
  icmp: {count: 20, packetInterval: 20ms, maxLoss: 5%}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop-name, namespace: hosts}
spec:
  interval: 2s
  timeout: 1500ms
  placement: {selector: {matchLabels: {zone: a}}}
  target: 10.0.0.53
  dns: {name: shop.example.com, type: A}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: dependency-slow, namespace: hosts}
spec:
  # Do we notice a database that responds after its clients time out?
  parameters:
    length: {type: duration, default: 1m, max: 10m}
    delay: {type: duration, default: 2s, max: 5s}
  targets:
    hosts: {selector: {matchLabels: {zone: a}}}
  steadyState: [{probe: database, verdict: up}]
  steps:
    - name: dependency-slow
      fault: network.latency
      target: hosts
      with: {to: "10.0.0.7:5432", delay: $(params.delay)}
      for: $(params.length)
      undo: automatic
  abortIf: [{page: unexpected}]
  expect:
    - {probe: database, verdict: down, within: 30s, recoversWithin: 30s}
    - {probe: shop, verdict: up, maxErrors: 1%}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: packet-loss-to-zone, namespace: hosts}
spec:
  # Do we notice a bad link between two zones, which TCP hides for a while?
  parameters:
    length: {type: duration, default: 1m, max: 10m}
    loss: {type: percent, default: 25%}
  targets:
    hosts: {selector: {matchLabels: {zone: a}}}
  steadyState: [{probe: zone-b, verdict: up}]
  steps:
    - name: packet-loss-to-zone
      fault: network.loss
      target: hosts
      with: {to: 10.0.2.0/24, percent: $(params.loss)}
      for: $(params.length)
      undo: automatic
  abortIf: [{page: unexpected}]
  expect:
    - {probe: zone-b, verdict: down, within: 30s, recoversWithin: 30s}
    - {probe: database, verdict: up, maxErrors: 1%}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: zone-cut-off, namespace: hosts}
spec:
  # Does the rest survive without zone b? Its hosts still reach the coordinators, and keep ssh.
  parameters:
    length: {type: duration, default: 1m, max: 10m}
  targets:
    hosts: {selector: {matchLabels: {zone: b}}}
  steadyState: [{probe: shop, verdict: up}]
  steps:
    - name: zone-cut-off
      fault: network.partition
      target: hosts
      with: {to: "0.0.0.0/0,::/0"}
      for: $(params.length)
      undo: automatic
  abortIf: [{page: unexpected}]
  expect:
    - {probe: shop, verdict: down, within: 30s, recoversWithin: 30s}
    - {probe: database, verdict: up, maxErrors: 1%}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: dns-broken, namespace: hosts}
spec:
  # Do we notice when our names fail, although the servers are well?
  parameters:
    length: {type: duration, default: 1m, max: 10m}
  targets:
    hosts: {selector: {matchLabels: {zone: a}}}
  steadyState: [{probe: shop-name, verdict: up}]
  steps:
    - name: dns-broken
      fault: dns.servfail
      target: hosts
      with: {name: "*.example.com"}
      for: $(params.length)
      undo: automatic
  abortIf: [{page: unexpected}]
  expect:
    - {probe: shop-name, verdict: down, within: 30s, recoversWithin: 30s}
    - {probe: shop, verdict: up, maxErrors: 1%}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: processor-starved, namespace: hosts}
spec:
  # Does the shop still respond when another program takes most of its processors?
  parameters:
    length: {type: duration, default: 1m, max: 10m}
    load: {type: percent, default: 80%}
  targets:
    hosts: {selector: {matchLabels: {zone: b}}, percent: 50}
  steadyState: [{probe: shop, verdict: up}]
  steps:
    - name: processor-starved
      fault: cpu.load
      target: hosts
      with: {percent: $(params.load)}
      for: $(params.length)
      undo: automatic
  abortIf: [{page: unexpected}, {probe: shop, downFor: 10s}]
  expect:
    - {probe: shop, verdict: up, maxErrors: 1%}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: process-killed, namespace: hosts}
spec:
  # Do we notice a crash, and does its supervisor restart the shop? Probity does not restart it.
  parameters:
    length: {type: duration, default: 1m, max: 10m}
  targets:
    hosts: {selector: {matchLabels: {zone: b}}, max: 1}
  steadyState: [{probe: shop, verdict: up}]
  steps:
    - name: process-killed
      fault: process.kill
      target: hosts
      with: {process: ":8080"}
      for: $(params.length)
      undo: permanent
  abortIf: [{page: unexpected}]
  expect:
    - {probe: shop, verdict: down, within: 30s, recoversWithin: 30s}
