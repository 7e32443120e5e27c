//! Measures what SLOs cost: many of them on probes, many on Prometheus, and the past of a new one.
//!
//! The samples that Prometheus loads come from its query log. Sloth's share is one evaluation of
//! its seven rules for the windows from 5 minutes to 3 days, which it repeats each minute. Its rule
//! for the whole period is left out, in its favour.

mod prometheus;
mod scale;

use std::path::Path;
use std::time::{Duration, Instant};

use probity_rpc::v1::ReadRequest;
use serde_json::Value;
use tokio::net::TcpListener;

use self::prometheus::{PATIENCE, Prometheus};
use crate::cluster::Cluster;
use crate::pages::system::{Error, apply, start_prober, wait_for};
use crate::stats::{cpu_seconds, print_table, rss_mib};

const DAY: i64 = 86_400;
const PROBES_PER_APPLY: usize = 500;
const SLOTH_WINDOWS: [&str; 7] = ["5m", "30m", "1h", "2h", "6h", "1d", "3d"];
/// The service whose past is read has this many pods, each with two series.
const PODS: i64 = 10;

/// The parts of the benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Part {
    Probes,
    Samples,
    History,
    Traffic,
    Groups,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The parts to measure; all but probes need prometheus and promtool
    #[arg(
        long,
        value_delimiter = ',',
        value_enum,
        default_value = "probes,samples,history,traffic,groups"
    )]
    parts: Vec<Part>,
    /// Number of SLOs on probes
    #[arg(long, default_value_t = 10_000)]
    probes: usize,
    /// Number of SLOs on Prometheus
    #[arg(long, default_value_t = 500)]
    services: usize,
    /// Number of groups in the largest run; each SLO has 200
    #[arg(long, default_value_t = 10_000)]
    groups: usize,
    /// Minutes in which samples are counted; the reads of Probity repeat after 10
    #[arg(long, default_value_t = 10)]
    minutes: u32,
}

pub(crate) async fn run(probity: &Path, options: Options) -> Result<(), Error> {
    for part in &options.parts {
        match part {
            Part::Probes => on_probes(probity, options.probes.max(1)).await?,
            Part::Samples => {
                samples(probity, options.services.max(1), options.minutes.max(1)).await?
            }
            Part::History => history(probity).await?,
            Part::Traffic => scale::traffic(probity, options.minutes.max(1)).await?,
            Part::Groups => scale::groups(probity, options.groups).await?,
        }
    }
    Ok(())
}

fn slo(name: &str, namespace: &str, part: &str, total: &str) -> String {
    format!(
        "---\napiVersion: openslo/v1\nkind: SLO\nmetadata: {{name: {name}, annotations: \
         {{probity/namespace: {namespace}}}}}\nspec: {{service: {name}, indicator: {{spec: \
         {{ratioMetric: {{{part}, total: {total}}}}}}}, timeWindow: [{{duration: 30d, isRolling: \
         true}}], objectives: [{{target: 0.999}}]}}\n"
    )
}

pub(crate) fn probe_with_slo(i: usize, address: std::net::SocketAddr) -> String {
    let (name, namespace) = (format!("web-{i}"), format!("team-{}", i % 20));
    let runs = format!("{{metricSource: {{type: probity, spec: {{probe: {name}}}}}}}");
    format!(
        "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}, namespace: \
         {namespace}}}\nspec: {{interval: 30s, target: '{address}', tcp: {{}}}}\n{}",
        slo(&name, &namespace, &format!("good: {runs}"), &runs)
    )
}

fn row(cells: &[&str]) -> Vec<String> {
    cells.iter().map(|cell| (*cell).to_owned()).collect()
}

async fn on_probes(probity: &Path, count: usize) -> Result<(), Error> {
    let target = TcpListener::bind("127.0.0.1:0").await?;
    let address = target.local_addr()?;
    tokio::spawn(async move { while target.accept().await.is_ok() {} });
    let (cluster, dir) = (Cluster::start(probity).await?, tempfile::tempdir()?);
    let _prober = start_prober(probity, dir.path(), &cluster, "fra", "")?;
    let both = |i| probe_with_slo(i, address);
    for first in (0..count).step_by(PROBES_PER_APPLY) {
        apply(&cluster, (first..count.min(first + PROBES_PER_APPLY)).map(both).collect()).await?;
    }
    let enough = (count - count / 100) as u64;
    wait_for(&cluster, "the verdicts", |s| s["checks"]["up"].as_u64() >= Some(enough)).await?;
    let pid = cluster.members[cluster.leader().await?].0.id();
    let (before, began) = (cpu_seconds(pid), Instant::now());
    tokio::time::sleep(Duration::from_secs(60)).await;
    let cpu = 100.0 * (cpu_seconds(pid) - before) / began.elapsed().as_secs_f64();
    print_table(&[
        row(&["SLOs on probes", "Leader's CPU", "Leader's memory"]),
        row(&[&count.to_string(), &format!("{cpu:.1} %"), &format!("{:.0} MiB", rss_mib(pid))]),
    ]);
    Ok(())
}

