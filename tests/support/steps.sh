# shellcheck shell=bash
# Runs the steps of tests/run and .ci/run, and ends with their times and with what was skipped.
# A failed step does not end the run, so that one run shows all failures.

# If one script calls another, they share their records, and the outer script prints them.
if [ -z "${PROBITY_STEPS-}" ]; then
    PROBITY_STEPS=$(mktemp -d)
    export PROBITY_STEPS PROBITY_SKIPPED=$PROBITY_STEPS/skipped
    : >"$PROBITY_STEPS/steps"
    trap finish EXIT
fi
lanes=()
lane_logs=()

# step NAME COMMAND...: runs the command, and records its time and its result.
step() {
    local began=$SECONDS status result=ok log copy
    log=$(mktemp -p "$PROBITY_STEPS")
    printf '\n== %s\n' "$1"
    exec {copy}> >(tee "$log")
    # `COMMAND || ...` would switch off `set -e` inside a function.
    set +e
    (
        set -e
        "${@:2}"
    ) >&"$copy" 2>&1 {copy}>&-
    status=$?
    set -e
    exec {copy}>&-
    # A process that the step has left behind can keep its output open.
    timeout 2 tail --pid $! --sleep-interval 0.05 --follow /dev/null 2>/dev/null || true
    if [ "$status" != 0 ]; then
        result=FAILED
        printf '\n== The end of %s\n%s\n' "$1" "$(tail -n 40 "$log")" >>"$PROBITY_STEPS/failures"
    fi
    printf '%5d s  %-6s  %s\n' $((SECONDS - began)) "$result" "$1" | tee -a "$PROBITY_STEPS/steps"
}

# claim NAME: succeeds only for the first caller, so that no two lanes or tiers run the same step.
claim() { mkdir "$PROBITY_STEPS/claimed-$1" 2>/dev/null; }
is_claimed() { [ -d "$PROBITY_STEPS/claimed-$1" ]; }
has_ended() { cut -c 18- "$PROBITY_STEPS/steps" | grep -xF -- "$1" >/dev/null; }
# has_failed NAME: whether this step has failed. The empty name stands for any step.
has_failed() { grep -qF " s  FAILED  $1" "$PROBITY_STEPS/steps"; }

# start_lane COMMAND...: runs the command beside the next steps. join_lanes prints its output.
start_lane() {
    local log
    log=$(mktemp -p "$PROBITY_STEPS")
    (
        # Without this, a background job ignores Ctrl-C.
        trap - INT QUIT
        "$@"
    ) >"$log" 2>&1 &
    lanes+=($!)
    lane_logs+=("$log")
}

# From now on, the calling lane gets only the processor time that no other process wants.
# Fails on a host that cannot do this.
use_spare_time() { chrt --idle --pid 0 "$BASHPID" 2>/dev/null; }

# Keeps the calling lane on the last of its processors.
use_one_processor() {
    local lane=$BASHPID allowed
    allowed=$(taskset --cpu-list --pid "$lane") || return
    taskset --cpu-list --pid "${allowed##*[ ,-]}" "$lane" >/dev/null
}

# Waits for all lanes.
join_lanes() {
    local i status=0
    for i in "${!lanes[@]}"; do
        wait "${lanes[i]}" || status=$?
        cat "${lane_logs[i]}"
    done
    lanes=()
    lane_logs=()
    return "$status"
}

finish() {
    local status=$?
    # CI services often show only the end of a long log.
    [ ! -e "$PROBITY_STEPS/failures" ] || cat "$PROBITY_STEPS/failures"
    printf '\n== Summary (some steps run side by side)\n'
    cat "$PROBITY_STEPS/steps"
    printf '%5d s  in all\n\n' "$SECONDS"
    if [ -s "$PROBITY_SKIPPED" ]; then
        sort -u "$PROBITY_SKIPPED"
    else
        echo "No test reported a skip."
    fi
    if has_failed ""; then
        status=1
    fi
    rm -rf "$PROBITY_STEPS"
    exit "$status"
}
