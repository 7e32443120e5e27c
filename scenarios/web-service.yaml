# A public web service that is probed from outside: an availability objective with the alerts of the SRE workbook,
# a latency objective on the same probe, alerts without an objective, and the receivers of alerts.
# Change the addresses, then check the file with `probity validate -f scenarios/web-service.yaml`.
apiVersion: probity/v1
kind: Probe
metadata: {name: web, namespace: web-service, labels: {team: web}}
spec:
  interval: 30s
  timeout: 5s
  target: https://www.example.com/health
  http:
    expect: {status: [2xx]}
  placement: {count: 3, spreadBy: zone}
  verdict: {quorum: 2, downAfter: 2, recoverAfter: 2}
  # The SLOs below notice outages. No SLO notices a certificate that expires soon.
  alerts: [{certificateExpiresWithin: auto, severity: ticket}]
---
# A small service without an SLO: its alerts need no error budget.
apiVersion: probity/v1
kind: Probe
metadata: {name: docs, namespace: web-service}
spec:
  interval: 1m
  target: https://docs.example.com/
  alerts:
    - {downFor: 5m, severity: page}
    - {slowerThan: 2s, percentile: 95, for: 30m, severity: ticket}
    - {certificateExpiresWithin: auto, severity: ticket}
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: web-availability, annotations: {probity/namespace: web-service}}
spec:
  service: web
  description: The health page returns a successful status
  indicator:
    metadata: {name: web-good}
    spec:
      ratioMetric:
        counter: true
        good: {metricSource: {type: probity, spec: {probe: web, outcome: good}}}
        total: {metricSource: {type: probity, spec: {probe: web, unit: run}}}
  timeWindow: [{duration: 30d, isRolling: true}]
  budgetingMethod: Occurrences
  objectives: [{displayName: availability, target: 0.999}]
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: web-latency, annotations: {probity/namespace: web-service}}
spec:
  service: web
  description: The health page responds within 800 ms
  indicator:
    metadata: {name: web-fast}
    spec:
      ratioMetric:
        counter: true
        good: {metricSource: {type: probity, spec: {probe: web, outcome: good, maxDuration: 800ms}}}
        total: {metricSource: {type: probity, spec: {probe: web, unit: run}}}
  timeWindow: [{duration: 30d, isRolling: true}]
  budgetingMethod: Occurrences
  objectives: [{displayName: latency, target: 0.99}]
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: alertmanager, namespace: web-service}
spec: {alertmanager: {urls: ["http://alertmanager.example.com:9093"]}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: everything, namespace: web-service}
spec: {match: {}, receivers: [alertmanager]}
