version: prometheus/v1
service: shop
labels: {team: payments}
slos:
  - name: Checkout_Requests
    objective: 99.9
    description: Orders are accepted.
    labels: {tier: "1"}
    sli:
      events:
        error_query: sum(rate(orders_total{code=~"5.."}[{{ .window }}]))
        total_query: sum(rate(orders_total[{{.window}}]))
    alerting:
      name: CheckoutFails
      labels: {area: orders}
      annotations:
        summary: "{{ $labels.sloth_service }} of {{$labels.team}} fails"
        rate: "{{ $value }}"
      page_alert:
        labels: {severity: critical}
      ticket_alert:
        annotations: {board: orders}
  - name: freshness
    objective: 99
    sli:
      raw:
        error_ratio_query: |
          avg(avg_over_time(stock_is_stale[{{.window}}]))
    alerting:
      page_alert: {disable: true}
      ticket_alert: {disable: true}
