# shellcheck shell=bash disable=SC2034
# The tiers of tests/run, and their steps. The step a-b is the function step_a_b.

# How a step uses the processors decides what may run beside it; tests/README.md has the rules.
# No clock can fail these steps, so they can run on spare time. The longest are first.
basic_pure=(evaluator resources)
full_pure=(put-back-bugs core seeds replica "${basic_pure[@]}")
# These keep the processors busy too, but also have time-outs.
full_busy=(weather oracle parsers)
# Rust tests in real time. Each step runs several of them at once.
basic_real_time=(units main-job stored-data)
full_real_time=(all-units stored-data prober host-faults processes)
# Scripts in real time, with and without a browser.
full_browser=(first-hour pages daily-work whole-setup logins behind-nginx runner)
full_waiting=(operator burn-alerts traces alert-sources alertmanager blackbox toxiproxy
    odd-servers receivers manual)
full_cheap=(style repository custom-resources examples)
system_waiting=(real-weather quiet-hour soak)
system_alone=(deny more-lints growth more-seeds new-seeds fuzz upgrade bad-days game-day-kills differences vm
    drills explore tutorial packages crates cross kubernetes live-burn-alerts journeys second-look
    dashboard playwright failover own-traffic gateways zones network imported-slos gatus years)
declare -A steps_of=(
    [basic]="style build repository ${basic_real_time[*]} ${basic_pure[*]}"
    [full]="install full-build ${full_cheap[*]} ${full_real_time[*]} ${full_browser[*]}
        ${full_waiting[*]} ${full_pure[*]} ${full_busy[*]}"
    [system]="install program ${system_alone[*]} ${system_waiting[*]}"
)

# Every step of the profile `test` builds one of these two sets. Any other, such as
# `-p probity-core`, changes the features of dependencies, and so compiles them again.
not_basic=(probity-bench probity-kubernetes probity-fuzz probity-oracle probity-sim
    probity-sim-seeds)
basic_crates=(--workspace "${not_basic[@]/#/--exclude=}")
all_crates=(--workspace --features full)
# All other crates of the first set have the same features in both. .ci/run checks this.
crates_with_features=(probity probity-coordinator probity-core probity-prober probity-session)

# Builds are incremental, except in CI.
build_settings=()
[ -z "${CI-}${PROBITY_BUILD_ONCE-}" ] || build_settings=(--config tests/support/build-once.toml)

built_program=$(realpath -m "${CARGO_TARGET_DIR:-target}/debug/probity")
test_arguments=()

cargo_test() {
    local test=(cargo test "${build_settings[@]}")
    if [ "$PROBITY_TIER" = basic ]; then
        "${test[@]}" --config tests/support/unoptimised.toml "${basic_crates[@]}" "$@"
    else
        "${test[@]}" "${all_crates[@]}" "$@"
    fi
}

# require_tests COMMAND... -- FILTER...: runs Rust tests. Fails if the filters match none.
require_tests() {
    local log
    log=$(mktemp -p "${PROBITY_STEPS:?}")
    "$@" "${test_arguments[@]}" | tee "$log"
    if ! grep -qE '^running [1-9]|: test$' "$log"; then
        echo "no test matches: $* ${test_arguments[*]}" >&2
        return 1
    fi
}

# rust CARGO_ARGUMENT... -- FILTER...
rust() { require_tests cargo_test --no-fail-fast "$@"; }

# Builds the program with all features, unless PROBITY names one.
need_program() {
    [ -n "${PROBITY-}" ] || step_program
    export PROBITY=${PROBITY:-$built_program}
}

# with "PROGRAM..." COMMAND...: runs a script with $PROBITY, or reports that a program is missing.
with() {
    local program
    for program in $1; do
        if ! command -v "$program" >/dev/null; then
            tests/support/skip "${*:2}" "$program is not installed"
            return
        fi
    done
    need_program
    "${@:2}"
}

