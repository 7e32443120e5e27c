//! Measures a prober under load.
//!
//! The benchmark measures the full cost of a run, from scheduling to reporting. That includes
//! assertions, disk writes, metrics, and traces of bad runs. As a baseline, a minimal client sends
//! the same requests in a loop. The benchmark also measures how punctually runs start, how much
//! memory a probe needs, and whether the costs depend on the number of probes.
//!
//! The prober runs in its own process. The benchmark's process acts as the coordinator, the trace
//! collector and the load generator. The targets are nginx and the DNS server knot.

mod capture;
mod measurements;
mod ping;
mod sink;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use probity_proto::slots::Schedule;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{AssignmentSpec, CheckSpec};
use probity_resources::{SourceFile, parse};
use probity_test_support::free_ports;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::bare::Kind;
use crate::cluster::Process;
use crate::stats::cpu_seconds;
use crate::target::{self, ADDRESSES};
use measurements::{measure_cost, measure_lag, measure_scaling, soak};
pub(crate) use ping::{compare, flood};
use sink::{Sink, now_us};

type Error = Box<dyn std::error::Error>;

/// The pattern that a good response body matches.
pub(crate) const BODY_PATTERN: &str = r#""status":\s*"ok""#;
/// One in this many HTTP runs fails on purpose, and is traced. Such a run expects a body that the
/// target does not send.
const BAD_ONE_IN: usize = 100;
/// The delay between assigning the checks and their first slots.
const START_DELAY_US: i64 = 2_000_000;
/// The time between the first slots and the measurement.
const WARM_UP: Duration = Duration::from_secs(2);

/// A part of the benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Part {
    /// Compare the CPU time of HTTP, TCP and DNS runs with that of a minimal client
    Cost,
    /// Measure the delay between a run's planned and actual start, at 5,000 runs/s
    Lag,
    /// Show whether the cost stays flat from 100 to 100,000 probes: CPU per run, and memory per
    /// probe
    Flat,
    /// Measure pings. Count the lost pings, compare the CPU time with that of fping, and check the
    /// round-trip times against a packet capture
    Icmp,
}

/// The options of the benchmark.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) parts: Vec<Part>,
    pub(crate) seconds: u64,
    pub(crate) rounds: usize,
    pub(crate) rate: u64,
    pub(crate) soak_minutes: u64,
}

/// Whether the benchmark measures only pings. In that case it needs neither the `probity` binary
/// nor any target servers.
pub(crate) fn only_pings(parts: &[Part], soak_minutes: u64) -> bool {
    soak_minutes == 0 && parts.iter().all(|part| *part == Part::Icmp)
}

pub(crate) async fn run(probity: &Path, options: &Options) -> Result<(), Error> {
    println!(
        "load average {}",
        std::fs::read_to_string("/proc/loadavg").unwrap_or_default().trim()
    );
    if only_pings(&options.parts, options.soak_minutes) {
        return ping::run(options).await;
    }
    let dir = tempfile::tempdir()?;
    let ports = free_ports(2);
    let addresses = target::addresses(ADDRESSES);
    let _nginx = target::nginx(dir.path(), &addresses, ports[0])
        .map_err(|e| format!("nginx is not installed (Debian: nginx-light): {e}"))?;
    target::answers("127.0.0.1", ports[0]).await?;
    let knot = target::knot(dir.path(), ports[1]);
    if knot.is_ok() {
        target::resolves(ports[1]).await?;
    }
    let targets = Targets { addresses, web: ports[0], dns: knot.is_ok().then_some(ports[1]) };
    if options.soak_minutes > 0 {
        return soak(probity, &targets, options).await;
    }
    for part in &options.parts {
        match part {
            Part::Cost => measure_cost(probity, &targets, options).await?,
            Part::Lag => measure_lag(probity, &targets, options).await?,
            Part::Flat => measure_scaling(probity, &targets, options).await?,
            Part::Icmp => ping::run(options).await?,
        }
    }
    Ok(())
}

