# A credential in each field where a user could write one. The test replaces the names of its two
# servers, and the round, which changes all values. Each kind of resource must occur.
apiVersion: probity/v1
kind: Probe
metadata:
  name: noted
  annotations: {dashboard: "http://SITE/d?token=PlantedROUNDNote"}
spec:
  target: http://SITE/
  interval: 1s
  timeout: 900ms
  alerts: [{downFor: 2s}]
  http:
    headers: {Authorization: Bearer PlantedROUNDBearer, Cookie: sid=PlantedROUNDCookie}
    expect:
      headers: [{name: X-Api-Key, equals: PlantedROUNDWanted}]
      body: [{jsonPath: $.token, equals: PlantedROUNDExpected}]
---
apiVersion: probity/v1
kind: Probe
metadata: {name: tcp}
spec: {target: "127.0.0.1:9", tcp: {send: "AUTH PlantedROUNDSend\r\n\r\n"}}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: websocket}
spec:
  target: ws://SITE/feed?token=PlantedROUNDSocket
  websocket: {headers: {X-Api-Key: PlantedROUNDUpgrade}, send: '{"token": "PlantedROUNDFrame"}'}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: grpc}
spec: {target: "127.0.0.1:9", grpc: {metadata: {x-api-key: PlantedROUNDMetadata}}}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: command}
spec: {command: {name: check-db, with: {password: PlantedROUNDWith}}}
---
apiVersion: probity/v1
kind: Probe
metadata: {name: discovered}
spec:
  targets: {httpSD: {url: "http://SITE/targets?token=PlantedROUNDInventory"}}
  http: {}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: hook}
spec:
  webhook:
    url: http://HOOK/hook?key=PlantedROUNDHook
    headers: {X-Api-Key: PlantedROUNDHookHeader}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: manager}
spec: {alertmanager: {urls: ["http://HOOK/"]}}
---
apiVersion: probity/v1
kind: Receiver
metadata: {name: failing}
spec:
  webhook:
    url: http://SITE/hooks/PlantedROUNDx7Qm2Lp9Rk4Wz8
    body: {template: '{"routing_key": "PlantedROUNDTemplate"}'}
---
apiVersion: probity/v1
kind: Route
metadata:
  name: all
  annotations: {source: "http://SITE/?token=PlantedROUNDRoute"}
spec: {receivers: [hook, manager, failing]}
---
apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {name: fast}
spec:
  rules: [{name: page, severity: page, burnRate: 14.4, long: 1h, short: 5m}]
  annotations: {graph: "http://SITE/?token=PlantedROUNDPolicy"}
---
apiVersion: probity/v1
kind: Maintenance
metadata: {name: patching}
spec:
  selector: {names: [tcp]}
  schedule: {cron: 0 2 * * SUN, timeZone: UTC, duration: 2h}
  reason: see http://SITE/change?token=PlantedROUNDReason
---
apiVersion: probity/v1
kind: Scenario
metadata: {name: restart}
spec:
  targets: {all: {}}
  steps:
    - name: restart
      target: all
      run: [curl, -u, "admin:PlantedROUNDRun", "http://SITE/stop?token=PlantedROUNDStop"]
      undoBy: [mysql, -pPlantedROUNDUndo]
      for: 10s
    - name: verify
      target: all
      check: [client, --password, PlantedROUNDCheck]
---
apiVersion: probity/v1
kind: StatusPage
metadata: {name: public}
spec:
  title: Shop
  homeUrl: https://SITE/?token=PlantedROUNDHome
  services: [{name: Shop, probes: [noted]}]
---
apiVersion: probity/v1
kind: GameDayPolicy
metadata:
  name: two-people
  annotations: {source: "http://SITE/?token=PlantedROUNDApproval"}
spec: {approval: required}
---
apiVersion: openslo/v1
kind: Service
metadata: {name: shop}
spec: {description: "see http://SITE/?token=PlantedROUNDService"}
---
apiVersion: openslo/v1
kind: DataSource
metadata: {name: prometheus}
spec:
  type: Prometheus
  description: see http://SITE/?token=PlantedROUNDSource
  connectionDetails: {url: "http://SITE", headers: {X-Api-Key: PlantedROUNDSourceHeader}}
---
apiVersion: openslo/v1
kind: SLI
metadata: {name: requests}
spec:
  ratioMetric:
    bad: {metricSource: {type: Prometheus, spec: {query: 'errors_total{url="/?token=PlantedROUNDBad"}'}}}
    total: {metricSource: {type: Prometheus, spec: {query: 'calls_total{url="/?token=PlantedROUNDAll"}'}}}
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: requests}
spec:
  service: shop
  description: see http://SITE/?token=PlantedROUNDObjective
  indicatorRef: requests
  objectives: [{target: 0.999}]
  alertPolicies: [{alertPolicyRef: burn}]
---
apiVersion: openslo/v1
kind: AlertPolicy
metadata: {name: burn}
spec:
  description: see http://SITE/?token=PlantedROUNDAlert
  conditions: [{conditionRef: burn}]
  notificationTargets: [{targetRef: team}]
---
apiVersion: openslo/v1
kind: AlertCondition
metadata: {name: burn}
spec:
  description: see http://SITE/?token=PlantedROUNDCondition
  severity: page
  condition: {kind: burnrate, op: gte, threshold: 14, lookbackWindow: 1h}
---
apiVersion: openslo/v1
kind: AlertNotificationTarget
metadata: {name: team}
spec: {target: hook, description: "see http://SITE/?token=PlantedROUNDTeam"}
