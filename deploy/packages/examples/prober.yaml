# For probity-prober.service: copy this file to /etc/probity, and change the names.
# `probity explain prober` describes all keys.
name: edge-1
coordinators: ["c1.example.com:7601", "c2.example.com:7601", "c3.example.com:7601"]
# Give all hosts in one location the same zone, so that they can outvote a faulty host.
labels: {zone: main}
dataDir: /var/lib/probity/prober
tls: {dir: /etc/probity/tls/prober}
secretsDir: /etc/probity/secrets
