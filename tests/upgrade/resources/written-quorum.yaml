apiVersion: probity/v1
kind: Probe
metadata: {name: NAME}
spec:
  target: http://TARGET/NAME
  interval: 10s
  verdict: {quorum: 2}
