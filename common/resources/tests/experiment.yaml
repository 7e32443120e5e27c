title: Shop survives without its cache
description: The shop reads from the database instead.
configuration:
  shop: http://127.0.0.1:8080
  cache: {type: env, key: CACHE, default: redis}
secrets:
  shop:
    token: {type: env, key: TOKEN}
steady-state-hypothesis:
  title: The shop answers
  probes:
    - type: probe
      name: health
      tolerance: [200, 204]
      provider:
        type: http
        url: ${shop}/health
        arguments: {deep: a b}
        timeout: 1.5
method:
  - type: action
    name: stop cache
    provider:
      type: process
      path: docker
      arguments: stop '${cache} 1'
    pauses: {before: 2, after: 30}
rollbacks:
  - type: action
    name: start cache
    provider:
      type: process
      path: docker
      arguments: [start, $cache 1]