struct Targets {
    addresses: Vec<String>,
    web: u16,
    dns: Option<u16>,
}

impl Targets {
    /// The addresses for a kind of probe.
    fn of(&self, kind: Kind) -> Vec<String> {
        match (kind, self.dns) {
            (Kind::Dns, Some(port)) => vec![format!("127.0.0.1:{port}")],
            _ => self.addresses.iter().map(|a| format!("{a}:{}", self.web)).collect(),
        }
    }

    /// The check of probe number `i`.
    fn check(&self, kind: Kind, i: usize) -> Result<CheckSpec, Error> {
        let of_kind = self.of(kind);
        let address = &of_kind[i % of_kind.len()];
        let pattern =
            if i % BAD_ONE_IN == BAD_ONE_IN - 1 { "nothing like it" } else { BODY_PATTERN };
        let spec = match kind {
            Kind::Http => format!(
                "target: 'http://{address}/', http: {{expect: {{status: [2xx], body: [{{matches: \
                 '{pattern}'}}]}}}}"
            ),
            Kind::Tcp => format!("target: '{address}', tcp: {{}}"),
            Kind::Dns => format!(
                "target: '{address}', dns: {{name: www.bench.test, server: '{address}', expect: \
                 {{rcodes: [NOERROR]}}}}"
            ),
        };
        check(&spec)
    }

    /// Creates `count` assignments for the prober. Each runs one check every `interval_us`
    /// microseconds. Their start times are spread evenly over that interval.
    fn assignments(
        &self,
        kind: Kind,
        count: usize,
        interval_us: u64,
        first_id: u64,
    ) -> Result<Vec<AssignmentSpec>, Error> {
        let distinct: Vec<CheckSpec> = (0..count.min(ADDRESSES * BAD_ONE_IN))
            .map(|i| self.check(kind, i))
            .collect::<Result<_, _>>()?;
        let from_us = now_us() + START_DELAY_US;
        let assignment = |i: usize| {
            // Phases are whole milliseconds, as the coordinator makes them.
            let phase_us = i as u64 * interval_us / count as u64 / 1_000 * 1_000;
            AssignmentSpec {
                id: first_id + i as u64,
                check: format!("default/bench/target-{i}"),
                generation: 1,
                spec: Some(distinct[i % distinct.len()].clone()),
                interval_us,
                phase_us,
                from_us,
                next_n: Schedule { interval_us, phase_us }.first_at_or_after(from_us),
                ..AssignmentSpec::default()
            }
        };
        Ok((0..count).map(assignment).collect())
    }
}

/// Converts the `spec` of a probe to a check, as the coordinator does.
fn check(spec: &str) -> Result<CheckSpec, Error> {
    let text = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: bench}}\nspec: {{interval: 10s, \
         timeout: 5s, {spec}}}\n"
    );
    let parsed = parse(&[SourceFile { name: "bench.yaml".to_owned(), text }], "default");
    if let Some(problem) = parsed.problems.first() {
        return Err(format!("{}: {} ({})", problem.path, problem.message, problem.hint).into());
    }
    let probe = parsed.resources.into_iter().find_map(|r| {
        if let Some(Spec::Probe(probe)) = r.resource.spec { Some(probe) } else { None }
    });
    let probe = probe.ok_or("no probe")?;
    Ok(probity_proto::lower::check_spec(
        &probe,
        &probe.targets.first().cloned().unwrap_or_default(),
    )?)
}

/// A prober with its coordinator and trace collector.
struct Running {
    _dir: TempDir,
    process: Process,
    sink: Sink,
    http: u16,
}

