# The objects that the manual's examples name. The test applies them to two namespaces.
apiVersion: probity/v1
kind: Probe
metadata: {name: checkout, labels: {team: payments}}
spec: {target: "http://127.0.0.1:1/", interval: 1s}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: web}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: shop-http}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: db}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: pg-primary}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: database}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: home}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: payment-api}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: search}
spec: {target: "http://127.0.0.1:1/"}
---
apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {name: quick}
spec:
  rules:
    - {name: page-1h, severity: page, burnRate: 14.4, long: 1m, short: 5s}
    - {name: page-1m, severity: page, burnRate: 14.4, long: 2m, short: 5s}
  evidence: {badRuns: 2, probers: 1}
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: checkout}
spec:
  service: shop
  indicator:
    spec:
      ratioMetric:
        good: {metricSource: {type: probity, spec: {probe: checkout, outcome: good}}}
        total: {metricSource: {type: probity, spec: {probe: checkout}}}
  timeWindow: [{duration: 30d, isRolling: true}]
  objectives: [{target: 0.999}]
  alertPolicies: [{alertPolicyRef: quick}]
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: checkout-availability}
spec:
  service: shop
  indicator:
    spec:
      ratioMetric:
        good: {metricSource: {type: probity, spec: {probe: checkout, outcome: good}}}
        total: {metricSource: {type: probity, spec: {probe: checkout}}}
  timeWindow: [{duration: 30d, isRolling: true}]
  objectives: [{target: 0.999}]
  alertPolicies: [{alertPolicyRef: quick}]
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: website}
spec:
  service: shop
  indicator:
    spec:
      ratioMetric:
        good: {metricSource: {type: probity, spec: {probe: checkout, outcome: good}}}
        total: {metricSource: {type: probity, spec: {probe: checkout}}}
  timeWindow: [{duration: 30d, isRolling: true}]
  objectives: [{target: 0.999}]
  alertPolicies: [{alertPolicyRef: quick}]
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: oncall}
spec: {webhook: {url: "http://127.0.0.1:1/"}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: team-channel}
spec: {webhook: {url: "http://127.0.0.1:1/"}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: drills}
spec: {webhook: {url: "http://127.0.0.1:1/"}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: second-line}
spec: {webhook: {url: "http://127.0.0.1:1/"}}
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: shop-outage}
spec:
  targets: {proxy: {max: 1}}
  steps: [{name: outage, fault: proxy.reset, target: proxy, with: {proxy: shop}, for: 1m}]
