# What probes may run on this host. Relative paths count from this file.
journeys:
  - {name: shop, dir: shop, secrets: [PASSWORD]}
