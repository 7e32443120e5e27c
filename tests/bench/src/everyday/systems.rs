//! Starts the systems of the benchmark `everyday`. Each requests every URL three times a minute.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use probity_rpc::client::Operator;
use probity_rpc::v1::ReadRequest;
use probity_test_support::free_ports;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::site::Site;
use super::usage::Part;
use crate::cluster::{Cluster, Process};
use crate::pages::system::{Error, apply, prober_command, wait_for};
use crate::target::{answers, spawn_quiet};

const ZONES: [&str; 3] = ["a", "b", "c"];
const PROBES_PER_FILE: usize = 1_000;
/// A namespace holds at most 20,000 resources.
const PROBES_PER_NAMESPACE: usize = 10_000;

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(super) enum Kind {
    Up,
    Cluster,
    Prometheus,
}

/// Where a system tells how many runs it has made.
enum Account {
    Up(String),
    Cluster(Cluster),
    Prometheus(u16),
}

pub(super) struct System {
    pub(super) parts: Vec<Part>,
    _processes: Vec<Process>,
    account: Account,
    _dir: TempDir,
}

impl System {
    pub(super) async fn start(kind: Kind, probity: &Path, site: &Site) -> Result<Self, Error> {
        let dir = tempfile::tempdir()?;
        match kind {
            Kind::Up => start_up(probity, dir, site).await,
            Kind::Cluster => start_cluster(probity, dir, site).await,
            Kind::Prometheus => start_prometheus(dir, site).await,
        }
    }

    /// A line with the runs since the start.
    pub(super) async fn count_runs(&self) -> Result<String, Error> {
        let (name, mut operator) = match &self.account {
            Account::Up(at) => {
                ("up", Operator::new(vec![at.clone()], None, Duration::from_secs(30)))
            }
            Account::Cluster(cluster) => ("cluster", cluster.operator()),
            Account::Prometheus(port) => {
                let mut query = Command::new("promtool");
                query.args(["query", "instant", "-o", "json", &format!("http://127.0.0.1:{port}")]);
                let output = query.arg("sum(sum_over_time(probe_success[1d]))").output()?;
                let found: Value = serde_json::from_slice(&output.stdout)?;
                let good = found[0]["value"][1].as_str().unwrap_or("0");
                return Ok(format!("Prometheus: {good} good runs"));
            }
        };
        let request = ReadRequest { path: "/api/v1/status".to_owned(), stale: false };
        let reply = operator.read(async |mut c| c.read(request.clone()).await).await?;
        let runs = &serde_json::from_str::<Value>(&reply.json)?["runs"];
        Ok(format!(
            "{name}: {} good runs, {} bad, {} unexplained, missed: {}",
            runs["good"], runs["bad"], runs["unexplained"], runs["missed"]
        ))
    }
}

fn part(name: &'static str, processes: &[Process], servers: &[String]) -> Part {
    Part { name, pids: processes.iter().map(|p| p.0.id()).collect(), servers: servers.to_vec() }
}

fn probe_files(urls: &[String]) -> Vec<String> {
    let probe = |(i, url)| {
        let team = i / PROBES_PER_NAMESPACE;
        format!(
            "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: service-{i}, namespace: \
             team-{team}}}\nspec: {{interval: 60s, target: '{url}', placement: {{count: 3}}, \
             alerts: [{{downFor: 5m}}]}}\n"
        )
    };
    let probes: Vec<String> = urls.iter().enumerate().map(probe).collect();
    probes.chunks(PROBES_PER_FILE).map(<[String]>::concat).collect()
}

async fn start_up(probity: &Path, dir: TempDir, site: &Site) -> Result<System, Error> {
    std::fs::write(dir.path().join("probes.yaml"), probe_files(&site.urls).concat())?;
    let ports = free_ports(2);
    let mut up = Command::new(probity.canonicalize()?);
    up.current_dir(dir.path()).args(["up", "-f", "probes.yaml"]).envs(site.trust.clone());
    up.args(["--http-port", &ports[0].to_string(), "--grpc-port", &ports[1].to_string()]);
    let processes = vec![spawn_quiet(&mut up)?];
    answers("127.0.0.1", ports[1]).await?;
    let server = format!("127.0.0.1:{}", ports[1]);
    let parts = vec![part("probity up", &processes, std::slice::from_ref(&server))];
    Ok(System { parts, _processes: processes, account: Account::Up(server), _dir: dir })
}

async fn start_cluster(probity: &Path, dir: TempDir, site: &Site) -> Result<System, Error> {
    let cluster = Cluster::start(probity).await?;
    let mut probers = Vec::new();
    for zone in ZONES {
        let mut prober = prober_command(probity, dir.path(), &cluster, zone, "")?;
        probers.push(Process(prober.envs(site.trust.clone()).spawn()?));
    }
    wait_for(&cluster, "the probers", |status| status["probers"]["alive"] == ZONES.len()).await?;
    for file in probe_files(&site.urls) {
        apply(&cluster, file).await?;
    }
    let parts = vec![
        part("3 coordinators", &cluster.members, &cluster.servers),
        part("3 probers", &probers, &cluster.servers),
    ];
    Ok(System { parts, _processes: probers, account: Account::Cluster(cluster), _dir: dir })
}

async fn start_prometheus(dir: TempDir, site: &Site) -> Result<System, Error> {
    let ports = free_ports(2);
    let exporter = format!("127.0.0.1:{}", ports[0]);
    let job = |zone| {
        json!({
            "job_name": zone,
            "scrape_interval": "1m",
            "metrics_path": "/probe",
            "static_configs": [{"targets": site.urls}],
            "relabel_configs": [
                {"source_labels": ["__address__"], "target_label": "__param_target"},
                {"source_labels": ["__address__"], "target_label": "instance"},
                {"target_label": "__address__", "replacement": exporter},
            ],
        })
    };
    let module = json!({"prober": "http", "http": {"preferred_ip_protocol": "ip4"}});
    let mut processes = Vec::new();
    for (program, port, config) in [
        ("prometheus-blackbox-exporter", ports[0], json!({"modules": {"http_2xx": module}})),
        ("prometheus", ports[1], json!({"scrape_configs": ZONES.map(job)})),
    ] {
        std::fs::write(dir.path().join(format!("{program}.yml")), config.to_string())?;
        let mut command = Command::new(program);
        command.current_dir(dir.path()).arg(format!("--config.file={program}.yml"));
        command.arg(format!("--web.listen-address=127.0.0.1:{port}")).envs(site.trust.clone());
        if program == "prometheus" {
            command.arg("--storage.tsdb.path=data");
        }
        let started = spawn_quiet(&mut command);
        processes.push(started.map_err(|e| format!("cannot start {program}: {e}"))?);
        answers("127.0.0.1", port).await?;
    }
    let parts = vec![part("Prometheus, blackbox_exporter", &processes, &[exporter])];
    Ok(System { parts, _processes: processes, account: Account::Prometheus(ports[1]), _dir: dir })
}
