//! Measures how fast a failure becomes a notification. The clock starts when a target answers with
//! an error, and stops when the receiver gets the alert. The benchmark uses three coordinators and
//! a real prober.
//!
//! Each probe runs once a minute and always fails. Its first run fires an alert of its own. So
//! 1,000 probes fire 1,000 alerts within one minute. `storm` has the second part of the benchmark.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use probity_rpc::client::request_id;
use probity_rpc::v1::{ApplyRequest, SourceFile};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::cluster::{Cluster, Process};
use crate::stats::{median, percentile, print_table};
use crate::storm;

type Error = Box<dyn std::error::Error>;

/// The interval of the probes.
const MINUTE: Duration = Duration::from_secs(60);
/// Extra time for late notifications. The benchmark waits for at most two minutes plus this time.
const GRACE: Duration = Duration::from_secs(20);
/// The latency goal: 99 % of the alerts should reach the receiver within this time after the
/// failure.
const TARGET_S: f64 = 1.5;

/// One probe with its SLO. NAME and PORT are replaced.
/// An extra run would start the clock too early, because it counts for no budget.
const PROBE_AND_SLO: &str = "---
apiVersion: probity/v1
kind: Probe
metadata: {name: NAME}
spec: {interval: 60s, extraRuns: 0s, target: 'http://127.0.0.1:PORT/NAME'}
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: NAME}
spec:
  service: NAME
  indicator:
    spec:
      ratioMetric:
        good: {metricSource: {type: probity, spec: {probe: NAME, outcome: good}}}
        total: {metricSource: {type: probity, spec: {probe: NAME}}}
  timeWindow: [{duration: 1d, isRolling: true}]
  objectives: [{displayName: availability, target: 0.99}]
  alertPolicies: [{alertPolicyRef: first}]
";

/// Records when each probe first failed, and how long its notification took to arrive.
#[derive(Debug, Default)]
struct Times {
    /// Maps each probe's name to the time of its first failure. That failure fires the probe's
    /// alert.
    failed: BTreeMap<String, Instant>,
    /// The time from the bad answer to the notification, in seconds.
    notified: BTreeMap<String, f64>,
}

type Shared = Arc<Mutex<Times>>;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Number of alerts to fire within one minute, before the storm
    #[arg(long, default_value_t = 1_000)]
    alerts: usize,
    /// Measure only the storm
    #[arg(long)]
    only_storm: bool,
    #[command(flatten)]
    storm: storm::Plan,
}

pub(crate) async fn run(probity: &Path, options: &Options) -> Result<(), Error> {
    if !options.only_storm {
        measure_latency(probity, options.alerts.max(1)).await?;
    }
    storm::run(probity, &options.storm).await
}

async fn measure_latency(probity: &Path, alerts: usize) -> Result<(), Error> {
    let times = Shared::default();
    let (target, receiver) = (listen().await?, listen().await?);
    let resources = resources(alerts, target.local_addr()?.port(), receiver.local_addr()?.port());
    let (of_target, of_receiver) = (times.clone(), times.clone());
    tokio::spawn(serve(target, move |path, _| fail(&of_target, path)));
    tokio::spawn(serve(receiver, move |_, body| take_notification(&of_receiver, body)));
    let cluster = Cluster::start(probity).await?;
    let dir = tempfile::tempdir()?;
    let _prober = start_prober(probity, "e1", dir.path(), &cluster.servers)?;
    apply(&cluster, resources).await?;
    println!("{alerts} probes fail once a minute; waiting for their alerts");
    let deadline = Instant::now() + 2 * MINUTE + GRACE;
    while lock(&times).notified.len() < alerts && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    report(alerts, lock(&times).notified.values().copied().collect());
    Ok(())
}

pub(crate) async fn apply(cluster: &Cluster, resources: String) -> Result<(), Error> {
    let request = ApplyRequest {
        request_id: request_id(),
        files: vec![SourceFile { name: "bench.yaml".to_owned(), text: resources }],
        default_namespace: "default".to_owned(),
        ..ApplyRequest::default()
    };
    let reply = cluster.operator().call(async |mut c| c.apply(request.clone()).await).await?;
    if let Some(problem) = reply.problems.first() {
        return Err(format!("the resources were refused: {}", problem.message).into());
    }
    Ok(())
}

