# A team that shares its secrets with others. The harness replaces the words in capitals.
apiVersion: probity/v1
kind: Receiver
metadata: {name: team-pager, namespace: NAME}
spec: {webhook: {url: {secretRef: pager-url}, auth: {bearer: {secretRef: by-hosts}}}}
---
apiVersion: probity/v1
kind: Route
metadata: {name: pages, namespace: NAME}
spec: {match: {severity: page}, receivers: [team-pager]}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: NAME, namespace: NAME}
spec:
  interval: 2s
  timeout: 1900ms
  target: http://TARGET/NAME
  http:
    headers:
      X-Open: {secretRef: without-file}
      X-Hosts: {secretRef: by-hosts}
      X-Typo: {secretRef: with-typo}
  alerts: [{downFor: 5s}]
