# For probity-coordinator.service: copy this file to /etc/probity, and change the names.
# `probity explain coordinator` describes all keys.
cluster: shop
name: c1
dataDir: /var/lib/probity/coordinator
listen: {http: "0.0.0.0:7600", grpc: "0.0.0.0:7601"}
advertise: c1.example.com:7601
initialMembers: {c1: "c1.example.com:7601", c2: "c2.example.com:7601", c3: "c3.example.com:7601"}
tls: {dir: /etc/probity/tls/coordinator}
secretsDir: /etc/probity/secrets