# Each commit tries other seeds, and a failure can be repeated. Without Git, each day does.
seed_of_commit() {
    local hash
    hash=$(git rev-parse HEAD 2>/dev/null || date +%Y%m%d)
    echo $((16#${hash:0:8}))
}

# These two crates have no dependencies, so selecting one alone compiles no other crate again.
step_evaluator() { require_tests cargo test --package probity-evaluator --test evaluator --; }
step_style() { require_tests cargo test --package probity-style --test style --; }
step_build() {
    cargo_test --no-run --lib --test resources --test upgrade --test processes --test repository
}
step_repository() {
    # One of these tests plays a skip, which a test of the basic tier would refuse.
    export -n PROBITY_TIER
    rust --test repository -- --skip custom_resources::
}
step_units() {
    local skips
    mapfile -t skips < <(sed '/^#/d; s/^/--skip=/' tests/support/needs-host)
    rust --lib -- "${skips[@]}"
}
step_core() { rust --test core -- --skip zones::growth::; }
step_growth() { rust --test core -- zones::growth::; }
step_replica() { rust --test replica --; }
step_resources() { rust --test resources --; }
step_seeds() { rust --test seeds -- --skip put_back_bugs::; }
step_weather() {
    need_program
    rust --test weather --
}
step_oracle() {
    need_program
    rust --test oracle --
}
step_stored_data() { rust --test upgrade --; }
# A test whose name begins with `build_without_` exists only while a feature is off.
main_job=(cluster::failover:: probes::kinds:: alerts::probe_alerts:: demo::demo_runs_a_game_day
    cluster::tracing:: ::build_without_)
step_main_job() { rust --test processes -- "${main_job[@]}"; }

step_install() { tests/support/install; }
step_full_build() { cargo_test --no-run --quiet; }
step_all_units() {
    local runner=()
    if has_ended units; then
        export PROBITY_UNTESTED="${crates_with_features[*]} ${not_basic[*]}"
        runner=(--config "target.'cfg(unix)'.runner = ['$PWD/tests/support/other-units']")
    fi
    rust "${runner[@]}" --lib --
    cargo_test --quiet --bins
    cargo_test --quiet --doc
}
step_processes() {
    local skips=()
    ! has_ended main-job || skips=("${main_job[@]/#/--skip=}")
    rust --test processes -- "${skips[@]}"
}
step_host_faults() { rust --test host_faults --; }
step_prober() { rust --test prober --test hostile --; }
step_parsers() { PROBITY_FUZZ_INPUTS=${PROBITY_FUZZ_INPUTS:-500} rust --test fuzz --; }
step_custom_resources() { rust --test repository -- custom_resources::; }
step_put_back_bugs() { rust --test seeds -- put_back_bugs::; }
step_examples() {
    need_program
    local files=(scenarios/*.yaml scenarios/journeys/probes.yaml)
    "$PROBITY" validate "${files[@]/#/--file=}"
    with promtool promtool check rules deploy/dashboards/alerts.yaml
}
step_manual() { with "python3 ip curl" tests/manual/run; }
step_pages() { with chromedriver tests/pages/run; }
step_daily_work() { with chromedriver tests/pages/daily_work; }
step_first_hour() { with chromedriver tests/pages/first_hour; }
step_whole_setup() { with "chromedriver curl" tests/pages/whole_setup; }
step_logins() { with chromedriver tests/pages/secure; }
step_behind_nginx() { with "chromedriver nginx" tests/pages/behind_nginx; }
step_traces() {
    export PYTHONPATH=$PWD/target/python
    if python3 -c 'import opentelemetry.proto, grpc' 2>/dev/null; then
        need_program
        tests/otlp/run grpc
        tests/otlp/run http
        tests/otlp/exports.py
    else
        tests/support/skip tests/otlp/run "PyPI's opentelemetry-proto and grpcio are not installed"
    fi
}
step_alertmanager() { with "prometheus-alertmanager curl" tests/alertmanager/run; }
step_alert_sources() { with "prometheus-alertmanager amtool curl python3" tests/alertmanager/sources; }
step_receivers() { with "prometheus-alertmanager postfix squid python3" tests/receivers/run; }
step_burn_alerts() {
    with "prometheus python3" tests/burn_alerts/run --seeds 7
    with "prometheus python3" tests/burn_alerts/ratios.py
}
step_imported_slos() { with "prometheus python3" tests/burn_alerts/imports.py; }
step_gatus() {
    if command -v gatus >/dev/null; then
        with "python3 ip openssl" tests/system/gatus/run
    else
        # Neither Debian nor conda-forge has Gatus, so this is not a failure in CI either.
        CI='' tests/support/skip tests/system/gatus/run "gatus is not installed"
    fi
}
step_dashboard() { with "prometheus python3 openssl" tests/system/dashboard/run; }
step_live_burn_alerts() {
    with "prometheus python3" tests/burn_alerts/run --seeds 200
    with "prometheus python3" tests/burn_alerts/ratios.py 200
    with "prometheus python3" tests/burn_alerts/run --seeds 35 --live
}
step_blackbox() {
    with python3 tests/blackbox/run
    with python3 tests/blackbox/failures/run
}
step_runner() {
    with "npm chromium pg_ctlcluster /usr/sbin/sshd /usr/lib/nagios/plugins/check_pgsql" \
        tests/runner/run test_probes test_cells.Isolated.test_isolation
}
step_second_look() { with "python3 nginx knotd dnsmasq nft openssl" tests/system/second_look/run; }
step_toxiproxy() { with python3 tests/toxiproxy/run; }
step_operator() { with "micromamba jq lua5.1 openssl python3" tests/kubernetes/without-nodes; }
step_odd_servers() { with python3 tests/odd_servers/run; }

# Cargo builds the program for any test of its package, and this test is the smallest.
step_program() { cargo_test --no-run --quiet --test upgrade; }
# Hundreds of seeds repay an optimised build of the simulator. Its judges use no debug assertions.
many_seeds() {
    require_tests cargo test --release --config profile.release.overflow-checks=true \
        -p probity-sim-seeds --no-fail-fast -- --skip put_back_bugs::
}
step_more_seeds() { PROBITY_SEEDS=${PROBITY_SEEDS:-full} many_seeds; }
step_new_seeds() {
    export PROBITY_FIRST_SEED=${PROBITY_FIRST_SEED:-$(seed_of_commit)}
    echo "PROBITY_FIRST_SEED=$PROBITY_FIRST_SEED"
    export PROBITY_SEEDS=${PROBITY_SEEDS:-1000}
    many_seeds
    step_oracle
}
step_fuzz() {
    export PROBITY_FUZZ_SEED=${PROBITY_FUZZ_SEED:-$(seed_of_commit)}
    echo "PROBITY_FUZZ_SEED=$PROBITY_FUZZ_SEED"
    PROBITY_FUZZ_INPUTS=${PROBITY_FUZZ_INPUTS:-20000} rust --test fuzz -- bounded::
}
step_more_lints() {
    # .ci/run lints with all features. This checks the other side of each, which no other test has.
    cargo clippy "${build_settings[@]}" --profile test --quiet "${basic_crates[@]}" \
        --lib --bins --test processes -- -D warnings
    RUSTDOCFLAGS="-D warnings" \
        cargo doc "${build_settings[@]}" --profile test "${all_crates[@]}" --no-deps --quiet
}
step_deny() {
    export PATH=$PATH:$PWD/target/cargo-deny/bin
    if ! command -v cargo-deny >/dev/null; then
        tests/support/skip "cargo deny" "cargo-deny is not installed"
        return
    fi
    cargo-deny --all-features check bans licenses sources
    if [ "${CARGO_NET_OFFLINE-}" != true ] && timeout 120 cargo-deny fetch db; then
        cargo-deny --all-features check advisories
    else
        # Many build hosts reach only a package cache, so this is not a failure in CI either.
        CI='' tests/support/skip "cargo deny check advisories" "the advisories cannot be fetched"
    fi
}
step_upgrade() { PROBITY_NEW=${PROBITY:-$built_program} with "python3 git" tests/upgrade/run; }
step_bad_days() { with "prometheus-alertmanager python3" tests/system/own_failures/run; }
step_quiet_hour() {
    with "prometheus-alertmanager python3 git" tests/system/own_failures/run --only quiet_hour
}
step_real_weather() {
    with "prometheus prometheus-alertmanager prometheus-blackbox-exporter python3" \
        tests/system/alert_noise/run
}
step_soak() { with python3 tests/system/soak/run; }
step_game_day_kills() { with python3 tests/system/game_day_kills.py "${PROBITY:-$built_program}"; }
step_drills() { with "prometheus-alertmanager openssl python3" tests/system/drills/run; }
step_explore() { with "python3 nginx dnsmasq redis-server" tests/system/explore/run; }
step_failover() { with "python3 ip redis-server redis-cli" tests/system/failover/run; }
step_gateways() {
    with "python3 ip nginx pgbouncer redis-server openssl curl" tests/system/gateways/run
}
step_zones() { with "python3 ip nft nginx squid dnsmasq openssl curl" tests/system/zones/run; }
step_network() { with "python3 ip nft mtr ping curl setpriv" tests/system/network/run; }
step_years() { with "python3 ip openssl age-keygen" tests/system/renewal_and_restore/run; }
step_own_traffic() { with "python3 ip dnsmasq dig" tests/system/failover/own-traffic; }
step_journeys() { with "npm chromium" tests/runner/run test_cells test_projects test_example; }
step_playwright() { with "npm chromium openssl" tests/runner/run test_comparison; }
step_tutorial() { with "python3 ip" tests/system/tutorial; }
step_differences() { with python3 tests/differences/run; }
step_vm() {
    if [ "$(uname -m)" = x86_64 ] && apt-cache show linux-image-cloud-amd64 >/dev/null 2>&1; then
        with "qemu-system-x86_64 busybox cpio depmod systemctl mkfs.ext4 tc" \
            tests/vm/run "${PROBITY:-$built_program}"
    else
        tests/support/skip tests/vm/run "Debian's kernel for x86_64 is not available"
    fi
}
step_packages() {
    with "mmdebstrap jq man containerd micromamba rpm qemu-system-x86_64" tests/system/packages/run
}
step_crates() { tests/system/packages/crates --features full; }
step_cross() {
    if ! command -v micromamba >/dev/null; then
        tests/support/skip tests/system/cross "micromamba is not installed"
    elif micromamba create --dry-run --quiet --yes --prefix "$PWD/target/cross/std" \
        --channel conda-forge rust=1.100 &>/dev/null; then
        tests/system/cross
    else
        # A package cache may lack this compiler, so this is not a failure in CI either.
        CI='' tests/support/skip tests/system/cross "conda-forge does not offer Rust 1.100 here"
    fi
}
step_kubernetes() { with "" tests/kubernetes/run && with "" tests/kubernetes/run three_nodes; }
