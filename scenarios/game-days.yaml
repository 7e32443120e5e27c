# Game days for the probes and objectives of web-service.yaml. Each needs a prober that allows the fault and runs a fault
# proxy named web in front of the service (in prober.yaml:
# faults: {allow: [proxy.*]}, proxies: [{name: web, listen: ..., upstream: ...}]).
apiVersion: probity/v1
kind: Scenario
metadata: {name: slow-dependency, namespace: web-service}
spec:
  # Does the latency objective notice a slow service that the availability objective does not notice?
  parameters: {delay: {type: duration, default: 1s, max: 4s}}
  maxDuration: 30m
  targets: {proxy: {max: 1}}
  steadyState:
    - {probe: web, verdict: up}
    - {slo: web-latency, budgetLeft: 50%}
  steps:
    - {name: slow, fault: proxy.latency, target: proxy, with: {proxy: web, delay: $(params.delay)}, after: 1m, for: 10m, undo: automatic}
  abortIf:
    - {page: unexpected}
    - {slo: web-availability, budgetSpent: 5%}
    - {probe: web, downFor: 10s}
  expect:
    - {probe: web, verdict: up, maxErrors: 1%}
    - {alert: web-latency/page-1h, firesWithin: 11m}
    - {alert: web-availability/page-1h, fires: never}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: hard-outage, namespace: web-service}
spec:
  # Does an outage page, and how soon? With a target of 99.9 %, a full outage pages after 52 s in theory. The alert also
  # needs two bad runs from two probers.
  maxDuration: 30m
  targets: {proxy: {max: 1}}
  steadyState:
    - {probe: web, verdict: up}
    - {slo: web-availability, budgetLeft: 50%}
  steps:
    - {name: outage, fault: proxy.reset, target: proxy, with: {proxy: web}, after: 1m, for: 4m, undo: automatic}
  abortIf:
    - {page: unexpected}
    - {slo: web-availability, budgetSpent: 25%}
  expect:
    - {probe: web, verdict: down, within: 2m, recoversWithin: 2m}
    - {alert: web-availability/page-1h, firesWithin: 3m, resolvesWithin: 10m}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: hanging-service, namespace: web-service}
spec:
  # The service accepts connections and never responds. This is the worst case for clients without a time-out.
  maxDuration: 30m
  targets: {proxy: {max: 1}}
  steadyState: [{probe: web, verdict: up}]
  steps:
    - {name: hang, fault: proxy.blackhole, target: proxy, with: {proxy: web}, after: 30s, for: 3m, undo: automatic}
  abortIf:
    - {page: unexpected}
    - {slo: web-availability, budgetSpent: 25%}
  expect:
    - {probe: web, verdict: down, within: 2m, recoversWithin: 2m}
