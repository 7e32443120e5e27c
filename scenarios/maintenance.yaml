# Planned work on the service of web-service.yaml: the servers are patched every Sunday night.
# `probity validate -f scenarios/maintenance.yaml` shows the next window.
apiVersion: probity/v1
kind: Maintenance
metadata: {name: weekly-patching, namespace: web-service}
spec:
  selector: {matchLabels: {team: web}}
  schedule: {cron: 0 2 * * SUN, timeZone: Europe/Berlin, duration: 1h}
  notifications: suppress      # sent at the end if the alert still fires
  budget: exclude              # users were notified
  reason: The servers install updates and restart
