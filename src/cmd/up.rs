//! The command `up`: runs a complete single-node Probity in one process, from the same parts as a
//! cluster.

mod admin_link;
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub(crate) mod args;
mod backup_contents;
mod certificates;
mod configuration;
mod deletion;
mod demo;
mod first_tests;
pub(super) mod job;
mod left_over;
mod new_files;
pub(super) mod newer_changes;
mod old_demo;
mod resources;
mod screen;
mod taken_names;
mod waiting;

use std::io::IsTerminal;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use futures_util::FutureExt;
use futures_util::future::join;
use probity_coordinator::config::UpConfig;
use probity_coordinator::{Fatal, Node, OpenError, StartError};
use probity_prober::ProberConfig;
use probity_prober::config::SPOOL_AGE_MAX;
use probity_prober::selfcheck::SelfCheckConfig;
use probity_proto::names::HOST_LABEL;
use probity_proto::text::shell_word;
use probity_rpc::tls::TlsFiles;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::args::{Output, UpArgs};
use crate::client::api::Api;
use crate::client::local_up::LocalUp;
use crate::client::settings::Settings;
use crate::cmd::chaos::fault::injector::OwnInjector;
use crate::cmd::probes::add::Added;
use crate::cmd::servers::server;
use crate::cmd::shared::apply;
use crate::render::output::{OUTPUT_CLOSED, invoked, print_err, print_lines, print_out};
use crate::{Fail, Outcome, exit};
use certificates::{ADMIN, Certificates};
use configuration::{cluster_name, complete_config, read_config};
use demo::{Demo, Ports};
use job::Job;
use resources::Resources;
use screen::CommandHints;
use waiting::{wait_for_cluster, wait_for_port, wait_for_probers};

const ZONES: [&str; 3] = ["a", "b", "c"];
/// The port of the first prober's metrics. The other probers use the next ports.
const PROBER_PORT: u16 = 7602;

/// Runs until Ctrl-C, or until the reader of the output closes the pipe.
pub(super) async fn run(args: UpArgs) -> Outcome {
    run_system(args, None).await
}

/// Runs until one game day has ended.
pub(super) async fn run_job(job: Job) -> Outcome {
    let (data_dir, output) = (job::DataDir::create()?, job.output);
    let outcome = run_system(job.up_args(&data_dir.0)?, Some(job)).await;
    if output == Output::Junit
        && let Err(fail) = &outcome
    {
        job::print_junit_error(fail);
    }
    outcome
}

async fn run_system(mut args: UpArgs, job: Option<Job>) -> Outcome {
    let started = Instant::now();
    let file = read_config(&args)?;
    let name = cluster_name(&file.data_dir(), args.demo);
    let is_job = job.is_some();
    let mut ports = if is_job { Ports::unannounced() } else { Ports::default() };
    let mut config = complete_config(file, &args, &name, &mut ports)?;
    if is_job || args.demo && !config.is_server {
        config.coordinator.backups = None;
    }
    if let Some(backup) = &args.restore {
        return restore(backup, &config);
    }
    server::begin("warn", &config.coordinator.otel);
    args.only_adds = args.file.is_empty() && !args.demo;
    let added = new_files::add(&mut args, &config).await?;
    let again = new_files::arguments_to_continue(&args);
    let mut resources = Resources::new(&args, &config.data_dir)?;
    backup_contents::describe(&mut config, &args, &resources.paths, &name);
    let stop = server::stop_on_signal();
    let reload = follow_hangups(&stop)?;
    let needs_files = check_files(&args, &config, &resources)?;
    let certificates = Certificates::prepare(&config, &ZONES.map(|zone| format!("{name}-{zone}")))?;
    let own_runner = crate::cmd::shared::own_runner::start(args.runner.as_deref()).await?;
    let own_socket = own_runner.as_ref().map(|runner| runner.socket().to_owned());
    let runner_socket = own_socket.or_else(|| args.runner_socket.clone());
    if !is_job {
        print_head(&config);
    }
    // The coordinator stops after the probers, so that it receives their last results.
    let coordinator_stop = CancellationToken::new();
    let coordinator =
        probity_coordinator::start(config.coordinator.clone(), coordinator_stop.clone()).await;
    let removed = removal(&config);
    if matches!(coordinator, Err(StartError::Replica(OpenError::Removed { .. }))) {
        return Err(removed);
    }
    let coordinator = coordinator.map_err(|e| Fail::of(exit::NO, &e))?;
    resources.connect(&coordinator.node);
    start_upkeep(&coordinator.node, &args, &config, certificates);
    let system = System {
        args,
        added,
        name,
        config,
        needs_files,
        ports,
        stop: stop.clone(),
        reload,
        stops: Stops::default(),
        tasks: TaskTracker::new(),
        probers: JoinSet::new(),
        injector: None,
        runner_socket,
    };
    let run = system.run(resources, job, started, coordinator.node.clone());
    // Either end causes the other. So a service manager sees it if the coordinator's store fails.
    let (outcome, ended) = tokio::join!(
        run.inspect(|_| coordinator_stop.cancel()),
        coordinator.wait().inspect(|_| stop.cancel()),
    );
    if matches!(ended, Err(Fatal::Removed { .. })) {
        return Err(removed);
    }
    ended.map_err(|e| Fail::of(exit::NO, &e))?;
    if !is_job && outcome.is_ok() {
        print_out!("stopped; `{} {again}` continues with the same data", shell_word(&invoked()));
    }
    outcome
}

