//! Stops a coordinator for most of each second, so that it cannot keep up. Reports must wait in the
//! probers' spools without a loss, and the coordinator's memory must stay bounded.

use std::time::Duration;

use nix::sys::signal::Signal;

use crate::harness::{Cluster, Server, answers_text, assert_account, free_ports, wait_for};

const CHECKS: usize = 100;
/// How many seconds the test keeps the coordinator slow. Probers report a steadily good check every
/// 10 s, so the slow period covers three such reports.
const ROUNDS: usize = 30;
/// How much the coordinator's memory may grow while the test slows the coordinator down. Some
/// growth is normal: the coordinator queues up to four messages from each prober, and its log
/// stores the accepted rows.
const EXTRA_KIB_MAX: u64 = 64 * 1024;

/// Sums a prober's metric over the series that have any of `labels`. If `labels` is empty, sums all
/// series.
fn metric(port: u16, name: &str, labels: &[&str]) -> Option<u64> {
    let text = answers_text(port, "/metrics")?;
    let mut samples = text
        .lines()
        .filter(|l| l.strip_prefix(name).is_some_and(|rest| rest.starts_with('{')))
        .peekable();
    samples.peek()?;
    let wanted =
        samples.filter(|l| labels.is_empty() || labels.iter().any(|label| l.contains(label)));
    Some(wanted.filter_map(|l| l.rsplit_once(' ')?.1.parse::<f64>().ok()).sum::<f64>() as u64)
}

/// Starts prober number `i`, which serves its metrics at this port.
fn start_prober(cluster: &Cluster, i: usize, port: u16) -> Server {
    let config = format!("listen: {{http: '127.0.0.1:{port}'}}\nlabels: {{zone: z{i}}}");
    cluster.prober(&format!("p{i}"), &config)
}

/// Returns the YAML of a probe with many targets. Half of the targets accept connections and half
/// refuse them, so the probe has both good and bad outcomes.
fn probe_of_many(open_port: u16) -> String {
    let targets: Vec<String> = (0..CHECKS)
        .map(|i| {
            format!(
                "{{address: \"127.0.0.1:{}\", key: \"t{i}\"}}",
                if i % 2 == 0 { open_port } else { 9 }
            )
        })
        .collect();
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: many}}\nspec:\n  interval: 1s\n  \
         timeout: 1s\n  targets: {{static: [{}]}}\n  tcp: {{address: $(target.address)}}\n  \
         placement: {{count: 2}}\n",
        targets.join(", ")
    )
}

/// Checks that the cluster has accounted for every run of the probers, and that none was lost.
fn check_account(cluster: &Cluster, ports: &[u16]) {
    let status =
        cluster.client.wait_json("nothing pending", &["status"], |s| s["runs"]["pending"] == 0);
    assert_account(&status);
    let runs = &status["runs"];
    for reason in ["spool_dropped", "spool_replaced", "prober_lost"] {
        assert!(runs["missed"][reason].is_null(), "{runs}");
    }
    let ran: u64 = ports
        .iter()
        .filter_map(|port| {
            metric(*port, "probity_probe_runs_total", &["outcome=\"good\"", "outcome=\"bad\""])
        })
        .sum();
    let counted: u64 = ["good", "bad", "extra"].iter().filter_map(|key| runs[*key].as_u64()).sum();
    // Runs that were in progress when their checks were deleted belong to no planned slot.
    assert!(
        counted <= ran && ran - counted <= 2 * CHECKS as u64,
        "the account has {counted} of {ran} runs: {runs}"
    );
}

#[test]
fn slow_coordinator_loses_no_reports() {
    let _processors = crate::harness::take_processors();
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 1);
    let ports = free_ports(2);
    let probers = [0, 1].map(|i| start_prober(&cluster, i, ports[i]));
    cluster.client.wait_json("the probers", &["status"], |s| s["probers"]["alive"] == 2);
    cluster.client.apply(dir.path(), &probe_of_many(ports[0]));
    cluster.client.wait_json("reports", &["status"], |s| {
        s["runs"]["good"].as_u64() > Some(100) && s["runs"]["bad"].as_u64() > Some(100)
    });

    let usual = cluster.server(0).memory_kib();
    let (mut waiting, mut memory) = (0, 0);
    for _ in 0..ROUNDS {
        cluster.server(0).signal(Signal::SIGSTOP);
        std::thread::sleep(Duration::from_millis(850));
        waiting = waiting.max(
            ports.iter().filter_map(|port| metric(*port, "probity_prober_spool_rows", &[])).sum(),
        );
        cluster.server(0).signal(Signal::SIGCONT);
        std::thread::sleep(Duration::from_millis(150));
        memory = memory.max(cluster.server(0).memory_kib());
    }
    println!(
        "rows waiting in the spools: {waiting}; memory of the coordinator: {usual} KiB before, at \
         most {memory} KiB later"
    );
    assert!(waiting > 0, "no row waited in the spools");
    assert!(memory < usual + EXTRA_KIB_MAX, "{usual} KiB before, {memory} KiB later");

    // The coordinator is fast again, so every run must arrive exactly once.
    let deleted = cluster.client.run(&["delete", "probe", "many"]);
    assert_eq!(deleted.code, 0, "{deleted:?}");
    for port in &ports {
        wait_for("the spools to be empty", || {
            (metric(*port, "probity_prober_assignments", &[])? == 0).then_some(())
        });
        wait_for("the spools to be empty", || {
            (metric(*port, "probity_prober_spool_rows", &[])? == 0).then_some(())
        });
        assert_eq!(metric(*port, "probity_prober_dropped_slots_total", &[]), Some(0));
    }
    check_account(&cluster, &ports);
    assert!(
        cluster.server(0).log().lines().all(|l| !l.contains("panicked"))
            && probers.iter().all(|p| !p.log().contains("panicked"))
    );
}

#[test]
fn reports_are_acknowledged_after_a_change_of_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("p0", "");
    let alive = |status: &serde_json::Value| status["probers"]["alive"] == 1;
    cluster.client.wait_json("the prober", &["status"], alive);

    assert_eq!(cluster.server(0).stop(), 0);
    std::fs::remove_dir_all(cluster.data(0)).expect("the data directory is deleted");
    cluster.run(0);
    cluster.init();
    // The target refuses connections. Rows of bad runs are sent at once.
    let probe = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: closed}\nspec: {interval: \
        500ms, timeout: 400ms, target: \"127.0.0.1:9\", tcp: {}}\n";
    cluster.client.apply(dir.path(), probe);
    let many = |status: &serde_json::Value| status["runs"]["bad"].as_u64() > Some(20);
    cluster.client.wait_json("bad runs", &["status"], many);

    let prober = cluster.client.json(&["get", "prober", "p0"]).expect("the prober");
    let spooled = prober["status"]["spooledRows"].as_u64();
    assert!(spooled.is_some_and(|rows| rows < 10), "{prober}");
}
