//! The command `up`: runs a complete single-node Probity in one process, from the same parts as a
//! cluster.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use probity_api::{List, Object, Probe, Slo, Status, Verdict};
use probity_coordinator::CoordinatorConfig;
use probity_coordinator::config::LinkConfig;
use probity_otel::Otel;
use probity_prober::ProberConfig;
use probity_prober::config::SPOOL_AGE_MAX;
use probity_prober::policy::AddressPolicy;
use probity_prober::selfcheck::SelfCheckConfig;
use probity_rpc::v1::{ApplyRequest, SourceFile};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::demo::{Demo, Ports};
use super::fault::injector::OwnInjector;
use super::{apply, describe, get, server, slo};
use crate::api::{Api, items, request_id};
use crate::args::UpArgs;
use crate::cells::{decimal, seconds};
use crate::kind::Kind;
use crate::output::{OUTPUT_CLOSED, print_lines, print_out};
use crate::settings::Settings;
use crate::{Fail, Outcome, exit};

/// How long the probers of `probity up` may keep good outcomes. Each report costs a sync.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// The same for the demo, whose alerts look at a few seconds.
const DEMO_FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// How long `up` waits for the probers to join, and then for verdicts, before it prints its first
/// table of probes.
const VERDICTS_TIMEOUT: Duration = Duration::from_secs(15);
const ZONES: [&str; 3] = ["a", "b", "c"];
const GRPC_PORT: u16 = 7601;
/// The port of the first prober's metrics. The other probers use the next ports.
const PROBER_PORT: u16 = 7602;

/// Runs until Ctrl-C, or until the reader of the output closes the pipe.
pub(super) async fn run(args: UpArgs) -> Outcome {
    let started = Instant::now();
    let name = cluster_name(&args);
    // All parts run in one process, so their internal spans share one service name.
    let otel = server::otel("probity-coordinator", &format!("{name}-1"))?;
    server::begin("warn", &otel);
    let _ = rustls::crypto::ring::default_provider().install_default();
    // The files are read first, so that nothing starts if a file has a mistake.
    let files = super::files::read_files(&args.file)?;
    apply::check_shape(&files)?;
    print_out!(
        "Probity {}, single node, loopback, no TLS: not for production",
        env!("CARGO_PKG_VERSION")
    );
    let stop = server::stop_on_signal();
    let closed = stop.clone();
    tokio::spawn(async move {
        OUTPUT_CLOSED.cancelled().await;
        closed.cancel();
    });
    let mut ports = Ports::default();
    let web = ports.free("web page", args.http_port)?;
    let grpc = ports.free("gRPC API", args.grpc_port)?;
    print_lines(&[
        format!("  web   http://{web}     data  {}", args.data_dir.display()),
        String::new(),
    ]);
    let config = coordinator_config(&args, &name, web, grpc, otel);
    // The coordinator stops after the probers, so that it receives their last results.
    let coordinator_stop = CancellationToken::new();
    let coordinator = probity_coordinator::start(config, coordinator_stop.clone())
        .await
        .map_err(|e| Fail::of(exit::NO, &e))?;
    let system = System {
        args,
        name,
        web,
        grpc,
        ports,
        stop: stop.clone(),
        stops: Stops::default(),
        tasks: TaskTracker::new(),
        probers: JoinSet::new(),
        injector: None,
    };
    let outcome = system.run(files, started).await;
    coordinator_stop.cancel();
    coordinator.wait().await.map_err(|e| Fail::of(exit::NO, &e))?;
    outcome
}

/// Returns the cluster's name: `demo` with `--demo`, otherwise `local`. If the data directory is
/// from an earlier start, returns the earlier name instead. The stored data refers to probers by
/// names such as `demo-a`, so the cluster's name must not change.
fn cluster_name(args: &UpArgs) -> String {
    let kept =
        ["demo", "local"].into_iter().find(|name| args.data_dir.join(format!("{name}-a")).is_dir());
    kept.unwrap_or(if args.demo { "demo" } else { "local" }).to_owned()
}

