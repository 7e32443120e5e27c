# shellcheck shell=bash
# What a team does that has only its namespace. The tests with and without nodes share this.

create_team() {
    kubectl create namespace team
    kubectl -n team create rolebinding anna --clusterrole admin --user anna
    await "anna may create game days" team auth can-i create gamedays.probity.dev
}

# example TITLE: the block of the guides whose first line is "# TITLE".
example() { sed -n "/^# $1\$/,/^\`\`\`\$/{/^\`/!p}" docs/how-to/kubernetes-*.md | sed 's/\bshop\b/team/g'; }

# says PATTERN ARGUMENT...: whether the output of the team's kubectl has the pattern.
says() {
    local said
    said=$(team "${@:2}")
    echo "$said"
    [[ $said =~ $1 ]]
}

expect_event() {
    await "the Event $2 of $1" says "$2" get events --field-selector "involvedObject.name=$1"
}

team() { kubectl -n team --as anna "$@"; }

# object KIND NAME SPEC
object() {
    printf -- '---\napiVersion: probity.dev/v1\nkind: %s\nmetadata: {name: %s}\nspec: %s\n' "$@"
}

# has_condition OBJECT TYPE PATTERN: the pattern is for "STATUS REASON MESSAGE" of this generation.
has_condition() {
    local at=".status.conditions[?(@.type==\"$2\")]" generation observed rest
    read -r generation observed rest <<<"$(team get "$1" -o \
        "jsonpath={.metadata.generation} {.status.observedGeneration} {$at.status} {$at.reason} {$at.message}")"
    echo "$1: $rest"
    [[ $generation == "$observed" && $rest =~ $3 ]]
}

expect_condition() { await "$1 to have $2 $3" has_condition "$@"; }

# is_stored KIND NAME PATTERN
is_stored() { [[ $(probity -n team get "$1" "$2" -o json 2>&1 </dev/null) =~ $3 ]]; }

is_not_stored() { is_stored "$1" "$2" "^error: no .*\"$2\""; }

# has_targets PROBE TARGET...
has_targets() {
    shows "[.status.checks[].target] | sort | join(\" \") == \"${*:2}\"" -n team get probe "$1"
}

test_isolation() {
    say "operator: a resource stays inside its namespace"
    local pods='targets: {t: {pods: {matchLabels: {app: web}}}}' step='name: s, target: t, for: 5s'
    local load='fault: cpu.load, with: {percent: 1%' cases kind name spec expected
    cases="\
Probe|depends|{target: 'site.team.svc:80', tcp: {}, dependsOn: shop/web}|Forbidden spec.dependsOn
Probe|other|{targets: {kubernetes: {role: service, namespaces: [team, shop]}}, tcp: {}}|Forbidden .*namespaces
Probe|all|{targets: {kubernetes: {role: service, namespaces: [], selector: app=none}}, tcp: {}}|Forbidden .*namespaces
Probe|files|{targets: {fileSD: {files: ['*.json']}}, tcp: {}}|Forbidden .*fileSD
StatusPage|other|{title: T, services: [{name: W, probes: [web]}]}|Refused .*no Probe
Scenario|hosts|{targets: {t: {max: 1}}, steps: [{$step, $load}}]}|Forbidden .*selects hosts
Scenario|other|{targets: {t: {pods: {namespace: shop, matchLabels: {app: web}}}}, steps: [{$step, $load}}]}|Forbidden .*pods.namespace
Scenario|pod|{$pods, steps: [{$step, $load, pod: shop/web}}]}|Invalid .*already chooses pods
Scenario|command|{$pods, steps: [{$step, run: [/bin/true], undo: permanent}]}|Invalid .*cannot disturb pods
GameDayPolicy|lax|{approval: none}|Refused .*needs admin"
    {
        while IFS='|' read -r kind name spec _; do object "$kind" "$name" "$spec"; done <<<"$cases"
        object Scenario own "{$pods, steps: [{$step, $load}}]}"
    } | team apply -f -
    while IFS='|' read -r -u 3 kind name _ expected; do
        expect_condition "$kind/$name" Ready "False $expected"
        is_not_stored "$kind" "$name" || fail "$kind $name is stored"
    done 3<<<"$cases"
    await "pods of the own namespace" shows '.spec.targets.t.pods.namespace == "team"' -n team get scenario own
    for name in "get secrets" "list pods" "update probes.probity.dev"; do
        # shellcheck disable=SC2086
        [[ $(kubectl -n team auth can-i $name --as system:serviceaccount:probity:probity-operator) == no ]] ||
            fail "the operator may $name"
    done
}
