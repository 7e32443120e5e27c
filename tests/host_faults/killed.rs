//! Tests that a fault is undone when the processes that inject it die (SIGKILL) or hang (SIGSTOP).
//! The host should be back in its original state within the lease plus one second. The tests are
//! more lenient, and wait up to `PATIENCE`.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal::{self, SIGCONT, SIGKILL, SIGSTOP};
use nix::sys::signal::kill;
use nix::unistd::Pid;

use crate::harness::probity;
use crate::host::{
    RunningFault, connect, echo_server, on_own_host, on_own_hosts, packet_filter, wait_until,
};

const SHORT: Duration = Duration::from_millis(300);

/// The test cases. Each has a name and a list of signals, which are sent in order. A signal goes
/// either to the fault's owner or to the fault's worker.
const CASES: [(&str, &[(Process, Signal)]); 8] = [
    ("owner killed", &[(Process::Owner, SIGKILL)]),
    ("worker killed", &[(Process::Worker, SIGKILL)]),
    ("owner hangs", &[(Process::Owner, SIGSTOP)]),
    ("worker hangs", &[(Process::Worker, SIGSTOP)]),
    ("worker hangs, owner killed", &[(Process::Worker, SIGSTOP), (Process::Owner, SIGKILL)]),
    ("owner hangs, worker killed", &[(Process::Owner, SIGSTOP), (Process::Worker, SIGKILL)]),
    ("worker killed, owner killed", &[(Process::Worker, SIGKILL), (Process::Owner, SIGKILL)]),
    ("both hang", &[(Process::Owner, SIGSTOP), (Process::Worker, SIGSTOP)]),
];

#[derive(Clone, Copy, PartialEq)]
enum Process {
    Owner,
    Worker,
}

/// The network faults to test, as arguments of `probity fault run`. The test replaces `PEER` with
/// the address of its echo server.
const ON_NETWORK: [&str; 5] = [
    "network.latency --delay 2s --to PEER",
    "network.loss --percent 100 --to PEER",
    "network.partition --to PEER",
    "network.reject --to PEER",
    "network.bandwidth --rate 1B --to PEER",
];

/// The faults to test besides the `network.*` ones, as arguments of `probity fault run`. The test
/// replaces `PEER` with a server's address, `PROCESS` with a process id, and `DIR` with a
/// directory.
const OTHERS: [&str; 7] = [
    "http.abort --to PEER",
    "process.pause --process PROCESS",
    "cpu.throttle --process PROCESS --percent 20",
    "dns.timeout --name *",
    "cpu.load --percent 5",
    "memory.fill --size 1MiB",
    "disk.fill --size 1MiB --path DIR",
];

/// Two things for faults to disturb: an echo server for network faults, and a sleeping process for
/// process faults.
pub(crate) struct Victim {
    pub(crate) server: SocketAddr,
    pub(crate) process: Child,
}

impl Victim {
    pub(crate) fn new() -> Victim {
        let process = Command::new("sleep").arg("300").spawn().expect("sleep runs");
        Victim { server: echo_server("127.0.0.1:0"), process }
    }

    fn arguments(&self, fault: &str, records: &Path) -> String {
        let with_peer = fault.replace("PEER", &self.server.to_string());
        with_peer
            .replace("PROCESS", &self.process.id().to_string())
            .replace("DIR", &records.display().to_string())
    }

    /// Whether new connections work, and the process is not paused.
    pub(crate) fn is_well(&self) -> bool {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.id()));
        let is_paused = stat.expect("the process exists").contains(") t ");
        !is_paused && connect(self.server, SHORT).is_ok()
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub(crate) fn is_alive(process: Pid) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"));
    stat.is_ok_and(|stat| !stat.contains(") Z "))
}

