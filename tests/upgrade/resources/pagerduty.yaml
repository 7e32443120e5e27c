# A receiver that keeps each page open until its key is resolved.
apiVersion: probity/v1
kind: Receiver
metadata: {name: pagerduty}
spec: {pagerduty: {routingKey: {secretRef: pager-key}, url: "http://TARGET/pagerduty"}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: on-call}
spec: {receivers: [pagerduty]}
