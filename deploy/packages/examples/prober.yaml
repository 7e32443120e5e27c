# For probity-prober.service: copy this file to /etc/probity, and change the names.
# `probity explain prober` describes all keys.
name: edge-1
coordinators: ["c1.example.com:7601", "c2.example.com:7601", "c3.example.com:7601"]
# A zone is a place, not a host. Give all hosts of a place the same one: a bad host is then outvoted.
labels: {zone: main}
dataDir: /var/lib/probity/prober
tls: {dir: /etc/probity/tls/prober}
secretsDir: /etc/probity/secrets