fn check(records: &Path, fault: &str, case: &str, signals: &[(Process, Signal)]) {
    let victim = Victim::new();
    let running =
        RunningFault::start(records, &format!("{} --for 5m", victim.arguments(fault, records)));
    // Other kinds of faults disturb neither connections nor the process.
    if fault.starts_with("network") || fault.starts_with("process") {
        assert!(wait_until(|| !victim.is_well()), "{fault}: it has no effect");
    }
    let (owner, worker) = (running.owner(), running.worker());
    for (process, signal) in signals {
        kill(if *process == Process::Owner { owner } else { worker }, *signal).expect("it runs");
    }
    let begin = Instant::now();
    // When the worker ends, all its changes to the host must be gone too.
    let is_undone = || !is_alive(worker) && packet_filter().is_empty() && victim.is_well();
    assert!(wait_until(is_undone), "{fault}, {case}: {}", packet_filter());
    println!("{fault}, {case}: undone after {:.1} s", begin.elapsed().as_secs_f64());
    let _ = kill(owner, SIGCONT);
}

/// Tests each of `faults` with each signal sequence in `CASES`. All combinations run at the same
/// time, in separate network namespaces.
fn check_all_cases(faults: &[&'static str]) {
    let cases = faults.iter().flat_map(|fault| CASES.map(|case| (*fault, case)));
    on_own_hosts(cases, |(fault, (case, signals))| {
        let records = tempfile::tempdir().expect("a directory");
        check(records.path(), fault, case, signals);
    });
}

#[test]
fn faults_on_the_network_end_when_processes_die_or_hang() {
    ON_NETWORK.chunks(3).for_each(check_all_cases);
}

#[test]
fn other_faults_end_when_processes_die_or_hang() {
    OTHERS.chunks(4).for_each(check_all_cases);
}

#[test]
fn leftover_record_is_listed_and_removed() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let fault =
            RunningFault::start(records.path(), "network.partition --to 127.0.0.9 --for 1m");
        let list = || {
            let list = probity(&["fault", "list", "--records"]).arg(records.path()).output();
            String::from_utf8(list.expect("probity runs").stdout).expect("text")
        };
        assert!(list().contains("active"), "{}", list());
        fault.signal(SIGKILL);
        fault.finish();
        assert!(wait_until(|| list().contains("gone")), "{}", list());
        let undo = probity(&["fault", "undo", "--all", "--records"]).arg(records.path()).output();
        let undo = undo.expect("probity runs");
        assert!(undo.status.success(), "{}", String::from_utf8_lossy(&undo.stderr));
        assert_eq!(list(), "no faults on this host\n");
    });
}

/// Returns the ids of all `probity fault worker` processes in the calling thread's network
/// namespace.
pub(crate) fn workers() -> Vec<Pid> {
    let namespace = |process: &Path| std::fs::read_link(process.join("ns/net")).ok();
    let here = namespace(Path::new("/proc/thread-self"));
    let processes = std::fs::read_dir("/proc").expect("the processes").flatten();
    let is_worker = |process: &std::path::PathBuf| {
        let arguments = std::fs::read(process.join("cmdline")).unwrap_or_default();
        arguments.ends_with(b"fault\0worker\0") && namespace(process) == here
    };
    let found = processes.filter(|entry| is_worker(&entry.path()));
    found.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).map(Pid::from_raw).collect()
}

#[test]
fn nothing_is_left_whenever_the_command_is_killed() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let server = echo_server("127.0.0.1:0");
        let (mut with_worker, mut without) = (0, 0);
        for step in 0..40 {
            let run = format!("network.latency --delay 2s --to {server} --for 1m --records");
            let mut command = probity(&["fault", "run"]);
            command.args(run.split(' ')).arg(records.path()).stdout(std::process::Stdio::null());
            let mut child = command.spawn().expect("probity runs");
            std::thread::sleep(Duration::from_millis(step * 12));
            *(if workers().is_empty() { &mut without } else { &mut with_worker }) += 1;
            child.kill().expect("it runs");
            child.wait().expect("it has ended");
            let is_clean = || workers().is_empty() && packet_filter().is_empty();
            assert!(wait_until(is_clean), "after {} ms: {}", step * 12, packet_filter());
        }
        println!("killed {without} times before the worker started, {with_worker} times after");
        let undo = probity(&["fault", "undo", "--all", "--records"]).arg(records.path()).output();
        assert!(undo.expect("probity runs").status.success());
    });
}