/// Validates the files before anything starts, and returns whether `up` requires them. A server
/// does not, because it must monitor again after a reboot.
fn check_files(args: &UpArgs, config: &UpConfig, resources: &Resources) -> Result<bool, Fail> {
    let needs_files = !(resources.is_default || config.is_server && resources.list.exists());
    if needs_files || resources.is_default && !args.set.is_empty() {
        apply::check_shape_with(&resources.read().files?, &resources.parameters)?;
    }
    Ok(needs_files)
}

/// Starts the tasks that need the running coordinator.
fn start_upkeep(node: &Node, args: &UpArgs, config: &UpConfig, own: Option<Certificates>) {
    taken_names::keep_listed(node.clone(), args, config.data_dir.clone());
    if let Some(own) = own {
        tokio::spawn(own.keep_renewed(node.clone()));
    }
}

/// The error of an `up` that has left its cluster. systemd does not restart after its exit code.
fn removal(config: &UpConfig) -> Fail {
    let store = config.coordinator.data_dir.display();
    let mut message = format!("this member was removed from its cluster: {store} can be deleted");
    message.extend(
        config.authority.iter().map(|dir| {
            format!(", but keep {}, which holds the cluster's authority", dir.display())
        }),
    );
    Fail::misuse(message)
}

/// Returns what SIGHUP notifies. Cancels `stop` when the terminal or the pipe of the output closes.
fn follow_hangups(stop: &CancellationToken) -> Result<Arc<Notify>, Fail> {
    let mut hangups = signal(SignalKind::hangup()).map_err(|e| Fail::of(exit::NO, &e))?;
    let (reload, had_terminal) = (Arc::new(Notify::new()), std::io::stdout().is_terminal());
    let (asked, stop) = (reload.clone(), stop.clone());
    tokio::spawn(async move {
        while let Some(Some(())) = OUTPUT_CLOSED.run_until_cancelled(hangups.recv()).await
            && std::io::stdout().is_terminal() == had_terminal
        {
            asked.notify_one();
        }
        stop.cancel();
    });
    Ok(reload)
}

fn print_head(config: &UpConfig) {
    let UpConfig { coordinator, data_dir, .. } = config;
    let access = match config.authority {
        Some(_) => format!("login required, on {} and {}", coordinator.http, coordinator.grpc),
        None => "loopback, no login: other users of this host can only read".to_owned(),
    };
    let mut lines = vec![
        format!("Probity {}, {access}", env!("CARGO_PKG_VERSION")),
        format!("  web   {}     data  {}", coordinator.links.external_url, data_dir.display()),
    ];
    lines.extend(
        coordinator.status_page.iter().map(|page| format!("  status page  {}", page.url())),
    );
    lines.push(String::new());
    print_lines(&lines);
}

