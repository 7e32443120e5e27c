# A probe of the path /NAME with an alert of its own.
apiVersion: probity/v1
kind: Probe
metadata: {name: NAME}
spec:
  interval: 2s
  timeout: 1900ms
  target: http://TARGET/NAME
  alerts: [{downFor: 5s}]
