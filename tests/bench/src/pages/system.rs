//! The system whose web pages are measured: three coordinators, a prober in each of three zones,
//! and many probes in twenty namespaces. Some probes fail and fire paging alerts.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use probity_rpc::client::request_id;
use probity_rpc::v1::{ApplyRequest, ReadRequest, SourceFile};
use probity_test_support::free_ports;
use serde_json::Value;
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::cluster::{Cluster, Process};

pub(crate) type Error = Box<dyn std::error::Error>;

const ZONES: [&str; 3] = ["fra", "iad", "sin"];
const NAMESPACES: usize = 20;
/// How many of the benchmark's probes fail. The failing probes come first in the list, and run in
/// all zones. The healthy probes run in one zone each.
pub(super) const FAILING: usize = 5;
const PROBES_PER_APPLY: usize = 1_000;
/// How long the probes can take to get their verdicts.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(65);

pub(super) struct System {
    /// The HTTP address of the cluster's leader.
    pub(super) address: String,
    pub(super) pid: u32,
    _parts: (Vec<Process>, Cluster, TempDir),
}

/// The namespace and the name of a probe.
pub(super) fn probe_name(i: usize) -> (String, String) {
    (format!("team-{}", i % NAMESPACES), format!("service-{}-check-{i}", i % 200))
}

impl System {
    pub(super) async fn start(probity: &Path, probes: usize) -> Result<System, Error> {
        let target = TcpListener::bind("127.0.0.1:0").await?;
        let ports = (target.local_addr()?.port(), free_ports(1)[0]);
        tokio::spawn(async move { while target.accept().await.is_ok() {} });
        let (cluster, dir) = (Cluster::start(probity).await?, tempfile::tempdir()?);
        let probers =
            ZONES.iter().map(|zone| start_prober(probity, dir.path(), &cluster, zone, ""));
        let probers = probers.collect::<Result<Vec<_>, _>>()?;
        wait_for(&cluster, "the probers", |status| status["probers"]["alive"] == ZONES.len())
            .await?;
        for first in (0..probes).step_by(PROBES_PER_APPLY) {
            let numbers = first..probes.min(first + PROBES_PER_APPLY);
            apply(&cluster, numbers.map(|i| probe(i, ports)).collect()).await?;
        }
        // On a busy machine, a few runs are missed.
        let enough = (probes - FAILING - probes / 100) as u64;
        let is_judged = |status: &Value| status["checks"]["up"].as_u64() >= Some(enough);
        let status = wait_for(&cluster, "the verdicts", is_judged).await?;
        let leader = cluster.leader().await?;
        let mut members = status["members"].as_array().into_iter().flatten();
        let member = members.find(|member| member["address"] == cluster.servers[leader]);
        let address = member.and_then(|m| m["httpAddress"].as_str()).ok_or("no HTTP address")?;
        let pid = cluster.members[leader].0.id();
        Ok(System { address: address.to_owned(), pid, _parts: (probers, cluster, dir) })
    }
}

fn probe(i: usize, (open, closed): (u16, u16)) -> String {
    let (namespace, name) = probe_name(i);
    let (port, interval, count) = if i < FAILING { (closed, 3, 3) } else { (open, 15, 1) };
    let alerts = if i < FAILING { ", alerts: [{downFor: 3s, severity: page}]" } else { "" };
    format!(
        "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}, namespace: \
         {namespace}, labels: {{service: service-{}}}}}\nspec: {{interval: {interval}s, timeout: \
         2s, target: '127.0.0.1:{port}', tcp: {{}}, placement: {{count: {count}}}{alerts}}}\n",
        i % 200
    )
}

pub(crate) async fn apply(cluster: &Cluster, text: String) -> Result<(), Error> {
    let request = ApplyRequest {
        request_id: request_id(),
        files: vec![SourceFile { name: "bench.yaml".to_owned(), text }],
        default_namespace: "default".to_owned(),
        ..ApplyRequest::default()
    };
    let reply = cluster.operator().call(async |mut c| c.apply(request.clone()).await).await?;
    reply.problems.first().map_or(Ok(()), |problem| Err(format!("{problem:?}").into()))
}

/// Reads the status until it meets a condition.
pub(crate) async fn wait_for(
    cluster: &Cluster,
    what: &str,
    is_met: impl Fn(&Value) -> bool,
) -> Result<Value, Error> {
    let request = ReadRequest { path: "/api/v1/status".to_owned(), stale: false };
    let (mut operator, began) = (cluster.operator(), Instant::now());
    loop {
        let reply = operator.read(async |mut c| c.read(request.clone()).await).await?;
        let status: Value = serde_json::from_str(&reply.json)?;
        if is_met(&status) {
            return Ok(status);
        }
        if began.elapsed() > VERDICT_TIMEOUT {
            return Err(format!("waited in vain for {what}: {}", status["checks"]).into());
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

/// `more` has further lines of the configuration.
pub(crate) fn start_prober(
    probity: &Path,
    dir: &Path,
    cluster: &Cluster,
    zone: &str,
    more: &str,
) -> Result<Process, Error> {
    Ok(Process(prober_command(probity, dir, cluster, zone, more)?.spawn()?))
}

/// Writes a prober's configuration, and returns the command that starts it.
pub(crate) fn prober_command(
    probity: &Path,
    dir: &Path,
    cluster: &Cluster,
    zone: &str,
    more: &str,
) -> Result<Command, Error> {
    let config = dir.join(format!("{zone}.yaml"));
    let text = format!(
        "name: {zone}-1\nlabels: {{zone: {zone}}}\ncoordinators: {:?}\ndataDir: {}\n\
         allowLoopback: true\nselfCheck: {{route: false, resolver: false}}\n{more}",
        cluster.servers,
        dir.join(zone).display()
    );
    std::fs::write(&config, text)?;
    let mut command = Command::new(probity);
    command.args(["prober", "--insecure", "--config"]).arg(config).env("RUST_LOG", "error");
    command.stdin(Stdio::null()).stdout(Stdio::null());
    Ok(command)
}
