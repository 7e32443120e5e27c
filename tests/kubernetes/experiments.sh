# shellcheck shell=bash
# The game days that teams run first, each compared with an independent client.

uptime_s() { cut -d ' ' -f 1 /proc/uptime; }

# Writes the client's requests since BEGAN, as a list of {began, ended, good}.
read_client() {
    kubectl -n tiers logs client | jq -Rn --argjson since "$began" '[inputs | split(" ") |
        {began: (.[0] | tonumber), ended: (.[1] | tonumber), good: (.[2] == "good")} |
        select(.began > $since)]' >"$WORK/client.json"
    say "the client had $(jq -r '"\(map(select(.good | not)) | length) errors in \(length)"' "$WORK/client.json") requests"
}

client_saw() { jq -e "$1" "$WORK/client.json" >/dev/null || fail "the client did not see: $1"; }
report_has() { jq -e ".status | $1" "$WORK/day.json" >/dev/null || fail "the report lacks: $1"; }

# play NAME RESULT KEYS: runs a scenario with these keys in its spec, and keeps its report.
play() {
    local pods='pods: {namespace: tiers, matchLabels' began name
    probity apply -n tiers -f - <<END
apiVersion: probity/v1
kind: Scenario
metadata: {name: $1}
spec: {
  targets: {
    front: {$pods: {app: front}}},
    api: {$pods: {app: api}}},
    one-api: {$pods: {app: api}}, max: 1, random: true}},
  steadyState: [{probe: front, verdict: up}], $3}
END
    await "front is up" shows '.status.verdict == "up"' get probe front -n tiers
    await "all pods are announced" shows '[.steps[0].targets[]] != []' gameday plan "$1" -n tiers
    began=$(uptime_s)
    probity gameday run "$1" -n tiers --yes </dev/null | tee "$WORK/day.txt" || true
    name=$(probity get gamedays -n tiers -o json </dev/null | jq -r '.items | max_by(.status.startedAt).metadata.name')
    probity gameday report "$name" -n tiers -o json </dev/null >"$WORK/day.json" || true
    read_client
    report_has ".result == \"$2\""
}

step_experiments() {
    enable_injector
    kubectl apply -f tests/kubernetes/two-tiers.yaml
    kubectl -n tiers rollout status deployment/api deployment/front --timeout 3m
    kubectl -n tiers wait pod/client --for condition=Ready --timeout 3m
    example pod-access.yaml | kubectl -n tiers apply -f -
    probity apply -n tiers -f - <<'END'
apiVersion: probity/v1
kind: Probe
metadata: {name: front}
spec: {target: "http://front.tiers.svc/cgi-bin/order", interval: 30s, timeout: 10s}
END
    cut_through_service
    kill_random_pods
    guard_total_outage
    probity delete scenario cut bypass kill hang -n tiers </dev/null
    probity delete probe front -n tiers </dev/null
    kubectl delete namespace tiers --wait=false
}

# shellcheck disable=SC2016
cut_through_service() {
    local cut='name: cut, fault: network.partition, target: front, for: 20s' address
    play cut failed "steps: [{$cut, with: {to: '\$(targets.api):8080'}}], expect: [{probe: front, verdict: up}]"
    address=$(kubectl -n tiers get service api -o 'jsonpath={.spec.clusterIP}')
    report_has ".faults[0].params.to | endswith(\",$address:80\")"
    client_saw 'map(select(.good | not)) | length > 20'

    play bypass inconclusive "steps: [{$cut, with: {to: '\$(targets.one-api)'}}],
        expect: [{probe: front, verdict: up}]"
    report_has '.reason | contains("Service tiers/api")'
}

kill_random_pods() {
    local killed left
    play kill passed 'steps: [{name: kill, fault: pod.delete, target: one-api, undo: permanent, repeat: 6, every: 10s}],
        abortIf: [{probe: front, downFor: 5s}], expect: [{target: api, readyWithin: 1m}]'
    killed=$(jq -c '[.status.faults[].params.pod | capture("/(?<name>[^,]*)").name] | unique' "$WORK/day.json")
    left=$(kubectl -n tiers get pods --selector app=api -o json | jq -c '[.items[].metadata.name]')
    jq -en "$killed | length == 6 and . - $left == . and ($left | length) == 3" >/dev/null ||
        fail "killed $killed, and $left are left"
    say "killed $killed at $(jq -c '[.status.timeline[] | select(.what == "injected").offsetSeconds]' "$WORK/day.json") s"
}

# The requests hang for longer than downFor, and the probe's next scheduled run may be 30 s away.
guard_total_outage() {
    local delay outage
    play hang aborted 'steps: [{name: hang, fault: process.pause, target: front, for: 2m}],
        abortIf: [{probe: front, downFor: 5s}], expect: [{probe: front, verdict: up}]'
    report_has '.reason | startswith("abortIf: no good run of front was reported for 5 s")'
    delay=$(jq '.status.timeline | map({(.what): .offsetSeconds}) | add | .aborted - .injected' "$WORK/day.json")
    outage=$(jq '[.[] | select(.good).ended] | sort | [.[:-1], .[1:]] | transpose | map(.[1] - .[0]) | max' "$WORK/client.json")
    say "the undo began $delay s after the injection, and the client had no response for $outage s"
    # A verdict would take two runs and a timeout, which are 40 s or more.
    jq -en "$outage > 4 and $outage < 20" >/dev/null || fail "the guard did not end the outage"
}
