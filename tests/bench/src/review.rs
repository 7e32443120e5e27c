//! Times the review of a change among many probes, and the reads that run beside it.
//!
//! The probes have the alerts that `add` writes, with three intervals and two times to page. Every
//! tenth has an SLO. A prober in each of two zones runs them against nginx.

use std::path::Path;
use std::time::{Duration, Instant};

use probity_test_support::free_ports;
use tokio::process::Command;

use crate::cluster::Cluster;
use crate::pages::system::{Error, apply, start_prober, wait_for};
use crate::stats::print_table;
use crate::target;

const ROUNDS: usize = 3;

fn document(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
    )
}

fn probe(i: usize, port: u16) -> String {
    let interval = ["30s", "1m", "5m"][i % 3];
    let down_for = ["1m", "3m"][i / 10 % 2];
    let slo = if i.is_multiple_of(10) { ", slo: 99.9%" } else { "" };
    let spec = format!(
        "target: 'tcp://127.0.0.1:{port}', interval: {interval}, alerts: [{{downFor: {down_for}}}, \
         {{slowerThan: {}ms, percentile: 50, for: 10m, severity: page}}]{slo}",
        1_500 + i % 1_000
    );
    document("Probe", &format!("web-{i}"), &spec)
}

pub(crate) async fn run(probity: &Path, probes: usize) -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let port = free_ports(1)[0];
    let _nginx = target::secure_nginx(dir.path(), "bench.test", port)?;
    let cluster = Cluster::start(probity).await?;
    let _first = start_prober(probity, dir.path(), &cluster, "fra", "")?;
    let _second = start_prober(probity, dir.path(), &cluster, "sin", "")?;
    wait_for(&cluster, "the probers", |status| status["probers"]["alive"] == 2).await?;
    let pager =
        document("Receiver", "pager", &format!("webhook: {{url: 'http://127.0.0.1:{port}/'}}"));
    apply(&cluster, pager + &document("Route", "all", "receivers: [pager]")).await?;
    for part in Vec::from_iter(0..probes).chunks(2_000) {
        apply(&cluster, part.iter().map(|i| probe(*i, port)).collect()).await?;
    }
    wait_for(&cluster, "first verdicts", |status| status["checks"]["up"].as_u64() > Some(100))
        .await?;
    let path = dir.path().join("edit.yaml");
    let command = |words: &[&str]| {
        let mut command = Command::new(probity);
        command.args(words).args(["--server", &cluster.servers.join(",")]).current_dir(dir.path());
        command.output()
    };
    let mut table = vec![["Edit", "Review", "Slowest `get` beside it"].map(str::to_owned).to_vec()];
    for (name, text) in [
        ("one probe", probe(0, port).replace("severity: page", "severity: ticket")),
        ("the route", document("Route", "all", "receivers: [pager], match: {team: a}")),
    ] {
        std::fs::write(&path, text)?;
        for _ in 0..ROUNDS {
            let began = Instant::now();
            let review = tokio::spawn(command(&["diff", "-f", "edit.yaml", "--strict"]));
            let mut slowest = Duration::ZERO;
            while !review.is_finished() {
                let asked = Instant::now();
                command(&["get", "route", "all"]).await?;
                slowest = slowest.max(asked.elapsed());
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            let said = review.await??;
            if !String::from_utf8_lossy(&said.stdout).contains("would no longer page anyone") {
                return Err(format!("the review has missed the lost page: {said:?}").into());
            }
            table.push(vec![
                name.into(),
                format!("{:.2?}", began.elapsed()),
                format!("{slowest:.0?}"),
            ]);
        }
    }
    print_table(&table);
    Ok(())
}
