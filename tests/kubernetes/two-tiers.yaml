# `front` cannot respond without `api`, which it calls through a Service. `api` also calls the pods
# of `front` directly, so a cut between the pods alone matches packets. The client is independent of
# Probity: it logs the uptime and the result of about five requests a second.
{apiVersion: v1, kind: Namespace, metadata: {name: tiers}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api, namespace: tiers}
spec:
  replicas: 3
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: api
          image: localhost/busybox:test
          command:
            - sh
            - -c
            - |
              echo ok >/tmp/index.html
              while sleep 2; do timeout 2 wget -q -O /dev/null http://front-pods.tiers.svc:8080/; done &
              exec httpd -f -p 8080 -h /tmp
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 2}
          resources: {requests: {cpu: 100m}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: front, namespace: tiers}
spec:
  selector: {matchLabels: {app: front}}
  template:
    metadata: {labels: {app: front}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: front
          image: localhost/busybox:test
          command:
            - sh
            - -c
            - |
              mkdir /tmp/cgi-bin
              echo ok >/tmp/index.html
              cat >/tmp/cgi-bin/order <<'END'
              #!/bin/sh
              call() { timeout 1 wget -q -O /dev/null http://api.tiers.svc/; }
              call || call || printf 'Status: 502 Bad Gateway\r\n'
              printf 'Content-Type: text/plain\r\n\r\ndone\n'
              END
              chmod +x /tmp/cgi-bin/order
              exec httpd -f -p 8080 -h /tmp
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 200m}}
---
apiVersion: v1
kind: Service
metadata: {name: api, namespace: tiers}
spec: {selector: {app: api}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: front, namespace: tiers}
spec: {selector: {app: front}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: front-pods, namespace: tiers}
spec: {selector: {app: front}, clusterIP: None}
---
apiVersion: v1
kind: Pod
metadata: {name: client, namespace: tiers}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: client
      image: localhost/busybox:test
      command:
        - sh
        - -c
        - |
          for _ in $(seq 6000); do
            read -r began _ </proc/uptime
            {
              timeout 4 wget -q -O /dev/null http://front.tiers.svc/cgi-bin/order 2>/dev/null && result=good || result=bad
              read -r ended _ </proc/uptime
              echo "$began $ended $result"
            } &
            sleep 0.2
          done
      resources: {requests: {cpu: 200m}}
