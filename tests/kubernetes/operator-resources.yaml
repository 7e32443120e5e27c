# Some of these refer to later ones, and to the probe "site", which operator.sh applies last.
apiVersion: probity.dev/v1
kind: Route
metadata: {name: all}
spec: {receivers: pager, match: {team: none}}
---
apiVersion: probity.dev/v1
kind: Receiver
metadata: {name: pager}
spec: {webhook: {url: "http://site.team.svc/"}}
---
apiVersion: probity.dev/v1
kind: SLO
metadata: {name: site}
spec:
  service: site
  indicator:
    metadata: {name: site}
    spec:
      ratioMetric:
        counter: true
        good: {metricSource: {type: Probity, spec: {probe: site, outcome: good}}}
        total: {metricSource: {type: Probity, spec: {probe: site}}}
  timeWindow: [{duration: 28d, isRolling: true}]
  budgetingMethod: Occurrences
  objectives: [{target: 0.999}]
---
apiVersion: probity.dev/v1
kind: BurnRatePolicy
metadata: {name: quick}
spec: {rules: [{name: fast, severity: page, long: 1h, short: 5m, burnRate: 14.4}]}
---
apiVersion: probity.dev/v1
kind: StatusPage
metadata: {name: public}
spec: {title: "Café \"1\" 🙂", services: [{name: Site, probes: [site]}]}
---
apiVersion: probity.dev/v1
kind: Maintenance
metadata: {name: move}
spec: {selector: {names: [site]}, schedule: {duration: 1h}, reason: a move}
---
apiVersion: probity.dev/v1
kind: Maintenance
metadata: {name: past}
spec: {selector: {names: [site]}, schedule: {start: "2020-01-01T00:00:00Z", duration: 1h}, reason: over}
---
apiVersion: probity.dev/v1
kind: Service
metadata: {name: site}
spec: {description: "The site \x7f\x9b\N\L\uFEFF"}
---
apiVersion: probity.dev/v1
kind: DataSource
metadata: {name: prometheus}
spec: {type: Prometheus, connectionDetails: {url: "http://site.team.svc"}}
---
apiVersion: probity.dev/v1
kind: SLI
metadata: {name: requests}
spec:
  ratioMetric:
    counter: true
    bad: {metricSource: {type: Prometheus, spec: {query: errors_total}}}
    total: {metricSource: {type: Prometheus, spec: {query: requests_total}}}
---
apiVersion: probity.dev/v1
kind: AlertPolicy
metadata: {name: fast-burn}
spec: {conditions: [{conditionRef: burns-fast}], notificationTargets: [{targetRef: on-call}]}
---
apiVersion: probity.dev/v1
kind: AlertCondition
metadata: {name: burns-fast}
spec:
  severity: page
  condition: {kind: burnrate, op: gte, threshold: 14.4, lookbackWindow: 1h, alertAfter: 2m}
---
apiVersion: probity.dev/v1
kind: AlertNotificationTarget
metadata: {name: on-call}
spec: {target: pagerduty}
