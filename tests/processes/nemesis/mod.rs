//! Runs a real cluster while it is disturbed: kills, pauses, cut links, full disks, and limits that
//! are nearly reached. Meanwhile clients write, read and watch, and probers report.
//!
//! At the end, independent checks compare the results: no acknowledged change is lost or applied
//! twice, no run is invented, every slot is accounted for, and no watch has missed anything.
//!
//! `PROBITY_NEMESIS_SECONDS=14400 cargo test --test processes nemesis -- --nocapture` runs for
//! hours.
//! `PROBITY_NEMESIS_SEED=7` repeats the same disturbances, as far as the machine's timing allows.
//! `PROBITY_NEMESIS_ONLY=few-descriptors,readers` uses only these disturbances.

mod clients;
mod harm;
mod limits;
mod load;
mod system;
mod watch;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use clients::{History, Written, read, values, write};
use harm::Nemesis;
use load::Crowd;
use rand::RngExt;
use serde_json::Value;
use system::{COORDINATORS, HOSTS, PROBERS, System};
use watch::{Audit, Watches};

use crate::harness;
use crate::harness::{Client, assert_account, wait_for};

const WRITERS: usize = 2;
/// The disturbances go on until this many writes are acknowledged. With some seeds, a busy host has
/// no leader for most of the planned time.
const WRITES_MIN: usize = 11;
/// How long the disturbances may go on after the planned time.
const OVERTIME_MAX: Duration = Duration::from_secs(300);
/// The valid reasons for a slot without a run: its prober was dead, was paused or lacked resources.
/// A lost spool or dropped rows are not valid reasons.
const VALID_MISS_REASONS: [&str; 6] =
    ["prober_off", "overloaded", "assigned_late", "prober_sick", "prober_lost", "prober_error"];
/// Texts that identify a panic caused by a lack of memory. The test tolerates these panics, and
/// fails on any other.
const OUT_OF_MEMORY_TEXTS: [&str; 3] = ["memory allocation", "Cannot allocate memory", "spawn"];

/// Starts a target that counts its connections.
fn target(at: IpAddr) -> (SocketAddr, Arc<AtomicU64>) {
    let listener = TcpListener::bind((at, 0)).expect("a free port");
    let (address, seen) =
        (listener.local_addr().expect("its address"), Arc::new(AtomicU64::new(0)));
    let count = seen.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            count.fetch_add(u64::from(stream.is_ok()), Ordering::Relaxed);
        }
    });
    (address, seen)
}

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

fn probe(name: &str, target: SocketAddr) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\nspec: {{interval: 200ms, \
         timeout: 150ms, target: \"{target}\", tcp: {{}}, placement: {{count: {PROBERS}}}}}\n"
    )
}

/// Clients that write and read until they are stopped.
struct Clients {
    stop: Arc<AtomicBool>,
    history: History,
    writers: Vec<JoinHandle<Written>>,
    reader: JoinHandle<u64>,
}

impl Clients {
    fn start(client: &Client, dir: &Path) -> Clients {
        let (history, stop) = (History::default(), Arc::new(AtomicBool::new(false)));
        let writers = (0..WRITERS).map(|w| {
            let (client, dir, history, stop) =
                (client.clone(), dir.to_owned(), history.clone(), stop.clone());
            std::thread::spawn(move || write(&client, &dir, w, &history, &stop))
        });
        let writers = writers.collect();
        let reader = {
            let (client, history, stop) = (client.clone(), history.clone(), stop.clone());
            std::thread::spawn(move || read(&client, &history, &stop))
        };
        Clients { stop, history, writers, reader }
    }

    fn count_acknowledged(&self) -> usize {
        self.history.lock().expect("whole").values().map(|key| key.writes).sum()
    }

    /// Stops the clients. Returns the history, the acknowledged writes and the number of reads.
    fn end(self) -> (History, Vec<Written>, u64) {
        self.stop.store(true, Ordering::Relaxed);
        let fine = "the writer found no error";
        let written = self.writers.into_iter().map(|w| w.join().expect(fine)).collect();
        (self.history, written, self.reader.join().expect("the reader found no error"))
    }
}

