commands:
  - name: postgres
    run: [/usr/lib/nagios/plugins/check_pgsql, -H, $(host), -P, $(port), -l, monitor]
    parameters:
      port: {pattern: "[0-9]+", default: 5432}
    secrets: [PGPASSWORD]
    format: nagios
journeys:
  - name: shop
    dir: /srv/journeys/shop
    secrets: [PASSWORD]
