//! Measures large SLOs on `probity up`: the bytes that one with many series reads, and what many
//! groups with full windows cost.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use probity_test_support::free_ports;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::prometheus::{PATIENCE, Prometheus, get};
use crate::cluster::Process;
use crate::pages::system::Error;
use crate::stats::{cpu_seconds, print_table, rss_mib};

const SERIES: i64 = 8_800;
const ROUTES: usize = 200;

struct Up {
    process: Process,
    _dir: TempDir,
}

impl Up {
    /// Starts `count` SLOs with these annotations on one source, and waits until they are read.
    async fn start(
        probity: &Path,
        source: Value,
        annotations: Value,
        count: usize,
    ) -> Result<Up, Error> {
        let metric =
            |query| json!({"metricSource": {"type": "Prometheus", "spec": {"query": query}}});
        let ratio =
            json!({"bad": metric("requests_total{code='500'}"), "total": metric("requests_total")});
        let slo = |i| {
            json!({
                "apiVersion": "openslo/v1",
                "kind": "SLO",
                "metadata": {"name": format!("shop-{i}"), "annotations": annotations},
                "spec": {
                    "service": "shop",
                    "indicator": {"spec": {"ratioMetric": ratio}},
                    "objectives": [{"target": 0.99}],
                },
            })
        };
        let source = json!({
            "apiVersion": "openslo/v1",
            "kind": "DataSource",
            "metadata": {"name": "prometheus"},
            "spec": {"type": "Prometheus", "connectionDetails": source},
        });
        let dir = tempfile::tempdir()?;
        let all: Value = (0..count).map(slo).chain([source]).collect();
        std::fs::write(dir.path().join("slos.json"), all.to_string())?;
        let ports = free_ports(2);
        let mut command = Command::new(probity.canonicalize()?);
        command.args(["up", "--file=slos.json", &format!("--http-port={}", ports[0])]);
        command.arg(format!("--grpc-port={}", ports[1])).env("HOME", dir.path());
        let process = Process(command.current_dir(dir.path()).stdout(Stdio::null()).spawn()?);
        let began = Instant::now();
        for i in 0..count {
            let path = format!("/api/v1/slos/default/shop-{i}");
            while !get(ports[0], &path).await.is_ok_and(|slo| !slo.contains("progressPpm")) {
                if began.elapsed() > 2 * PATIENCE {
                    return Err("waited in vain for the past of the SLOs".into());
                }
                tokio::time::sleep(Duration::from_secs(5)).await;
            }
        }
        Ok(Up { process, _dir: dir })
    }
}

/// Forwards connections to `port`. Returns its URL, and the bytes of the answers so far.
async fn meter(port: u16) -> Result<(String, Arc<AtomicUsize>), Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let bytes = Arc::new(AtomicUsize::new(0));
    let counted = bytes.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, port, counted.clone()));
        }
    });
    Ok((url, bytes))
}

async fn forward(client: TcpStream, port: u16, bytes: Arc<AtomicUsize>) -> std::io::Result<()> {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) =
        TcpStream::connect(("127.0.0.1", port)).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await });
    let mut buffer = vec![0; 1 << 16];
    while let count @ 1.. = from_server.read(&mut buffer).await? {
        bytes.fetch_add(count, Ordering::Relaxed);
        to_client.write_all(&buffer[..count]).await?;
    }
    Ok(())
}

/// 40 pods have 55 routes with 4 codes. The series with code 200 grow at each scrape, and the
/// others at one in twenty.
pub(super) async fn traffic(probity: &Path, minutes: u32) -> Result<(), Error> {
    let now = jiff::Timestamp::now().as_second();
    let prometheus = Prometheus::start(|file| {
        for series in 0..SERIES {
            let [pod, route] = [series / 220, series / 4 % 55];
            let code = [200, 302, 404, 500][series as usize % 4];
            let labels = format!(
                "job=\"shop\",instance=\"10.42.7.{pod}:8080\",pod=\"shop-7d9f8b6c54-{pod:05}\",\
                 cluster=\"production-eu-central-1\",namespace=\"shop-production\",\
                 route=\"/api/v2/catalogue/{route}/items\",code=\"{code}\""
            );
            let mut value = rand::random_range(0..100_000u32);
            for at in (now - 3_300 + pod % 15..now + 600 + 60 * i64::from(minutes)).step_by(15) {
                let events = rand::random_range(0..20);
                value += if code == 200 { events + 1 } else { u32::from(events == 0) };
                writeln!(file, "requests_total{{{labels}}} {value} {at}")?;
            }
        }
        Ok(())
    });
    let prometheus = prometheus.await?;
    let mut runs = Vec::new();
    for aggregate in [false, true] {
        let (url, bytes) = meter(prometheus.port).await?;
        let source = json!({"url": url, "aggregate": aggregate});
        runs.push((aggregate, bytes, Up::start(probity, source, json!({}), 1).await?));
    }
    runs.iter().for_each(|(_, bytes, _)| bytes.store(0, Ordering::Relaxed));
    tokio::time::sleep(Duration::from_secs(60) * minutes).await;
    let mut rows = vec![["Series", "aggregate", "Answers a day"].map(String::from).to_vec()];
    for (aggregate, bytes, _) in &runs {
        let megabytes = bytes.load(Ordering::Relaxed) as f64 * 1_440.0 / f64::from(minutes) / 1e6;
        rows.push(vec![SERIES.to_string(), aggregate.to_string(), format!("{megabytes:.0} MB")]);
    }
    print_table(&rows);
    Ok(())
}

/// Runs a tenth of `count` groups, and then all. The old samples are as far apart as coarse steps.
pub(super) async fn groups(probity: &Path, count: usize) -> Result<(), Error> {
    let now = jiff::Timestamp::now().as_second();
    let [start, fine] = [now - 32 * 86_400, now - 9 * 3_600];
    let prometheus = Prometheus::start(|file| {
        for route in 0..ROUTES {
            for (code, per_minute) in [(200, 6_000), (500, 1)] {
                for at in (start..fine).step_by(900).chain((fine..now + 3_600).step_by(60)) {
                    let value = (at - start) / 60 * per_minute;
                    writeln!(
                        file,
                        "requests_total{{route=\"/{route}\",code=\"{code}\"}} {value} {at}"
                    )?;
                }
            }
        }
        Ok(())
    });
    let prometheus = prometheus.await?;
    let mut rows = vec![["Groups", "CPU", "Memory"].map(String::from).to_vec()];
    for slos in [count / 10, count].map(|groups| groups.div_ceil(ROUTES)) {
        let source = json!({"url": format!("http://127.0.0.1:{}", prometheus.port)});
        let up = Up::start(probity, source, json!({"probity/group-by": "route"}), slos).await?;
        let pid = up.process.0.id();
        let before = cpu_seconds(pid);
        tokio::time::sleep(Duration::from_secs(60)).await;
        let cpu = format!("{:.1} %", (cpu_seconds(pid) - before) / 0.6);
        rows.push(vec![(slos * ROUTES).to_string(), cpu, format!("{:.0} MiB", rss_mib(pid))]);
    }
    print_table(&rows);
    Ok(())
}