/// Sloth's queries for the errors and for all requests of a service.
fn queries(service: &str) -> [String; 2] {
    [",code=~\"5..\"", ""].map(|code| {
        format!("sum(rate(requests_total{{job=\"{service}\"{code}}}[{{{{.window}}}}]))")
    })
}

fn slo_on_prometheus(service: &str, port: u16) -> String {
    let [bad, total] = queries(service).map(|query| {
        let spec = format!("{{query: '{query}', url: 'http://127.0.0.1:{port}'}}");
        format!("{{metricSource: {{type: Prometheus, spec: {spec}}}}}")
    });
    slo(service, "default", &format!("bad: {bad}"), &total)
}

async fn samples(probity: &Path, count: usize, minutes: u32) -> Result<(), Error> {
    let services: Vec<String> = (0..count).map(|i| format!("service-{i}")).collect();
    let now = jiff::Timestamp::now().as_second();
    // The samples go on into the future, so that no target must be scraped.
    let times = (now - 3 * DAY..now + 3_600 + 60 * i64::from(minutes)).step_by(60);
    let prometheus = Prometheus::start(|file| {
        for (service, (code, each)) in
            services.iter().flat_map(|s| [(s, (200, 999)), (s, (500, 1))])
        {
            for (i, at) in times.clone().enumerate() {
                let value = i * each;
                writeln!(file, "requests_total{{job=\"{service}\",code=\"{code}\"}} {value} {at}")?;
            }
        }
        Ok(())
    });
    let (prometheus, cluster) = (prometheus.await?, Cluster::start(probity).await?);
    apply(&cluster, services.iter().map(|s| slo_on_prometheus(s, prometheus.port)).collect())
        .await?;
    for service in &services {
        wait_for_past(&cluster, service).await?;
    }
    let pid = cluster.members[cluster.leader().await?].0.id();
    let (before, cpu_before) = (prometheus.loaded_samples()?, cpu_seconds(pid));
    tokio::time::sleep(Duration::from_secs(60) * minutes).await;
    let own = (prometheus.loaded_samples()? - before) / u64::from(minutes);
    let cpu = 100.0 * (cpu_seconds(pid) - cpu_before) / f64::from(60 * minutes);
    drop(cluster);
    let before = prometheus.loaded_samples()?;
    for (service, window) in services.iter().flat_map(|s| SLOTH_WINDOWS.map(|window| (s, window))) {
        let rule = queries(service).join("/").replace("{{.window}}", window);
        let encoded: String = rule.bytes().map(|byte| format!("%{byte:02X}")).collect();
        prometheus.get(&format!("/api/v1/query?query={encoded}")).await?;
    }
    let sloth = prometheus.loaded_samples()? - before;
    print_table(&[
        row(&["SLOs on Prometheus", "Samples/min: Probity", "Sloth", "Leader's CPU"]),
        row(&[&count.to_string(), &own.to_string(), &sloth.to_string(), &format!("{cpu:.1} %")]),
    ]);
    Ok(())
}

/// Each pod is scraped every 15 s, and restarts once a day, a minute after the one before it.
async fn history(probity: &Path) -> Result<(), Error> {
    let start = jiff::Timestamp::now().as_second() - 30 * DAY + 3_600;
    let mut errors = 0;
    let prometheus = Prometheus::start(|file| {
        for (pod, code) in (0..PODS).flat_map(|pod| [(pod, 200), (pod, 500)]) {
            let mut value = 0;
            for second in (0..30 * DAY - 3_600).step_by(15) {
                let events = if code == 200 { 150 } else { i64::from(second % 150 == 135) };
                errors += if code == 500 { events } else { 0 };
                value = if second % DAY == 30_000 + 60 * pod { events } else { value + events };
                let labels = format!("job=\"shop\",instance=\"pod-{pod}\",code=\"{code}\"");
                writeln!(file, "requests_total{{{labels}}} {value} {}", start + second)?;
            }
        }
        Ok(())
    });
    let (prometheus, cluster) = (prometheus.await?, Cluster::start(probity).await?);
    let began = Instant::now();
    apply(&cluster, slo_on_prometheus("shop", prometheus.port)).await?;
    let status = wait_for_past(&cluster, "shop").await?;
    let seconds = format!("{:.1} s", began.elapsed().as_secs_f64());
    let counted = status["amounts"]["bad"].to_string();
    print_table(&[
        row(&["Series", "30 days read in", "Bad events: true", "counted"]),
        row(&[&(2 * PODS).to_string(), &seconds, &errors.to_string(), &counted]),
    ]);
    Ok(())
}

/// Returns the status of an SLO once its past is read.
async fn wait_for_past(cluster: &Cluster, name: &str) -> Result<Value, Error> {
    let path = format!("/api/v1/slos/default/{name}");
    let (request, began) = (ReadRequest { path, stale: false }, Instant::now());
    let mut operator = cluster.operator();
    while began.elapsed() < PATIENCE {
        let reply = operator.read(async |mut c| c.read(request.clone()).await).await?;
        let status = serde_json::from_str::<Value>(&reply.json)?["status"].take();
        if status["progressPpm"].is_null() {
            return Ok(status);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Err(format!("waited in vain for the past of {name}").into())
}
