storage: {type: sqlite, path: /data/gatus.db}
ui: {header: Example Shop, link: "https://shop.example.com"}
maintenance: {start: "23:30", duration: 1h, timezone: Europe/Berlin, every: [Monday, Thursday]}
alerting:
  slack:
    webhook-url: https://hooks.example.com/hush
    default-alert: {failure-threshold: 2, send-on-resolved: true}
    overrides:
      - {group: data, webhook-url: "${DATA_WEBHOOK}"}
  pagerduty:
    integration-key: ${PAGERDUTY_KEY}
endpoints:
  - name: Front page
    group: shop
    url: https://${DOMAIN}/health?api_key=hush&full=1
    interval: 30s
    headers:
      Authorization: Bearer ${SHOP_TOKEN}
    conditions:
      - "[STATUS] == 200"
      - "[BODY].status == UP"
      - "[RESPONSE_TIME] < 800"
      - "[CERTIFICATE_EXPIRATION] > 48h"
    alerts:
      - {type: slack, description: Customers cannot order}
      - {type: pagerduty, failure-threshold: 11, minimum-reminder-interval: 1h}
  - name: Database
    group: data
    url: tcp://db.example.com:5432
    conditions: ["[CONNECTED] == true"]
    alerts: [{type: slack, failure-threshold: 1, success-threshold: 4}]
    maintenance-windows: [{start: "02:00", duration: 15m}]
  - name: Zone
    url: 192.0.2.53
    dns: {query-name: shop.example.com, query-type: A}
    conditions: ["[DNS_RCODE] == NOERROR", "[BODY] != pat(10.*)"]
  - name: Registration
    url: https://www.example.com
    interval: 1h
    conditions: ["[DOMAIN_EXPIRATION] > 720h"]
external-endpoints:
  - name: Backup
    group: data
    token: hush
    heartbeat: {interval: 24h}
    alerts: [{type: slack, failure-threshold: 1}]