fn coordinator_config(
    args: &UpArgs,
    name: &str,
    http: SocketAddr,
    grpc: SocketAddr,
    otel: Otel,
) -> CoordinatorConfig {
    CoordinatorConfig {
        cluster: name.to_owned(),
        name: format!("{name}-1"),
        data_dir: args.data_dir.join("coordinator"),
        http,
        grpc,
        advertise: grpc.to_string(),
        initial_members: Default::default(),
        tls: None,
        secrets_dir: secrets_dir(&args.data_dir),
        secrets_need_allow: false,
        targets_dir: Some(args.data_dir.join("targets")),
        heartbeats: Vec::new(),
        http_names: Vec::new(),
        links: LinkConfig { external_url: format!("http://{http}"), ..LinkConfig::default() },
        openid: None,
        status_page: None,
        auto_init: true,
        auto_members: false,
        kubernetes: None,
        address_policy: AddressPolicy::Anywhere,
        proxy: None,
        flush: if args.demo { DEMO_FLUSH_INTERVAL } else { FLUSH_INTERVAL },
        trace_ppm: if args.demo { 1_000_000 } else { probity_core::desired::TRACE_PPM },
        otel,
    }
}

fn secrets_dir(data_dir: &Path) -> Option<PathBuf> {
    Some(data_dir.join("secrets"))
}

/// The cancellation tokens that shut down `probity up`. The fields are cancelled from top to
/// bottom, so the probers stop before the services that they probe. Otherwise the last runs would
/// find closed ports, and count as bad.
#[derive(Default)]
struct Stops {
    probers: CancellationToken,
    /// Stops the prober that runs the fault proxies.
    proxy: CancellationToken,
    shop: CancellationToken,
}

struct System {
    args: UpArgs,
    name: String,
    web: SocketAddr,
    grpc: SocketAddr,
    ports: Ports,
    /// Cancelled when Ctrl-C is pressed, or the output is closed.
    stop: CancellationToken,
    stops: Stops,
    tasks: TaskTracker,
    probers: JoinSet<Result<(), probity_prober::Error>>,
    injector: Option<OwnInjector>,
}

impl System {
    async fn run(mut self, mut files: Vec<SourceFile>, started: Instant) -> Outcome {
        let outcome = self.serve(&mut files, started).await;
        self.stops.probers.cancel();
        let mut failed = self.join_probers(1).await;
        self.stops.proxy.cancel();
        failed = self.join_probers(0).await.or(failed);
        self.stops.shop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        outcome?;
        match failed {
            Some(fail) => Err(fail),
            None => {
                let typed: Vec<String> = std::env::args().skip(1).collect();
                print_out!(
                    "stopped; `{} {}` continues with the same data",
                    invoked(),
                    typed.join(" ")
                );
                Ok(ExitCode::SUCCESS)
            }
        }
    }

    /// Waits until no more than `left` probers are still running. If a prober failed, returns its
    /// error.
    async fn join_probers(&mut self, left: usize) -> Option<Fail> {
        let mut failed = None;
        while self.probers.len() > left
            && let Some(ended) = self.probers.join_next().await
        {
            if let Ok(Err(e)) = ended {
                failed = Some(Fail::of(exit::NO, &e));
            }
        }
        failed
    }