impl Running {
    async fn start(probity: &Path, flush_us: u64) -> Result<Running, Error> {
        let dir = tempfile::tempdir()?;
        let (sink, coordinator) = Sink::start(flush_us).await?;
        let http = free_ports(1)[0];
        let config = dir.path().join("prober.yaml");
        let text = format!(
            "name: bench\ncoordinators: [\"127.0.0.1:{coordinator}\"]\ndataDir: {}/data\nlisten: \
             {{http: \"127.0.0.1:{http}\"}}\nallowLoopback: true\nselfCheck: {{route: false, \
             resolver: false}}\n",
            dir.path().display()
        );
        std::fs::write(&config, text)?;
        let collector = collector().await?;
        let child = Command::new(probity)
            .args(["prober", "--insecure", "--config"])
            .arg(&config)
            .env("RUST_LOG", "error")
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://127.0.0.1:{collector}"))
            .env("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()?;
        let process = Process(child);
        target::answers("127.0.0.1", http).await?;
        Ok(Running { _dir: dir, process, sink, http })
    }

    fn pid(&self) -> u32 {
        self.process.0.id()
    }

    /// Reads the prober's metrics, and returns two counts: runs with an expected result, and all
    /// other runs.
    async fn counts(&self) -> Result<Counts, Error> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.http)).await?;
        stream
            .write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
            .await?;
        let mut text = String::new();
        stream.read_to_string(&mut text).await?;
        if !text.starts_with("HTTP/1.1 200") {
            return Err(format!("the prober refused to show its metrics: {text}").into());
        }
        let mut counts = Counts::default();
        for line in text.lines().filter(|l| l.starts_with("probity_probe_runs_total")) {
            let n = line.rsplit(' ').next().and_then(|n| n.parse::<u64>().ok()).unwrap_or(0);
            if line.contains("reason=\"body_mismatch\"") || line.contains("outcome=\"good\"") {
                counts.expected += n;
            } else {
                counts.others += n;
            }
        }
        Ok(counts)
    }

    /// Measures the running prober for `seconds`. Returns the CPU microseconds per run, the runs
    /// per second, and the number of runs that were missed or had an unexpected result.
    async fn measure(&self, seconds: u64) -> Result<(f64, f64, u64), Error> {
        let (before, cpu, start) = (self.counts().await?, cpu_seconds(self.pid()), Instant::now());
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let (after, used, took) =
            (self.counts().await?, cpu_seconds(self.pid()) - cpu, start.elapsed().as_secs_f64());
        let runs = after.expected - before.expected;
        Ok((used * 1e6 / runs as f64, runs as f64 / took, after.others - before.others))
    }
}

#[derive(Debug, Default)]
struct Counts {
    expected: u64,
    others: u64,
}

/// An OTLP collector that accepts everything and stores nothing.
async fn collector() -> std::io::Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service = hyper::service::service_fn(
                |request: http::Request<hyper::body::Incoming>| async move {
                    let _ = http_body_util::BodyExt::collect(request.into_body()).await;
                    Ok::<_, std::convert::Infallible>(http::Response::new(http_body_util::Empty::<
                        bytes::Bytes,
                    >::new(
                    )))
                },
            );
            tokio::spawn(
                hyper::server::conn::http1::Builder::new()
                    .serve_connection(hyper_util::rt::TokioIo::new(stream), service),
            );
        }
    });
    Ok(port)
}

/// Runs a minimal client against `targets`, as a baseline for the prober's cost. Returns two
/// numbers: microseconds of processor time per request, and requests per second.
async fn bare(kind: Kind, targets: &Targets, seconds: u64, rate: u64) -> Result<(f64, f64), Error> {
    let addresses = targets.of(kind);
    let kind = format!("{kind:?}").to_lowercase();
    let output = tokio::process::Command::new(std::env::current_exe()?)
        .args(["bare", &kind, "--seconds", &seconds.to_string(), "--rate", &rate.to_string()])
        .args(&addresses)
        .output()
        .await?;
    let text = String::from_utf8(output.stdout)?;
    let numbers: Vec<f64> = text.split_whitespace().filter_map(|n| n.parse().ok()).collect();
    let [made, took, cpu_us] = numbers[..] else {
        return Err(
            format!("the bare loop failed: {}", String::from_utf8_lossy(&output.stderr)).into()
        );
    };
    Ok((cpu_us, made / took))
}
