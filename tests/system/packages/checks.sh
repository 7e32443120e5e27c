# shellcheck shell=bash
# The assertions of the package tests. The first failure ends the script.
export NO_COLOR=1 LC_ALL=C.UTF-8

fail() {
    echo "FAILED: $1" >&2
    exit 1
}

# expect PATTERN COMMAND...: the command succeeds, and a line of its output matches.
expect() {
    local output
    output=$("${@:2}" 2>&1) || fail "${*:2}: $output"
    grep -qE -- "$1" <<<"$output" || fail "${*:2} does not print '$1': $output"
    echo "ok: ${*:2}"
}

# refused PATTERN COMMAND...: the command fails, and a line of its output matches.
refused() {
    local output
    if output=$("${@:2}" 2>&1); then fail "${*:2} succeeds: $output"; fi
    grep -qE -- "$1" <<<"$output" || fail "${*:2} does not print '$1': $output"
    echo "ok, refused: ${*:2}"
}

# await PATTERN COMMAND...: like expect, but tries for three minutes.
await() {
    local output deadline=$((SECONDS + 180))
    until output=$("${@:2}" 2>&1) && grep -qE -- "$1" <<<"$output"; do
        [ "$SECONDS" -lt "$deadline" ] || fail "${*:2} never prints '$1': $output"
        sleep 2
    done
    echo "ok: ${*:2}"
}

# runs PROBE FILTER: applies a filter of jq to the probe's counts of runs.
runs() { probity get probe "$1" -o json | jq ".status.runs | $2"; }