/// Waits until all members and probers are back and no member lags behind.
fn wait_until_recovered(system: &mut System, nemesis: &mut Nemesis) {
    let whole = |s: &Value| {
        s["probers"]["alive"] == PROBERS
            && s["members"].as_array().is_some_and(|m| {
                m.len() == COORDINATORS && m.iter().all(|m| m["lagEntries"].as_u64() < Some(50))
            })
    };
    let deadline = Instant::now() + harness::PATIENCE;
    while !system.client.json(&["status"]).is_some_and(|s| whole(&s)) {
        assert!(
            Instant::now() < deadline,
            "the cluster did not recover after all disturbances ended: {:?}",
            system.client.run(&["status"])
        );
        nemesis.keep_up(system);
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Checks that every acknowledged write is there and was applied once.
fn check_writes(client: &Client, history: &History, written: &[Written], audit: &Mutex<Audit>) {
    let found = values(
        &client.wait_json("the receivers", &["get", "receivers"], |r| r["items"].is_array()),
    );
    for (name, key) in history.lock().expect("whole").iter().filter(|(_, k)| k.acknowledged > 0) {
        let value = found.get(name).copied().unwrap_or(0);
        assert!(
            value == key.acknowledged || key.unknown.contains(&value),
            "{name} is {value}, {key:?}"
        );
    }
    let acknowledged: BTreeSet<_> =
        written.iter().flat_map(|w| w.acknowledged.iter().cloned()).collect();
    assert!(acknowledged.len() >= WRITES_MIN, "too few writes were acknowledged: {written:?}");
    // The audit keeps only 2,000 records, but its watch has seen all of them.
    let recorded = audit.lock().expect("whole").recorded.clone();
    for change in &acknowledged {
        assert_eq!(recorded.get(change), Some(&1), "{change:?} was acknowledged");
    }
    let twice: Vec<_> = recorded.iter().filter(|(_, n)| **n != 1).collect();
    assert_eq!(twice, [], "changes that were applied twice");
}

/// Checks that every slot is accounted for and that no run is invented.
fn check_runs(client: &Client, came: &AtomicU64) -> Value {
    let status = client
        .wait_json("the last rows", &["status"], |s| s["runs"]["pending"].as_u64() < Some(120));
    assert_account(&status);
    let (runs, came) = (status["runs"].clone(), came.load(Ordering::Relaxed));
    let good = runs["good"].as_u64().unwrap_or(0);
    assert!(good > 0 && good <= came, "{good} good runs, but {came} connections");
    for reason in runs["missed"].as_object().into_iter().flat_map(|m| m.keys()) {
        assert!(VALID_MISS_REASONS.contains(&reason.as_str()), "{runs}");
    }
    runs
}

/// Checks that the probers still receive new desired sets. Applies a new probe, and waits until the
/// probers run it. Does not wait for a prober that has only just come back, because such a prober
/// gets no assignments for a while.
fn check_desired_sets(client: &Client, dir: &Path, target: SocketAddr) {
    client.apply(dir, &probe("last", target));
    let deleted = client.run(&["delete", "probe", "target"]);
    assert_eq!(deleted.code, 0, "{deleted:?}");
    let array = |of: &Value| of.as_array().cloned().unwrap_or_default();
    wait_for("every eligible prober to run the new probe", || {
        let (probers, probe) =
            (client.json(&["get", "probers"])?, client.json(&["get", "probe", "last"])?);
        let now = probers["asOf"]["time"].as_str()?.to_owned();
        let waits = |p: &Value| p["status"]["eligibleAt"].as_str().is_some_and(|at| *at > *now);
        let may = array(&probers["items"]).iter().filter(|p| !waits(p)).count();
        let checks = array(&probe["status"]["checks"]);
        let runs = checks.iter().flat_map(|c| array(&c["probers"]));
        let good = runs.filter(|p| p["lastReason"] == "good").count();
        (good >= may.max(1)).then_some(())
    });
}

fn check_hashes(client: &Client) {
    wait_for("equal states", || {
        let mut hashes = BTreeSet::new();
        for server in client.server.split(',') {
            let one = Client { server: server.to_owned(), ..client.clone() };
            let status = one.json(&["status", "--stale"])?;
            hashes.insert((
                status["stateHashIndex"].as_u64()?,
                status["stateHash"].as_str()?.to_owned(),
            ));
        }
        (hashes.len() == 1).then_some(())
    });
}

fn check_logs(system: &mut System) {
    for host in 0..HOSTS {
        let log = system.process(host).log();
        for (n, line) in log.lines().enumerate().filter(|(_, line)| line.contains("panicked")) {
            let reported: String = log.lines().skip(n).take(3).collect::<Vec<_>>().join(" ");
            assert!(
                OUT_OF_MEMORY_TEXTS.iter().any(|want| reported.contains(want)),
                "host {host}: {line}\n{reported}"
            );
        }
    }
}

#[test]
fn nothing_is_lost_under_disturbances_of_every_kind() {
    let _processors = crate::harness::take_processors();
    let seconds = setting("PROBITY_NEMESIS_SECONDS").unwrap_or(30);
    let seed =
        setting("PROBITY_NEMESIS_SEED").unwrap_or_else(|| rand::rng().random_range(0..1_000_000));
    let only = std::env::var("PROBITY_NEMESIS_ONLY").ok();
    eprintln!("PROBITY_NEMESIS_SEED={seed}, {seconds} s");
    let dir = tempfile::tempdir().expect("a directory");
    let mut nemesis = Nemesis::new(seed, only.as_deref());
    let mut system = System::start(dir.path());
    let client = system.client.clone();
    let crowd = Crowd::new(&client);
    let (target, came) = target(system.net.here());
    client.apply(dir.path(), &probe("target", target));
    let watches = Watches::start(&crowd, &client, dir.path());
    let clients = Clients::start(&client, dir.path());
    let end = Instant::now() + Duration::from_secs(seconds);
    let overtime =
        || if clients.count_acknowledged() < WRITES_MIN { OVERTIME_MAX } else { Duration::ZERO };
    while Instant::now() < end + overtime() && !clients.reader.is_finished() {
        nemesis.turn(&mut system, &crowd);
        std::thread::sleep(Duration::from_millis(200));
    }
    nemesis.heal(&mut system);
    wait_until_recovered(&mut system, &mut nemesis);
    let (history, written, reads) = clients.end();
    let (audit, leaders) = (watches.audit.clone(), watches.leaders.clone());
    let runs = check_runs(&client, &came);
    check_desired_sets(&client, dir.path(), target);
    // The order matters: the first check waits until the watches have seen the last change.
    let readings = watches.check(&client);
    check_writes(&client, &history, &written, &audit);
    check_hashes(&client);
    check_logs(&mut system);

    eprintln!("{:<20} times", "harm");
    for (harm, times) in &nemesis.done {
        eprintln!("{:<20} {times}", harm.name());
    }
    let (audit, leaders) = (audit.lock().expect("whole"), leaders.lock().expect("whole"));
    let count = |of: fn(&Written) -> u64| written.iter().map(of).sum::<u64>();
    let elections = leaders.terms.last().unwrap_or(&0) - leaders.terms.first().unwrap_or(&0);
    for (what, value) in [
        ("processes that ended by themselves", nemesis.ended_by_themselves.to_string()),
        ("writes acknowledged", count(|w| w.acknowledged.len() as u64).to_string()),
        ("writes without an answer", count(|w| w.unknown).to_string()),
        ("linearizable reads", reads.to_string()),
        ("watched readings", readings.to_string()),
        ("times the watch of the audit began anew", audit.streams.to_string()),
        ("elections", elections.to_string()),
        (
            "longest time without a leader",
            format!("{:.1} s", leaders.longest_without.as_secs_f64()),
        ),
        ("runs", runs.to_string()),
    ] {
        eprintln!("{what:<42} {value}");
    }
}
