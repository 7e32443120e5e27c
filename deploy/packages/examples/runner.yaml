# For probity-runner.service: copy this file to /etc/probity, and list what probes may run.
# `probity explain runner` describes all keys.
commands:
  - name: ssh
    run: [/usr/lib/nagios/plugins/check_ssh, -H, $(host)]
    format: nagios

# These need `probity runner install`.
#journeys:
#  - {name: shop, dir: /srv/journeys/shop, secrets: [PASSWORD]}