fn restore(backup: &Path, config: &UpConfig) -> Outcome {
    crate::cmd::cluster::members::restore_with_warning(backup, &config.coordinator)?;
    print_out!("restored {} into {}", backup.display(), config.data_dir.display());
    print_out!("start `up` as usual; no fault can start until you run `probity halt lift`");
    Ok(ExitCode::SUCCESS)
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
    added: Added,
    name: String,
    config: UpConfig,
    /// Whether `up` ends if its files are refused at the start.
    needs_files: bool,
    ports: Ports,
    /// Cancelled when Ctrl-C is pressed, or the output is closed.
    stop: CancellationToken,
    reload: Arc<Notify>,
    stops: Stops,
    tasks: TaskTracker,
    probers: JoinSet<Result<(), probity_prober::Error>>,
    injector: Option<OwnInjector>,
    runner_socket: Option<PathBuf>,
}

impl System {
    async fn run(
        mut self,
        resources: Resources,
        job: Option<Job>,
        started: Instant,
        node: Node,
    ) -> Outcome {
        let outcome = match job {
            Some(job) => self.serve_job(resources, job, &node).await,
            None => self.serve(resources, started, &node).await.map(|()| ExitCode::SUCCESS),
        };
        if outcome.is_err() {
            node.page_if_disk_is_full().await;
        }
        self.stops.probers.cancel();
        let mut failed = self.join_probers(1).await;
        self.stops.proxy.cancel();
        failed = self.join_probers(0).await.or(failed);
        self.stops.shop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        failed.map_or(Ok(outcome?), Err)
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

    async fn start_probers(&mut self, resources: &mut Resources) -> Result<(), Fail> {
        let demo = if self.args.demo { Some(Demo::new(&mut self.ports)?) } else { None };
        if let Some(demo) = &demo {
            demo.start(&self.tasks, &self.stops.shop).await?;
            resources.fixed.insert(0, demo.resources(self.config.coordinator.http));
        }
        self.injector = OwnInjector::start(&self.args, &self.config.data_dir)?;
        for (i, zone) in ZONES.into_iter().enumerate() {
            let http = self.ports.free("prober's metrics", PROBER_PORT + i as u16)?;
            // One prober runs the proxies. All probers reach the services through them.
            let has_proxy = zone == ZONES[0];
            let mut proxies = Vec::new();
            if has_proxy {
                proxies.extend(demo.iter().flat_map(Demo::proxies));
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
        Ok(())
    }

    async fn serve(
        &mut self,
        mut resources: Resources,
        started: Instant,
        node: &Node,
    ) -> Result<(), Fail> {
        admin_link::print(&self.config);
        new_files::create_secrets_dir(&self.config);
        let _announcement = self.announce();
        let _contents = backup_contents::announce(&self.config);
        let _paths = if self.args.demo && self.args.file.is_empty() {
            None
        } else {
            resources.announce(&self.config, new_files::own_zone(&self.args, &self.config))
        };
        let data_dir = self.config.data_dir.clone();
        let mut api = Api::new(&self.settings(UpConfig::FILES))?;
        if old_demo::may_be_left(&self.args, &self.config) {
            self.run_until_stopped(old_demo::remove(&mut api, &resources, &data_dir).map(Ok))
                .await?;
        }
        self.start_probers(&mut resources).await?;
        let hints = CommandHints::new(&self.settings(ADMIN));
        let needs_files = self.needs_files;
        let added = std::mem::take(&mut self.added);
        self.run_until_stopped(async {
            wait_for_cluster(node).await;
            // Without this wait, apply would warn about each probe, because no prober could run it.
            wait_for_probers(&mut api, ZONES.len()).await;
            match resources.apply(&mut api, resources.read()).await {
                Ok(mut reply) => {
                    reply.notes.retain(|note| !first_tests::settles(&added, note));
                    resources.report(&mut api, &reply, &hints).await;
                }
                Err(fail) if needs_files => return Err(fail),
                Err(fail) => resources::print_refusal(&fail),
            }
            first_tests::send_messages(&mut api, &added, &data_dir).await;
            screen::wait_until_probing(&mut api).await;
            Ok(())
        })
        .await?;
        if self.stop.is_cancelled() {
            return Ok(());
        }
        screen::print(&mut api, &hints, self.args.demo, started).await;
        crate::render::output::stop_waiting();
        let mut drill_api = Api::new(&self.settings(UpConfig::FILES))?;
        let web = &self.config.coordinator.links.external_url;
        let drill = first_tests::drill(&mut drill_api, &added, &hints, web);
        tokio::select! {
            () = self.stop.cancelled() => {}
            _ = join(drill, resources.follow(&mut api, &self.reload, &hints)) => {}
            // A prober that ends by itself has failed: report the error, and end.
            Some(Ok(ended)) = self.probers.join_next() => {
                ended.map_err(|e| Fail::of(exit::NO, &e))?;
            }
        }
        print_lines(&["", "stopping: undoing faults and saving results"]);
        Ok(())
    }

    async fn serve_job(&mut self, mut resources: Resources, mut job: Job, node: &Node) -> Outcome {
        let mut api = Api::new(&self.settings(ADMIN))?;
        api.namespace = job.namespace.clone().unwrap_or(api.namespace);
        self.start_probers(&mut resources).await?;
        self.run_until_stopped(async {
            wait_for_cluster(node).await;
            wait_for_probers(&mut api, ZONES.len()).await;
            let applied = resources.apply(&mut api, resources.read()).await?;
            applied.notes.iter().for_each(|note| print_err!("{note}"));
            job.choose(&mut api, &applied)?;
            screen::wait_until_probing(&mut api).await;
            Ok(())
        })
        .await?;
        if self.stop.is_cancelled() {
            return Err(Fail::new(exit::ABORTED, "stopped before the game day began"));
        }
        // From here on, a signal aborts the game day, and the probers stay for its undo.
        job.run(&mut api).await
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

    /// Lets the commands in this directory find the certificate, if they need one.
    fn announce(&self) -> Option<std::fs::File> {
        let server = self.config.local_grpc().to_string();
        let up = LocalUp { server, tls_dir: self.tls_dir(ADMIN)? };
        let warn =
            |error| tracing::warn!(%error, "could not write up.lock; commands need --tls-dir");
        up.announce(&self.config.data_dir).map_err(warn).ok()
    }

    fn tls_dir(&self, name: &str) -> Option<PathBuf> {
        self.config.authority.as_ref().map(|dir| dir.join(name))
    }

    /// How the client with this name reaches the coordinator.
    fn settings(&self, name: &str) -> Settings {
        Settings {
            server: vec![self.config.local_grpc().to_string()],
            tls_dir: self.tls_dir(name),
            namespace: "default".to_owned(),
            namespace_given: false,
            stale: false,
            token: None,
        }
    }

    fn prober_config(
        &self,
        zone: &str,
        http: SocketAddr,
        proxies: Vec<probity_chaos::ProxyConfig>,
    ) -> Result<ProberConfig, Fail> {
        let name = format!("{}-{zone}", self.name);
        let mut labels = vec![("zone".to_owned(), zone.to_owned())];
        // The demo plays a fleet in three zones.
        if !self.args.demo {
            labels.push((HOST_LABEL.to_owned(), self.config.coordinator.name.clone()));
        }
        Ok(ProberConfig {
            coordinators: vec![self.config.local_grpc().to_string()],
            labels: labels.into_iter().collect(),
            faults_only: false,
            ping_address: self.args.demo.then_some(std::net::Ipv4Addr::LOCALHOST.into()),
            data_dir: self.config.data_dir.join(&name),
            http: Some(http),
            http_names: Vec::new(),
            http_token: None,
            tls: self.tls_dir(&name).map(TlsFiles::new),
            secrets_dir: self.config.coordinator.secrets_dir.clone(),
            secrets_need_allow: self.config.coordinator.secrets_need_allow,
            spool_bytes_max: 64 << 20,
            bodies_bytes_max: None,
            spool_age_max: SPOOL_AGE_MAX,
            // A sick prober would also lose the runs that probe its own host.
            self_check: SelfCheckConfig::per_run(),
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
            // Three runs of a journey on one host would show no more than one.
            runner: self.runner_socket.clone().filter(|_| zone == ZONES[0]),
            proxies,
            toxiproxy: None,
            address_policy: self.config.coordinator.address_policy,
            otel: server::otel("probity-prober", &name)?,
            blackbox: None,
            name,
        })
    }
}
