# shellcheck shell=bash
# What the steps of tests/kubernetes/run share.

say() { printf '%4d s  %s\n' "$SECONDS" "$*"; }
fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# await WHAT COMMAND...: repeats the command until it succeeds.
await() {
    local end=$((SECONDS + 180)) said
    until said=$("${@:2}" 2>&1); do
        ((SECONDS < end)) || fail "gave up waiting: $1: $(tail -c 3000 <<<"$said")"
        sleep 1
    done
    say "$1"
}

# expect_error TEXT COMMAND...: the command must fail, and say TEXT.
expect_error() {
    local said
    if said=$("${@:2}" 2>&1); then fail "${*:2} succeeded: $said"; fi
    [[ $said == *"$1"* ]] || fail "expected '$1' from ${*:2}, got: $said"
    say "refused: $1"
}

in_release() { kubectl --namespace probity "$@"; }

# Runs a command as an admin, in the coordinator with the number MEMBER.
probity() { in_release exec -i "probity-coordinator-${MEMBER:-0}" -- probity "$@"; }

# shows FILTER ARGUMENT...: whether jq's filter is true of the output of this probity command.
shows() {
    local answer
    # A degraded cluster also gives an exit code.
    answer=$(probity "${@:2}" -o json </dev/null) || true
    [ "$(jq "$1" <<<"$answer")" = true ] || { echo "$answer" && false; }
}

show_pods() {
    in_release get pods -o wide
    in_release get events --field-selector type=Warning --sort-by lastTimestamp | tail -n 15
    in_release logs --selector app.kubernetes.io/name=probity --all-containers --prefix --tail 8 --ignore-errors
}
