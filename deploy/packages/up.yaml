# The settings of probity.service. After a change: systemctl restart probity
# /usr/share/doc/probity/docs/start/server.md explains logins, TLS and backups.
# Probes, receivers and routes go into /etc/probity/resources.

# One file for each secret. The group probity must be able to read it.
secretsDir: /etc/probity/secrets

# Serves other hosts too. People must then log in, and commands need a certificate.
#listen: {http: "0.0.0.0:7600"}
#externalUrl: https://probity.example.com:7600

# With `encryptTo: [age1...]`, backups are encrypted, and also contain keys, secrets and files.
#backups: {dir: /var/backups/probity, every: 24h, keep: 7}

# Calls a URL while alerts can be delivered, so that another service notices if this host fails.
#heartbeat: {url: {secretRef: deadman-url}, every: 60s}
