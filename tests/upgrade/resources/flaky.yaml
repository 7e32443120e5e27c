# Half of the runs fail, so probers store each result at once.
apiVersion: probity/v1
kind: Probe
metadata: {name: flaky, namespace: other}
spec: {interval: 1s, timeout: 900ms, target: "http://TARGET/flaky"}
