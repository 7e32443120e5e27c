//! Measures how late real runs start while all probes are drilled, and without a drill.
//!
//! Three coordinators and a prober run HTTPS probes of nginx, each once a second and in all twelve
//! modes. The delays come from the prober's histogram, which counts only real runs.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use probity_test_support::free_ports;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::cluster::{Cluster, Process};
use crate::pages::system::{Error, apply, start_prober, wait_for};
use crate::stats::{cpu_seconds, print_table};
use crate::target;

/// The name in the zone of [`target::knot`] that leads to loopback.
const NAME: &str = "ns.bench.test";
/// The measurement without a drill is as long as the drill, up to this limit.
const QUIET_MAX: Duration = Duration::from_secs(60);
const LAG_BUCKET: &str = "probity_prober_slot_lag_seconds_bucket";

/// The counters of a prober at one moment.
struct Reading {
    /// Each bound in milliseconds, with the number of runs that started at most so late.
    buckets: Vec<(f64, f64)>,
    not_good: f64,
    cpu_seconds: f64,
    at: Instant,
}

pub(crate) async fn run(probity: &Path, probes: usize, rounds: usize) -> Result<(), Error> {
    let (dir, ports) = (tempfile::tempdir()?, free_ports(3));
    let (web, dns, metrics) = (ports[0], ports[1], ports[2]);
    let (_nginx, ca) = target::secure_nginx(dir.path(), NAME, web)?;
    let _knot = target::knot(dir.path(), dns).map_err(|e| format!("cannot start knotd: {e}"))?;
    target::answers("127.0.0.1", web).await?;
    target::resolves(dns).await?;
    let cluster = Cluster::start(probity).await?;
    let more = format!("listen: {{http: '127.0.0.1:{metrics}'}}\n");
    let prober = start_prober(probity, dir.path(), &cluster, "fra", &more)?;
    apply(&cluster, route(web)).await?;
    apply(&cluster, (0..probes).map(|i| probe(i, web, dns, &ca)).collect()).await?;
    wait_for(&cluster, "the verdicts", |status| status["checks"]["up"] == probes).await?;
    let header = ["", "Time", "Real runs", "Not good", "p50", "p99", "Over 10 ms", "Prober's CPU"];
    let mut table = vec![header.map(str::to_owned).to_vec()];
    for _ in 0..rounds {
        let before = read(&prober, metrics).await?;
        println!("modes by outcome: {:?}", drill(probity, &cluster).await?);
        table.push(row("drill", &before, &read(&prober, metrics).await?));
        let length = before.at.elapsed().min(QUIET_MAX);
        // The last copies still wait for their time-outs.
        tokio::time::sleep(Duration::from_secs(2)).await;
        let before = read(&prober, metrics).await?;
        tokio::time::sleep(length).await;
        table.push(row("no drill", &before, &read(&prober, metrics).await?));
    }
    print_table(&table);
    Ok(())
}

/// Without a route, each mode would end after a few runs. The drill sends nothing to it.
fn route(web: u16) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: pager}}\nspec: {{webhook: \
         {{url: 'http://127.0.0.1:{web}/'}}}}\n---\napiVersion: probity/v1\nkind: Route\n\
         metadata: {{name: all}}\nspec: {{receivers: [pager]}}\n"
    )
}

fn probe(i: usize, web: u16, dns: u16, ca: &str) -> String {
    format!(
        "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: web-{i}}}\nspec: {{interval: \
         1s, timeout: 900ms, target: 'https://{NAME}:{web}/{i}', resolver: {{servers: \
         ['udp://127.0.0.1:{dns}']}}, alerts: [{{downFor: 10s, severity: page}}], http: {{tls: \
         {{ca: {ca:?}}}, expect: {{body: [{{contains: ok}}]}}}}}}\n"
    )
}

/// Drills all probes, and counts the outcomes. Unknown outcomes mean that the load was not whole.
async fn drill(probity: &Path, cluster: &Cluster) -> Result<BTreeMap<String, usize>, Error> {
    let command = |args: &[&str]| {
        let mut command = Command::new(probity);
        command.args(args).args(["--server", &cluster.servers.join(",")]).stdin(Stdio::null());
        command.output()
    };
    let drilled = command(&["drill", "--all"]).await?;
    let found: Value =
        serde_json::from_slice(&command(&["get", "drills", "-o", "json"]).await?.stdout)?;
    let mut counts = BTreeMap::new();
    for drill in found["items"].as_array().into_iter().flatten() {
        for mode in drill["status"]["modes"].as_array().into_iter().flatten() {
            let words = ["outcome", "why"].into_iter().filter_map(|key| mode[key].as_str());
            *counts.entry(Vec::from_iter(words).join(": ")).or_default() += 1;
        }
    }
    if counts.is_empty() {
        return Err(format!("no drill ran: {}", String::from_utf8_lossy(&drilled.stderr)).into());
    }
    Ok(counts)
}

async fn read(prober: &Process, port: u16) -> Result<Reading, Error> {
    let (mut stream, mut text) = (TcpStream::connect(("127.0.0.1", port)).await?, String::new());
    stream.write_all(b"GET /metrics HTTP/1.0\r\nhost: localhost\r\n\r\n").await?;
    stream.read_to_string(&mut text).await?;
    let (mut buckets, mut not_good) = (Vec::new(), 0.0);
    for (series, value) in text.lines().filter_map(|line| line.split_once("\"} ")) {
        if let Some((_, bound)) = series.strip_prefix(LAG_BUCKET).and_then(|s| s.rsplit_once('"')) {
            buckets.push((bound.parse::<f64>()? * 1e3, value.parse()?));
        } else if series.starts_with("probity_probe_runs_total") && !series.contains("\"good") {
            not_good += value.parse::<f64>()?;
        }
    }
    if buckets.is_empty() {
        return Err(format!("the prober shows no {LAG_BUCKET}: {text}").into());
    }
    Ok(Reading { buckets, not_good, cpu_seconds: cpu_seconds(prober.0.id()), at: Instant::now() })
}

fn row(name: &str, before: &Reading, after: &Reading) -> Vec<String> {
    let buckets = || after.buckets.iter().zip(&before.buckets).map(|(a, b)| (a.0, a.1 - b.1));
    let within = |ms: f64| buckets().rfind(|(bound, _)| *bound <= ms).map_or(0.0, |(_, runs)| runs);
    let (runs, seconds) = (within(f64::INFINITY), (after.at - before.at).as_secs_f64());
    let percentile = |share: f64| {
        let bucket = buckets().find(|(_, count)| *count >= share * runs);
        format!("<= {} ms", bucket.map_or(f64::NAN, |(bound, _)| bound))
    };
    vec![
        name.to_owned(),
        format!("{seconds:.0} s"),
        runs.to_string(),
        (after.not_good - before.not_good).to_string(),
        percentile(0.5),
        percentile(0.99),
        format!("{:.2} %", 100.0 * (1.0 - within(10.0) / runs)),
        format!("{:.0} %", 100.0 * (after.cpu_seconds - before.cpu_seconds) / seconds),
    ]
}
