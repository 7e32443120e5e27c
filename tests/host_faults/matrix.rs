//! Tests that every `automatic` fault is undone when one or more of its processes die (SIGKILL) or
//! hang (SIGSTOP). Afterwards the host must be as it was before the fault.
//! The tests compare nftables, packet queues, qdiscs, routes, mounts, cgroups, processes and
//! tracked connections.
//!
//! Three processes take part. The client asks for the fault: it is `probity fault run`, or a prober
//! in a game day. The injector accepts the request, and its worker injects the fault. Some test
//! cases signal these processes in every possible order. The other cases cover every point between
//! two steps of injecting or undoing the fault, and send a signal there.
//!
//! By default each case runs with one kind of fault, and the kinds take turns. With
//! `PROBITY_KILL_MATRIX=full`, each case runs with every kind.

use std::io::Write;
use std::panic::catch_unwind;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal::{self, SIGINT, SIGKILL, SIGSTOP};
use nix::sys::signal::kill;
use probity_proto::v1::UndoClass;
use probity_scenario::host::{KINDS, Kind};
use probity_test_support::skip;

use crate::authority::Authority;
use crate::harness::{Server, probity};
use crate::host::{connect, on_own_hosts, only_child, sh, wait_until};
use crate::injector::RunningInjector;
use crate::killed::{Victim, is_alive, workers};
use crate::single::inject_by_prober;

const HOSTS_AT_A_TIME: usize = 16;

/// The places in the code where the test can kill or pause the injector or its worker while a fault
/// starts. The list ends with the first renewal of the fault's lease.
const POINTS_OF_START: [&str; 8] = [
    "after-Record",
    "after-worker-start",
    "worker-started",
    "worker-applied",
    "after-Apply",
    "after-renewal",
    "worker-renews",
    "worker-renewed",
];
/// The places in the code where the test can kill or pause the injector or its worker while a fault
/// is being undone.
const POINTS_OF_END: [&str; 6] = [
    "worker-undoes",
    ONLY_ON_NETWORK,
    "worker-undone",
    "after-worker-end",
    "after-Undo",
    "after-Forget",
];
const ONLY_ON_NETWORK: &str = "worker-ended-lease";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Process {
    Client,
    Injector,
    Worker,
}

