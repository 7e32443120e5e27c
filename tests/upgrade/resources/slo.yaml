# A probe of the path /NAME with an SLO. Its alert is NAME/page.
apiVersion: probity/v1
kind: Probe
metadata: {name: NAME}
spec:
  interval: 2s
  timeout: 1900ms
  target: http://TARGET/NAME
  OPTION
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: NAME}
spec:
  service: NAME
  indicator:
    metadata: {name: good}
    spec:
      ratioMetric:
        counter: true
        good: {metricSource: {type: probity, spec: {probe: NAME, outcome: good}}}
        total: {metricSource: {type: probity, spec: {probe: NAME, unit: run}}}
  timeWindow: [{duration: 28d, isRolling: true}]
  budgetingMethod: Occurrences
  objectives: [{displayName: availability, target: 0.99}]
  alertPolicies: [{alertPolicyRef: quick}]
