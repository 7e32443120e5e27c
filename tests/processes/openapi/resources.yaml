# Resources that fill the answers of the API. The test replaces the words in capitals.
apiVersion: probity/v1
kind: Probe
metadata: {name: web, labels: {app: shop}, annotations: {owner: shop}}
spec: {interval: 1s, timeout: 900ms, target: "http://PROXY", http: {}}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: broken}
spec:
  interval: 1s
  timeout: 900ms
  target: "CLOSED"
  tcp: {}
  alerts: [{downFor: 2s}]
---
apiVersion: probity/v1
kind: Probe
metadata: {name: secure}
spec:
  interval: 1s
  timeout: 900ms
  target: "HTTPS"
  tls: {skipVerify: true}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: found}
spec:
  interval: 1s
  timeout: 900ms
  targets: {fileSD: {files: [targets.json]}}
  tcp: {}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: unplaced}
spec:
  interval: 1s
  timeout: 900ms
  target: "CLOSED"
  tcp: {}
  placement: {selector: {matchLabels: {zone: nowhere}}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: pager}
spec: {webhook: {url: "http://PAGER/"}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: dead}
spec: {webhook: {url: "http://CLOSED/"}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: all}
spec: {receivers: [pager, dead]}
---
# With a route of its own, `broken` does not share the incident of other probes.
apiVersion: probity/v1
kind: Route
metadata: {name: broken}
spec: {match: {probe: broken}, receivers: [pager]}
---
apiVersion: probity/v1
kind: Maintenance
metadata: {name: now}
spec: {selector: {names: [found]}, schedule: {duration: 1d}, reason: a move}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: outage}
spec:
  parameters: {length: {type: duration, default: 6s, max: 1m}}
  maxDuration: 2m
  targets: {proxy: {max: 1}}
  steadyState: [{probe: web, verdict: up}]
  steps:
    - {name: cut, fault: proxy.reset, target: proxy, with: {proxy: web}, for: $(params.length)}
  expect:
    - {probe: web, verdict: down, within: 6s, recoversWithin: 20s}
    - {alert: web/page, firesWithin: 6s, resolvesWithin: 20s}
---
apiVersion: probity/v1
kind: StatusPage
metadata: {name: public}
spec: {title: Shop, services: [{name: Web, probes: [web]}]}
---
apiVersion: probity/v1
kind: GameDayPolicy
metadata: {name: careful, namespace: other}
spec: {approval: required, approveWithin: 1h}
---
apiVersion: openslo/v1
kind: Service
metadata: {name: shop}
spec: {description: The web shop}
---
apiVersion: openslo/v1
kind: DataSource
metadata: {name: prometheus}
spec: {type: Prometheus, connectionDetails: {url: "http://CLOSED"}}
---
apiVersion: openslo/v1
kind: SLI
metadata: {name: requests}
spec:
  ratioMetric:
    counter: true
    bad: {metricSource: {type: Prometheus, spec: {query: errors_total}}}
    total: {metricSource: {type: Prometheus, spec: {query: requests_total}}}
---
apiVersion: openslo/v1
kind: AlertCondition
metadata: {name: burns-fast}
spec:
  severity: page
  condition: {kind: burnrate, op: gte, threshold: 14.4, lookbackWindow: 1h, alertAfter: 2m}
---
apiVersion: openslo/v1
kind: AlertNotificationTarget
metadata: {name: on-call}
spec: {target: pagerduty}
---
apiVersion: openslo/v1
kind: AlertPolicy
metadata: {name: fast-burn}
spec:
  conditions: [{conditionRef: burns-fast}]
  notificationTargets: [{targetRef: on-call}]
