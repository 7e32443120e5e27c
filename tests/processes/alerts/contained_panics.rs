//! A panic in code that talks to a peer fails one attempt. A panic of the core ends the process.

use std::path::Path;

use serde_json::Value;

use super::any_member::{apply_outage, notified, wait_until_notified};
use crate::harness::{Cluster, Recorder, Response, answers_text, free_ports, wait_for};

const DOWN: &str = "ProbityProbeDown";
const ERROR: &str = "a bug in Probity ended this attempt";

/// Starts a cluster whose servers panic at this `place`.
fn start(dir: &Path, place: &str) -> Cluster {
    let file = dir.join("panic").display().to_string();
    let cluster =
        Cluster::builder(dir).environment(vec![("PROBITY_TEST_PANIC".to_owned(), file)]).start();
    panic_at(&cluster, place);
    cluster
}

fn panic_at(cluster: &Cluster, place: &str) {
    std::fs::write(cluster.dir.join("panic"), place).expect("a file");
}

fn wait_until_counted(port: u16, metric: &str) {
    wait_for(metric, || {
        let text = answers_text(port, "/metrics")?;
        text.lines().any(|line| line.starts_with(metric) && !line.ends_with(" 0")).then_some(())
    });
}

/// Waits until the coordinator has logged and counted a panic, and checks that it still runs.
fn assert_contained(cluster: &mut Cluster, peer: &str) {
    let line = cluster.server(0).wait_for_line("a panic failed one attempt");
    assert!(line.contains(peer) && line.contains(".rs:"), "{line}");
    wait_until_counted(cluster.http(0).port(), "probity_contained_panics_total");
    assert_eq!(cluster.server(0).ended(), None);
}

fn wait_until_shown(cluster: &Cluster, args: &[&str], text: &str) {
    cluster.client.wait_json(text, args, |json: &Value| json.to_string().contains(text));
}

#[test]
fn page_is_retried_after_a_panic() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let mut cluster = start(dir.path(), "receiver");
    let _prober = cluster.prober("e1", "");

    apply_outage(&cluster, &pager);

    wait_until_shown(&cluster, &["get", "undelivered"], ERROR);
    assert_contained(&mut cluster, "receiver");
    assert_eq!(notified(&pager, DOWN, "firing").len(), 0);
    panic_at(&cluster, "");
    wait_until_notified(&pager, DOWN, "firing");
}

#[test]
fn panic_in_a_task_that_an_attempt_has_started_is_contained() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let mut cluster = start(dir.path(), "connection");
    let _prober = cluster.prober("e1", "");

    apply_outage(&cluster, &pager);

    wait_until_notified(&pager, DOWN, "firing");
    assert_contained(&mut cluster, "connection");
}

#[test]
fn panic_fails_only_the_query_of_a_data_source() {
    let dir = tempfile::tempdir().expect("a directory");
    let source = Recorder::answering(|_| Response::new(200, r#"[{"targets": ["127.0.0.1:1"]}]"#));
    let url = format!("http://{}", source.address);
    let mut cluster = start(dir.path(), "data source");
    let metric = "{metricSource: {metricSourceRef: metrics, spec: {query: requests_total}}}";
    let resources = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: tills}}\n\
         spec: {{tcp: {{}}, targets: {{httpSD: {{url: '{url}/list', refresh: 5s}}}}}}\n---\n\
         apiVersion: openslo/v1\nkind: DataSource\nmetadata: {{name: metrics}}\n\
         spec: {{type: Prometheus, connectionDetails: {{url: '{url}'}}}}\n---\n\
         apiVersion: openslo/v1\nkind: SLO\nmetadata: {{name: shop}}\n\
         spec: {{service: shop, budgetingMethod: Occurrences, objectives: [{{target: 0.99}}], \
         timeWindow: [{{duration: 1d, isRolling: true}}], indicator: {{metadata: {{name: shop}}, \
         spec: {{ratioMetric: {{counter: true, good: {metric}, total: {metric}}}}}}}}}\n"
    );

    cluster.client.apply(dir.path(), &resources);

    wait_until_shown(&cluster, &["get", "probe", "tills"], ERROR);
    wait_until_shown(&cluster, &["get", "slo", "shop"], ERROR);
    assert_contained(&mut cluster, "data source");
    panic_at(&cluster, "");
    wait_until_shown(&cluster, &["get", "probe", "tills"], "127.0.0.1:1");
}

#[test]
fn run_that_panics_is_missed_and_the_next_one_counts() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let cluster = start(dir.path(), "target");
    let port = free_ports(1)[0];
    let mut prober = cluster.prober("e1", &format!("listen: {{http: '127.0.0.1:{port}'}}"));

    apply_outage(&cluster, &pager);

    wait_until_shown(&cluster, &["get", "probe", "web"], "prober_error");
    let probe = cluster.client.json(&["get", "probe", "web"]).expect("the probe");
    assert_eq!(probe["status"]["runs"]["bad"], 0, "{probe}");
    prober.wait_for_line("a panic failed one attempt");
    wait_until_counted(port, "probity_prober_contained_panics_total");
    panic_at(&cluster, "");
    wait_until_notified(&pager, DOWN, "firing");
    assert_eq!(prober.ended(), None);
}

#[test]
fn panic_of_the_replica_ends_the_coordinator() {
    let dir = tempfile::tempdir().expect("a directory");

    let mut cluster = start(dir.path(), "replica");

    assert_eq!(wait_for("the end", || cluster.server(0).ended()), 70);
}
