# A web server behind an annotated Service, a plain one and two headless ones.
apiVersion: apps/v1
kind: Deployment
metadata: {name: site}
spec:
  selector: {matchLabels: {app: site}}
  template:
    metadata: {labels: {app: site}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: site
          image: localhost/busybox:test
          command: [sh, -c, "echo ok >/www/index.html && exec httpd -f -p 8080 -h /www"]
          ports: [{name: pages, containerPort: 8080}]
          volumeMounts: [{name: www, mountPath: /www}]
      volumes: [{name: www, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata:
  name: site
  annotations: {probity.dev/probe: http, probity.dev/port: "80", probity.dev/path: index.html}
spec:
  selector: {app: site}
  ports:
    - {name: http, port: 80, targetPort: pages}
    - {name: admin, port: 81, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata: {name: plain}
spec:
  selector: {app: site}
  ports:
    - {name: admin, port: 81, targetPort: 8080}
    - {name: dns, port: 53, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata: {name: numbered}
spec: {clusterIP: None, selector: {app: site}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: named}
spec: {clusterIP: None, selector: {app: site}, ports: [{port: 80, targetPort: pages}]}