fn report(alerts: usize, mut seconds: Vec<f64>) {
    let median_s = median(&mut seconds);
    let p99 = percentile(&seconds, 99.0);
    let verdict = if seconds.len() == alerts && p99 < TARGET_S { "met" } else { "MISSED" };
    print_table(&[
        ["alerts/min", "notified", "p50", "p99", "worst", "target p99", ""]
            .map(str::to_owned)
            .to_vec(),
        vec![
            alerts.to_string(),
            seconds.len().to_string(),
            format!("{median_s:.3} s"),
            format!("{p99:.3} s"),
            format!("{:.3} s", percentile(&seconds, 100.0)),
            format!("{TARGET_S} s"),
            verdict.to_owned(),
        ],
    ]);
}

fn lock(times: &Shared) -> std::sync::MutexGuard<'_, Times> {
    times.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn listen() -> std::io::Result<TcpListener> {
    TcpListener::bind("127.0.0.1:0").await
}

/// The probes with their SLOs, and the receiver of all alerts.
fn resources(alerts: usize, target: u16, receiver: u16) -> String {
    let mut text = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: all}}\nspec: {{webhook: {{url: \
         'http://127.0.0.1:{receiver}/'}}}}\n---\napiVersion: probity/v1\nkind: Route\nmetadata: \
         {{name: all}}\nspec: {{receivers: [all]}}\n---\napiVersion: probity/v1\nkind: \
         BurnRatePolicy\nmetadata: {{name: first}}\nspec: {{rules: [{{name: page, severity: page, \
         burnRate: 14.4, long: 1m, short: 5s}}], evidence: {{badRuns: 1, probers: 1}}}}\n"
    );
    for i in 0..alerts {
        text.push_str(
            &PROBE_AND_SLO.replace("NAME", &format!("p{i}")).replace("PORT", &target.to_string()),
        );
    }
    text
}

pub(crate) fn start_prober(
    probity: &Path,
    name: &str,
    dir: &Path,
    servers: &[String],
) -> Result<Process, Error> {
    let config = dir.join(format!("{name}.yaml"));
    let text = format!(
        "name: {name}\ncoordinators: {servers:?}\ndataDir: {}\nallowLoopback: true\n\
         selfCheck: {{route: false, resolver: false}}\n",
        dir.join(name).display()
    );
    std::fs::write(&config, text)?;
    let log = std::fs::File::create(dir.join(format!("{name}.log")))?;
    let child = Command::new(probity)
        .args(["prober", "--insecure", "--config"])
        .arg(config)
        .env("RUST_LOG", "warn")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()?;
    Ok(Process(child))
}

/// Answers each request with the status that `answer` returns for its path and body.
async fn serve(
    listener: TcpListener,
    answer: impl Fn(&str, &[u8]) -> u16 + Clone + Send + 'static,
) {
    while let Ok((stream, _)) = listener.accept().await {
        let answer = answer.clone();
        tokio::spawn(async move {
            // An aborted request shows up as a missing notification.
            let _ = exchange(stream, answer).await;
        });
    }
}

async fn exchange(
    mut stream: TcpStream,
    answer: impl Fn(&str, &[u8]) -> u16,
) -> std::io::Result<()> {
    let (mut request, mut end) = (Vec::new(), None);
    let body = loop {
        if stream.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
        end = end.or_else(|| request.windows(4).position(|w| w == b"\r\n\r\n").map(|at| at + 4));
        let Some(end) = end else { continue };
        let head = String::from_utf8_lossy(&request[..end]).to_ascii_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length: usize = length.and_then(|n| n.parse().ok()).unwrap_or(0);
        if request.len() >= end + length {
            break end;
        }
    };
    let head = String::from_utf8_lossy(&request[..body]).into_owned();
    let path = head.split(' ').nth(1).unwrap_or_default();
    let status = answer(path, &request[body..]);
    let text = format!("HTTP/1.1 {status} x\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    stream.write_all(text.as_bytes()).await
}

/// Answers a request as the probed target: returns status 500, and records when the probe first
/// failed.
fn fail(times: &Shared, path: &str) -> u16 {
    let probe = path.trim_start_matches('/').to_owned();
    lock(times).failed.entry(probe).or_insert_with(Instant::now);
    500
}

/// Answers a notification as the receiver, and records how long ago the alert's probe failed.
fn take_notification(times: &Shared, body: &[u8]) -> u16 {
    let event: Value = serde_json::from_slice(body).unwrap_or_default();
    let name = event["data"]["labels"]["slo"].as_str().unwrap_or_default();
    let mut times = lock(times);
    if let Some(failed) = times.failed.get(name).copied()
        && event["data"]["status"] == "firing"
    {
        times.notified.entry(name.to_owned()).or_insert(failed.elapsed().as_secs_f64());
    }
    200
}