    async fn serve(&mut self, files: &mut Vec<SourceFile>, started: Instant) -> Result<(), Fail> {
        let demo = if self.args.demo { Some(Demo::new(&mut self.ports)?) } else { None };
        if let Some(demo) = &demo {
            demo.start(&self.tasks, &self.stops.shop).await?;
            files.insert(0, demo.resources(self.web));
        }
        self.injector = OwnInjector::start(&self.args)?;
        for (i, zone) in ZONES.into_iter().enumerate() {
            let http = self.ports.free("prober's metrics", PROBER_PORT + i as u16)?;
            // One prober runs the proxies. All probers reach the services through them.
            let has_proxy = zone == ZONES[0];
            let mut proxies = Vec::new();
            if has_proxy {
                proxies.extend(demo.as_ref().map(Demo::proxy));
                proxies.extend(self.args.proxy.iter().cloned());
            }
            let config = self.prober_config(zone, http, proxies)?;
            let stop = if has_proxy { &self.stops.proxy } else { &self.stops.probers };
            self.probers.spawn(probity_prober::run(config, stop.clone()));
            if has_proxy {
                // After a restart, the other probers run their stored checks at once, and would
                // fail them at a closed proxy. A prober opens its HTTP port after its proxies.
                self.run_until_stopped(wait_for_port(http)).await?;
            }
        }
        let mut api = Api::new(&Settings {
            server: vec![self.grpc.to_string()],
            tls_dir: None,
            namespace: "default".to_owned(),
            namespace_given: false,
            stale: false,
            token: None,
        })?;
        self.run_until_stopped(async {
            // Without this wait, apply would warn about each probe, because no prober could run it.
            wait_for_probers(&mut api).await;
            if !files.is_empty() {
                apply_files(&mut api, std::mem::take(files)).await?;
            }
            wait_until_probing(&mut api).await;
            Ok(())
        })
        .await?;
        if self.stop.is_cancelled() {
            return Ok(());
        }
        self.first_screen(&mut api, started).await;
        tokio::select! {
            () = self.stop.cancelled() => {}
            // A prober that ends by itself has failed: report the error, and end.
            Some(Ok(ended)) = self.probers.join_next() => {
                ended.map_err(|e| Fail::of(exit::NO, &e))?;
            }
        }
        print_lines(&["", "stopping: undoing faults and saving results"]);
        Ok(())
    }

    /// Runs `work` until it is done, Ctrl-C is pressed, or a prober fails.
    async fn run_until_stopped(
        &mut self,
        work: impl Future<Output = Result<(), Fail>>,
    ) -> Result<(), Fail> {
        tokio::select! {
            done = work => done,
            () = self.stop.cancelled() => Ok(()),
            Some(Ok(Err(e))) = self.probers.join_next() => Err(Fail::of(exit::NO, &e)),
        }
    }

    fn prober_config(
        &self,
        zone: &str,
        http: SocketAddr,
        proxies: Vec<probity_chaos::ProxyConfig>,
    ) -> Result<ProberConfig, Fail> {
        let name = format!("{}-{zone}", self.name);
        Ok(ProberConfig {
            coordinators: vec![self.grpc.to_string()],
            labels: [("zone".to_owned(), zone.to_owned())].into(),
            data_dir: self.args.data_dir.join(&name),
            http: Some(http),
            http_names: Vec::new(),
            http_token: None,
            tls: None,
            secrets_dir: secrets_dir(&self.args.data_dir),
            secrets_need_allow: false,
            spool_bytes_max: 64 << 20,
            bodies_bytes_max: probity_prober::kinds::BODIES_BYTES_MAX,
            spool_age_max: SPOOL_AGE_MAX,
            // The self-check is off, so that a laptop without a network can still probe itself.
            self_check: SelfCheckConfig::off(),
            // Only one prober injects faults, because all probers share one host. Otherwise the
            // host could get the same fault several times.
            faults_allow: if zone == ZONES[0] {
                self.args.allow_faults.clone()
            } else {
                Vec::new()
            },
            faults_commands: if zone == ZONES[0] {
                self.args.allow_command.clone()
            } else {
                Vec::new()
            },
            injector: match &self.injector {
                Some(injector) => injector.socket.clone(),
                None => probity_host_faults::SOCKET.into(),
            },
            proxies,
            toxiproxy: None,
            address_policy: AddressPolicy::Anywhere,
            otel: server::otel("probity-prober", &name)?,
            blackbox: None,
            name,
        })
    }

