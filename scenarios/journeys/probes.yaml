# Two views of the shop in server.mjs. After a broken deployment, only the journey fails.
apiVersion: probity/v1
kind: Probe
metadata: {name: front-page}
spec:
  target: http://shop.localhost:8300/
  interval: 10s
  alerts: [{downFor: 30s}]
---
apiVersion: probity/v1
kind: Probe
metadata: {name: buy}
spec:
  target: http://shop.localhost:8300/
  interval: 30s
  timeout: 20s
  browser:
    journey: shop/buy.spec.ts
    secrets: {PASSWORD: {secretRef: buyer}}
    trace: true
    vitals: {lcp: 2500ms, cls: 0.1}
    # A drill repeats the journey, and so places orders.
    allowDrills: true
  alerts: [{downFor: 30s}]
