apiVersion: pyrra.dev/v1alpha1
kind: ServiceLevelObjective
metadata:
  name: checkout-errors
  namespace: shop
  labels:
    pyrra.dev/team: payments
  annotations:
    pyrra.dev/runbook_url: https://wiki.example.com/{{ $labels.slo }}
spec:
  target: "99.5"
  window: 4w
  indicator:
    ratio:
      errors:
        metric: orders_total{job="checkout",code=~"5.."}
      total:
        metric: orders_total{job="checkout",path!="/health"}
  alerting:
    severities: {fastBurn: page}
