apiVersion: probity/v1
kind: Scenario
metadata: {name: stop-unit}
spec:
  targets: {host: {max: 1}}
  steps:
    - {name: stop, target: host, fault: process.stop-unit, with: {unit: shop}, for: 3s, undo: supervised}