#[derive(Debug, Clone)]
enum Case {
    /// The processes get these signals, in this order, while the fault is active.
    Signals(Vec<(Process, Signal)>),
    /// A prober asks for the fault during a game day. While the fault is active, the listed
    /// processes get their signals one after another.
    InGameDay(Vec<(Process, Signal)>),
    /// A process gets this signal at a crash point.
    At(&'static str, Signal),
}

/// Extends the signal sequence `first` in every possible way, and appends the results to `orders`.
/// Within one sequence, a process gets at most one signal.
fn add_orders(first: &[(Process, Signal)], orders: &mut Vec<Vec<(Process, Signal)>>) {
    for process in [Process::Client, Process::Injector, Process::Worker] {
        if first.iter().any(|(earlier, _)| *earlier == process) {
            continue;
        }
        for signal in [SIGKILL, SIGSTOP] {
            let signals = [first, &[(process, signal)]].concat();
            add_orders(&signals, orders);
            orders.push(signals);
        }
    }
}

/// Everything on the host that a fault could change.
fn describe_host(victim: &Victim) -> String {
    let process = format!("/proc/{}", victim.process.id());
    sh(&format!(
        "nft list ruleset || true; tc qdisc; ip route show table all; ip rule
         cat /proc/net/netfilter/nfnetlink_queue || true
         cat {process}/cgroup; grep TracerPid {process}/status
         cat /proc/mounts"
    ))
}

/// Starts a client process that asks `injector` for a fault. For a game-day case, starts and
/// returns a prober and its coordinator. For any other case, returns a `probity fault run` process
/// and `None`.
fn start_client(
    kind: &Kind,
    case: &Case,
    victim: &Victim,
    injector: &RunningInjector,
) -> (Server, Option<Server>) {
    let mut parameters = Vec::new();
    for parameter in kind.parameters().iter().filter(|parameter| parameter.default.is_none()) {
        let value = match parameter.name {
            "to" => victim.server.to_string(),
            "process" => victim.process.id().to_string(),
            "path" => injector.directory.path().display().to_string(),
            "percent" => "1%".to_owned(),
            _ => parameter.example.to_owned(),
        };
        parameters.push((parameter.name, value));
    }
    if let Case::InGameDay(_) = case {
        let (coordinator, prober) = inject_by_prober(injector, (kind.name, &parameters), &[]);
        return (prober, Some(coordinator));
    }
    let mut command = probity(&["fault", "run", kind.name, "--for", "5m", "--injector"]);
    command.arg(injector.socket());
    command.args(parameters.iter().map(|(name, value)| format!("--{name}={value}")));
    (Server::spawn(command, &injector.directory.path().join("client")), None)
}

fn check((kind, case): (&Kind, Case)) {
    let name = format!("{}, {case:?}", kind.name);
    let (victim, authority) = (Victim::new(), Authority::new());
    let before = describe_host(&victim);
    let rules = format!("allow: [{}]\ntestAuthority: {}", kind.name, authority.path());
    let mut injector = match &case {
        Case::Signals(_) | Case::InGameDay(_) => RunningInjector::start(&rules),
        Case::At(point, signal) => {
            RunningInjector::with_crash(&rules, &format!("{point}:{signal}"))
        }
    };
    let (client, _coordinator) = start_client(kind, &case, &victim, &injector);
    let mut _open_connection = None;
    if !matches!(case, Case::At(point, _) if POINTS_OF_START.contains(&point)) {
        let is_injected =
            || matches!(case, Case::InGameDay(_)) || client.log().contains("injected");
        assert!(wait_until(is_injected), "{name}: {}", client.log());
        let connection = connect(victim.server, Duration::from_millis(200));
        _open_connection = connection.ok().inspect(|mut stream| drop(stream.write(b"GET ")));
    }
    match &case {
        Case::Signals(signals) | Case::InGameDay(signals) => {
            let worker = only_child(injector.server.id());
            for (process, signal) in signals {
                match process {
                    Process::Client => client.signal(*signal),
                    Process::Injector => injector.server.signal(*signal),
                    // The worker can have died of an earlier signal.
                    Process::Worker => kill(worker, *signal).unwrap_or_default(),
                }
            }
        }
        Case::At(point, _) => {
            if POINTS_OF_END.contains(point) {
                client.signal(SIGINT);
            }
            let is_reached = || injector.server.log().contains("reached the crash point");
            assert!(wait_until(is_reached), "{name}: {}", injector.server.log());
        }
    }

    let begin = Instant::now();
    let started = workers();
    let have_ended = || !started.iter().any(|worker| is_alive(*worker));
    assert!(wait_until(have_ended), "{name}: the worker still runs");
    println!("{name}: ended after {:.1} s", begin.elapsed().as_secs_f64());
    wait_until(|| describe_host(&victim) == before);
    assert_eq!(describe_host(&victim), before, "{name}");
    assert!(wait_until(|| victim.is_well()), "{name}: the victim is still disturbed");

    injector.restart();
    let records = injector.directory.path().join("records");
    assert_eq!(probity_host_faults::Record::all(&records).expect("the records"), [], "{name}");
    assert_eq!(sh("conntrack -L | grep 'mark=[1-9]' || true"), "", "{name}: redirects are left");
}

#[allow(clippy::disallowed_methods, reason = "a test is not a server")]
fn check_all(cases: impl Iterator<Item = Case>) {
    let is_full = std::env::var("PROBITY_KILL_MATRIX").is_ok_and(|value| value == "full");
    let mut pairs = Vec::new();
    for (turn, case) in cases.enumerate() {
        let fits = |kind: &&Kind| {
            let is_network = kind.scope == probity_scenario::host::Scope::Network;
            kind.undo == UndoClass::Automatic
                && (is_network || !matches!(case, Case::At(ONLY_ON_NETWORK, _)))
        };
        let kinds: Vec<&Kind> = KINDS.iter().filter(fits).collect();
        let chosen = kinds.iter().cycle().skip(turn).take(if is_full { kinds.len() } else { 1 });
        pairs.extend(chosen.map(|kind| (*kind, case.clone())));
    }
    // Continue after a failure, because the full matrix takes a quarter of an hour to run again.
    let fails = |chunk: &&[_]| catch_unwind(|| on_own_hosts(chunk.to_vec(), check)).is_err();
    let failed = pairs.chunks(HOSTS_AT_A_TIME).filter(fails).count();
    assert_eq!(failed, 0, "groups of {HOSTS_AT_A_TIME} cases with a failure");
}

#[test]
fn host_is_restored_after_signals_in_every_order() {
    let mut orders = Vec::new();
    add_orders(&[], &mut orders);
    check_all(orders.into_iter().map(Case::Signals));
}

#[test]
fn host_is_restored_after_signals_in_every_order_during_a_game_day() {
    let mut orders = Vec::new();
    add_orders(&[], &mut orders);
    check_all(orders.into_iter().map(Case::InGameDay));
}

#[test]
fn host_is_restored_after_a_signal_between_any_two_steps() {
    if !cfg!(debug_assertions) {
        return skip("only debug builds have crash points");
    }
    let points = POINTS_OF_START.into_iter().chain(POINTS_OF_END);
    let cases = points.flat_map(|point| [SIGKILL, SIGSTOP].map(|signal| Case::At(point, signal)));
    check_all(cases);
}
