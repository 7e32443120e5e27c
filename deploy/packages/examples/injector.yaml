# For probity-injector.service: copy this file to /etc/probity. Only root may change it.
# `probity explain injector` describes all keys.
allow: [network.*, dns.*, process.pause]
# The prober runs as this user.
users: [probity]
maxDuration: 10m