    async fn first_screen(&self, api: &mut Api, started: Instant) {
        let Ok(probes) = api.read("/api/v1/probes?checks=false").await else { return };
        print_lines(&get::table(Kind::PROBE, &probes).unwrap_or_default());
        let slos: List<Slo> = api.get("/api/v1/slos").await.unwrap_or_default();
        for item in &slos.items {
            let mut lines = vec![String::new(), slo::headline(item)];
            if let Some(rule) = item.status.rules.first().filter(|_| item.status.target_ppm > 0) {
                let word = if self.args.demo { ": demo rules" } else { "" };
                lines.push(format!(
                    "  a full outage pages after {} ({}x, {}/{}{word})",
                    seconds(rule.full_outage_fires_after_seconds),
                    decimal(rule.burn_rate),
                    window(rule.long_seconds),
                    window(rule.short_seconds),
                ));
            }
            print_lines(&lines);
        }
        let command = invoked();
        let server = if self.grpc.port() == GRPC_PORT {
            String::new()
        } else {
            format!(" --server {}", self.grpc)
        };
        let mut lines = vec![
            String::new(),
            format!("Ready in {}. In another terminal:", seconds(started.elapsed().as_secs_f64())),
        ];
        if items(&probes).is_empty() {
            lines.push(format!(
                "  {command} apply -f FILE{server}    # no probes yet; see {command} explain probe"
            ));
        } else {
            lines.push(format!("  {command} get probes -w{server}"));
        }
        if self.args.demo {
            lines
                .push(format!("  {command} drill shop-http{server}            # what would page?"));
            lines.push(format!("  {command} gameday run shop-outage{server}    # 1 minute"));
        }
        lines.push("Ctrl-C stops everything.".to_owned());
        print_lines(&lines);
    }
}

/// Formats the window of a rule in the duration syntax of resources: "1m", not "60 s".
fn window(length_s: f64) -> String {
    probity_proto::units::format_duration((length_s * 1e6) as u64)
}

/// The path of this program as the user typed it. Printed example commands start with this path, so
/// that the user can paste them.
fn invoked() -> String {
    let path = std::env::args().next().unwrap_or_else(|| "probity".to_owned());
    if path.contains('/') && !path.starts_with(['/', '.']) { format!("./{path}") } else { path }
}

/// Applies all files as one change. If it is rejected, all problems are printed.
async fn apply_files(api: &mut Api, files: Vec<SourceFile>) -> Result<(), Fail> {
    let request = ApplyRequest {
        request_id: request_id(),
        files,
        default_namespace: api.namespace.clone(),
        ..ApplyRequest::default()
    };
    let reply = apply::send(api, &request).await?;
    apply::accepted(&reply)?;
    apply::print_notes(&reply);
    Ok(())
}

/// Waits until all probers have joined. Stops waiting after a time limit.
async fn wait_for_probers(api: &mut Api) {
    let deadline = Instant::now() + VERDICTS_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(status) = api.get::<Status>("/api/v1/status").await
            && status.probers.alive >= ZONES.len() as u64
        {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until `address` accepts connections. Stops waiting after a time limit.
async fn wait_for_port(address: SocketAddr) -> Result<(), Fail> {
    let deadline = Instant::now() + VERDICTS_TIMEOUT;
    while Instant::now() < deadline && tokio::net::TcpStream::connect(address).await.is_err() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// Waits until every check has a verdict, or a reason for having none. Stops waiting after a time
/// limit.
async fn wait_until_probing(api: &mut Api) {
    let deadline = Instant::now() + VERDICTS_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(probes) = api.get::<List<Probe>>("/api/v1/probes?checks=false").await
            && probes.items.iter().all(settled)
        {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Whether `probity up` can stop waiting for this probe's verdict. Any one of these conditions is
/// enough:
///
/// - The probe has a verdict, and at least 9 good or 9 bad runs. (`up` starts three probers, so
///   that is three runs each.)
/// - The probe has missed a run, so its probers may be unable to run it.
/// - The probe's interval is more than 3 s, so waiting would take too long.
fn settled(probe: &Object<Probe>) -> bool {
    let Probe { runs, verdict, .. } = &probe.status;
    let missed = runs.missed.values().any(|count| *count > 0);
    let interval_us = probity_proto::units::parse_duration(&describe::interval(probe));
    let short = interval_us.is_ok_and(|us| us <= 3_000_000);
    let done = runs.good.max(runs.bad) >= 3 * ZONES.len() as u64;
    missed || !short || *verdict != Verdict::Unknown && done
}
