//! Starts and stops a coordinator. All files are opened and all addresses are bound before the
//! first request is served.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

pub use error::StartError;
use probity_coordinator_node::assembly::{Parts, Settings, assemble};
use probity_coordinator_node::disk::{DataFiles, SyncTimes, create_store};
use probity_coordinator_node::format::{self, STATE_FILE};
use probity_coordinator_node::{Node, Peers, trial_file};
use probity_core::COMMAND_VERSION;
use probity_error::Error;
use probity_proto::v1::*;
use probity_replica::{Config, Fatal, Medium, OpenError, Replica};
use probity_rpc::access::Role;
use probity_rpc::tls::{TlsError, TlsFiles};
use probity_server::connections::Connections;
use probity_server::descriptors::{self, ConnectionLimits};
use probity_server::listen::{self, ServerTls};
use probity_server::{panics, private_dir, web};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::auth::forward::Forward;
use crate::auth::issuer::cannot_issue;
use crate::auth::openid::OpenId;
use crate::auth::{Admitted, Authorizer};
use crate::backups::regular;
use crate::config::CoordinatorConfig;
use crate::egress::{Egress, Policy, Proxy};
use crate::grpc::OperatorService;
use crate::leader::alert_sources::SourceClients;
use crate::leader::discovery::{self, Sources};
use crate::leader::prometheus::client::Client;
use crate::leader::traces::GameDayTraces;
use crate::leader::{self, maintenance};
use crate::members::find::find_members;
use crate::members::records::keep_own_record;
use crate::members::upkeep;
use crate::notify::endpoints::Endpoints;
use crate::notify::notifier::Notifier;
use crate::notify::receiver_checks::watch_receivers;
use crate::notify::{alertmanager_silences, drill_notices};
use crate::parsing::Parsing;
use crate::pods::departures;
use crate::push::{self, tokens::Tokens};
use crate::secrets::Secrets;
use crate::web::public;

/// A running coordinator.
#[derive(Debug)]
pub struct Running {
    /// The handle on this member.
    pub node: Node,
    /// The address of the HTTP listener.
    pub http_addr: SocketAddr,
    /// The address of the gRPC listener.
    pub grpc_addr: SocketAddr,
    driver: tokio::task::JoinHandle<Result<(), Fatal>>,
    tasks: TaskTracker,
    otel: probity_otel::Otel,
    stop: CancellationToken,
}

impl Running {
    /// Waits until the coordinator has ended, because of its stop token or because its store
    /// failed.
    pub async fn wait(self) -> Result<(), Fatal> {
        // In a server, a panic of the driver ends the process before this point. In a test, the
        // panic is passed on here, because nothing works without the driver.
        let end = self.driver.await.unwrap_or_else(|e| match e.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => Ok(()),
        });
        self.stop.cancel();
        self.tasks.close();
        let _ = tokio::time::timeout(Duration::from_secs(5), self.tasks.wait()).await;
        self.otel.shutdown().await;
        end
    }
}

/// The newest command version that this build understands. In debug builds, a test can set a newer
/// one to simulate a newer build.
pub(crate) fn command_version() -> u32 {
    let played = cfg!(debug_assertions)
        .then(|| std::env::var("PROBITY_TEST_COMMAND_VERSION").ok()?.parse().ok())
        .flatten();
    played.unwrap_or(COMMAND_VERSION)
}

/// A random member id. It is never 0, because raft uses 0 for "none".
pub(crate) fn new_member_id() -> u64 {
    rand::random::<u64>() >> 1 | 1
}

/// Opens the store. Only one process at a time can have it open.
fn open(config: &CoordinatorConfig) -> Result<(Replica, SyncTimes), StartError> {
    let dir = &config.data_dir;
    private_dir::create(dir).map_err(|source| StartError::DataDir { dir: dir.clone(), source })?;
    let path = dir.join(STATE_FILE);
    format::prepare(dir, || trial_file::is_upgraded(&path))?;
    // redb can panic on a damaged file, both when it opens the file and when it reads it. The error
    // must still say what to do.
    panics::expected(|| open_file(dir, &path)).unwrap_or(Err(StartError::NoStore(path)))
}

fn open_file(dir: &Path, path: &Path) -> Result<(Replica, SyncTimes), StartError> {
    let mut medium = DataFiles::new(path);
    let files = create_store(path).and_then(|()| medium.open()).map_err(|source| match source {
        redb::DatabaseError::DatabaseAlreadyOpen => StartError::InUse(dir.to_owned()),
        source => StartError::Open { path: path.to_owned(), source },
    })?;
    let times = medium.times.clone();
    match Replica::open_on(replica_config(), files, Box::new(medium), rand::random()) {
        Err(error) if error.is_disk_full() => Err(StartError::DiskFull(dir.to_owned())),
        opened => Ok((opened.map_err(refusal_of_store)?, times)),
    }
}

fn refusal_of_store(error: OpenError) -> StartError {
    if error.is_newer() { StartError::Newer(error) } else { StartError::Replica(error) }
}

fn replica_config() -> Config {
    Config { new_id: new_member_id(), command_version: command_version(), ..Config::default() }
}

/// Starts a coordinator. It runs until `stop` is cancelled.
pub fn start(
    config: CoordinatorConfig,
    stop: CancellationToken,
) -> Pin<Box<dyn Future<Output = Result<Running, StartError>> + Send>> {
    // With the box, the caller's crate does not compile the servers again.
    Box::pin(start_parts(config, stop))
}

async fn start_parts(
    config: CoordinatorConfig,
    stop: CancellationToken,
) -> Result<Running, StartError> {
    probity_rpc::crypto::install();
    let common = Common::new(&config).await.map_err(StartError::Client)?;
    // The ports are still closed, so members that start together do not wait for each other.
    other_releases::check(&config, command_version()).await?;
    let listeners = Listeners::open(&config).await?;
    let (http_addr, grpc_addr) = (listeners.http_addr, listeners.grpc_addr);
    let public = match &config.status_page {
        Some(page) => Some((bind(page.listen).await?.0, page.clone())),
        None => None,
    };
    let member = Member::start(&config, &listeners, stop)?;
    common.secrets.follow_grants(member.node.shared.grants.subscribe());
    if let Some((listener, page)) = public {
        member.spawn(public::serve(listener, page, member.node.clone(), member.stop.clone()));
    }
    member.spawn_leader_tasks(&config, &common);
    member.spawn_watchers(&config, &common.notifier);
    member.spawn_member_tasks(&config, &common);
    let operator = member.serve(&config, listeners, common).await?;
    if config.auto_init {
        upkeep::wait_for_own_upgrade(&member.node, command_version()).await;
    }
    if config.auto_members {
        member.spawn(operator.keep_members());
    }
    let Member { node, driver, tasks, stop, .. } = member;
    Ok(Running { node, http_addr, grpc_addr, driver, tasks, otel: config.otel, stop })
}

/// The coordinator's listening sockets for HTTP and gRPC, each with its address and TLS settings.
struct Listeners {
    http: TcpListener,
    grpc: TcpListener,
    http_addr: SocketAddr,
    grpc_addr: SocketAddr,
    /// The TLS settings of the HTTP listener. `None` means plain text.
    http_tls: Option<ServerTls>,
    grpc_tls: Option<ServerTls>,
}

impl Listeners {
    async fn open(config: &CoordinatorConfig) -> Result<Listeners, StartError> {
        let (http, http_addr) = bind(config.http).await?;
        let (grpc, grpc_addr) = bind(config.grpc).await?;
        let (mut http_tls, mut grpc_tls) = (None, None);
        if let Some(files) = &config.tls {
            [http_tls, grpc_tls] = load_tls(files, config)?;
            if let Some(warning) = issuer_warning(config) {
                tracing::warn!("{warning}");
            }
        }
        Ok(Listeners { http, grpc, http_addr, grpc_addr, http_tls, grpc_tls })
    }
}

/// Loads the TLS settings of the HTTP listener and of the gRPC listener.
fn load_tls(
    files: &TlsFiles,
    config: &CoordinatorConfig,
) -> Result<[Option<ServerTls>; 2], TlsError> {
    files.own_as(Role::Coordinator, &config.name)?;
    Ok([config.http_tls.load(files)?, Some(ServerTls::load(files.clone(), &["h2"])?)])
}

fn issuer_warning(config: &CoordinatorConfig) -> Option<String> {
    // `cluster grow` signs the request of a new member. If not, `status` says so.
    if !config.other_members.is_empty() && !config.tls.as_ref()?.path("issuer.crt").exists() {
        return None;
    }
    let cannot = cannot_issue(config.tls.as_ref(), &config.name);
    (!cannot.is_empty()).then(|| format!("this coordinator {cannot}"))
}

/// Binds an address. Returns the actual address too, because port 0 means any free port.
async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), StartError> {
    let failed = |source| StartError::Listen { address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}

/// The parts that several tasks and services share.
struct Common {
    egress: Egress,
    secrets: Secrets,
    parsing: Parsing,
    clients: SourceClients,
    endpoints: Endpoints,
    notifier: Notifier,
    tokens: Tokens,
}

impl Common {
    async fn new(config: &CoordinatorConfig) -> Result<Common, Error> {
        let secrets = config.secrets();
        let mut egress = Egress::from(Policy(config.address_policy));
        if let Some(own) = &config.proxy {
            let password = match &own.login {
                Some((_, name)) => secrets.read(name).await?,
                None => String::new(),
            };
            let login = own.login.as_ref().map(|(user, _)| (user.as_str(), password.as_str()));
            let mut proxy = Proxy::new(&own.url, login, &own.except)?;
            proxy.is_trusted = true;
            egress.proxy = Some(Arc::new(proxy));
        }
        let endpoints = Endpoints::new(secrets.clone(), egress.clone(), &config.data_dir);
        let notifier = Notifier::new(endpoints.clone(), config);
        let tokens = Tokens::new(secrets.clone());
        let prometheus = Client::new(secrets.clone(), egress.clone());
        let clients = SourceClients { endpoints: endpoints.clone(), prometheus };
        let parsing = Parsing::default();
        Ok(Common { egress, tokens, secrets, parsing, clients, endpoints, notifier })
    }
}

/// This member of the cluster, whose replica runs on a thread of its own.
struct Member {
    node: Node,
    own: MemberRecord,
    peers: Peers,
    driver: tokio::task::JoinHandle<Result<(), Fatal>>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl Member {
    /// Opens the store, and starts the replica.
    fn start(
        config: &CoordinatorConfig,
        listeners: &Listeners,
        stop: CancellationToken,
    ) -> Result<Member, StartError> {
        let (replica, sync_times) = open(config)?;
        let own = own_record(config, listeners, replica.identity().id);
        let tasks = TaskTracker::new();
        let settings = Settings {
            data_dir: &config.data_dir,
            otel: &config.otel,
            links: &config.links,
            tls: config.tls.clone(),
        };
        let Parts { node, peers, driver } =
            assemble(replica, sync_times, settings, tasks.clone(), stop.clone());
        Ok(Member { node, own, peers, driver, tasks, stop })
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(probity_coordinator_node::tasks::boxed(task));
    }

    /// Spawns the tasks that work while this member leads.
    fn spawn_leader_tasks(&self, config: &CoordinatorConfig, common: &Common) {
        let (node, stop) = (&self.node, &self.stop);
        let Common { egress, tokens, secrets, parsing, clients, endpoints, notifier } = common;
        let traces = GameDayTraces::new(config.otel.clone());
        self.spawn(drill_notices::run(node.clone(), notifier.clone(), stop.clone()));
        self.spawn(leader::run(node.clone(), notifier.clone(), traces, stop.clone()));
        let targets_dir = config.targets_dir.clone();
        let sources = Sources::new(secrets.clone(), targets_dir, egress.clone(), parsing.clone());
        self.spawn(discovery::run(node.clone(), sources, stop.clone()));
        self.spawn(maintenance::run(node.clone(), stop.clone()));
        self.spawn(crate::game_days::schedules::run(node.clone(), clients.clone(), stop.clone()));
        self.spawn(crate::game_days::turns::run(node.clone(), stop.clone()));
        self.spawn(leader::alert_sources::run(node.clone(), clients.clone(), stop.clone()));
        self.spawn(leader::onward::run(node.clone(), endpoints.clone(), stop.clone()));
        self.spawn(leader::periods::run(node.clone(), stop.clone()));
        let prometheus = clients.prometheus.clone();
        self.spawn(leader::prometheus::feeder::run(node.clone(), prometheus, stop.clone()));
        self.spawn(leader::route_hours::run(node.clone(), stop.clone()));
        self.spawn(push::plan::run(node.clone(), tokens.clone(), stop.clone()));
        self.spawn(alertmanager_silences::run(node.clone(), endpoints.clone(), stop.clone()));
        if let Some(pods) = &config.kubernetes {
            self.spawn(departures::run(node.clone(), pods.prober_labels.clone(), stop.clone()));
        }
        self.spawn(crate::pods::faults::run(node.clone(), stop.clone()));
    }

    /// Spawns the tasks that every member runs. They find the other members, look after the
    /// membership, check the receivers, and keep this member's record up to date.
    fn spawn_member_tasks(&self, config: &CoordinatorConfig, common: &Common) {
        let (node, own, stop) = (&self.node, &self.own, &self.stop);
        let initial = config.initial_members.iter().filter(|(name, _)| **name != config.name);
        let later = config.other_members.iter().filter(|address| **address != config.advertise);
        let others = initial.map(|(_, address)| address).chain(later).cloned().collect();
        let tls = || config.tls.clone();
        let peers = self.peers.clone();
        let find = find_members(others, tls(), node.clone(), peers, own.clone(), stop.clone());
        self.spawn(find);
        if config.initial_members.keys().next() == Some(&config.name)
            && let Some(name) = config.kubernetes.as_ref().and_then(|pods| pods.config_map.clone())
        {
            self.spawn(crate::pods::lost_state::watch(node.clone(), name, stop.clone()));
        }
        if let Some(backups) = config.backups.clone() {
            let name = config.name.clone();
            let contents = config.backup_contents();
            let data_dir = config.data_dir.clone();
            self.spawn(regular::run(node.clone(), name, data_dir, backups, contents, stop.clone()));
        }
        let endpoints = common.endpoints.clone();
        let unreachable = endpoints.unreachable.subscribe();
        self.spawn(watch_receivers(node.clone(), endpoints.clone(), stop.clone()));
        self.spawn(crate::members::own_clock::watch(node.clone(), stop.clone()));
        self.spawn(upkeep::look_after(node.clone(), tls(), stop.clone()));
        let own = MemberRecord { settings: config.setting_digests(), ..own.clone() };
        let stop = stop.clone();
        self.spawn(keep_own_record(node.clone(), own, tls(), endpoints, unreachable, stop));
    }

    /// Starts the gRPC server and the HTTP server in the background. Returns the service that
    /// handles operators' requests, so that the start-up code can call it directly.
    async fn serve(
        &self,
        config: &CoordinatorConfig,
        listeners: Listeners,
        common: Common,
    ) -> Result<OperatorService, StartError> {
        let (node, stop) = (&self.node, &self.stop);
        let openid = config.openid.clone().map(|openid| OpenId::new(openid, &common.egress));
        let openid = openid.transpose().map_err(StartError::Client)?;
        let connections = Connections::new(ConnectionLimits::of_coordinator(descriptors::limit()));
        let watched = connections.clone();
        let tls = config.tls.clone();
        let gate =
            Authorizer::follow(node.clone(), &config.data_dir, tls, openid, watched, stop.clone())
                .await;
        let forward = Forward::new(node.clone(), config.tls.clone());
        let operator = OperatorService {
            node: node.clone(),
            config: config.clone(),
            own: self.own.clone(),
            forward,
            watches: Default::default(),
            parsing: common.parsing,
            notifier: common.notifier,
            clients: common.clients,
            stop: stop.clone(),
        };
        // Early clients wait in the listeners' queues, so that none is told to run `cluster init`.
        if config.auto_init {
            form_cluster_once(&operator).await?;
        }
        let Listeners { http, http_tls, grpc, grpc_tls, .. } = listeners;
        let incoming =
            listen::incoming_with_users(grpc, grpc_tls, connections.clone(), stop.clone());
        self.spawn_grpc_server(config, operator.clone(), gate.clone(), &connections, incoming);
        let incoming =
            listen::incoming_with_users(http, http_tls, connections.clone(), stop.clone());
        // Also accept the host name of the links in notifications, so that these links work without
        // another setting.
        let names: Vec<String> =
            config.http_names.iter().cloned().chain(config.links.host()).collect();
        let Common { endpoints, tokens, .. } = common;
        let pages =
            crate::web::router(operator.clone(), gate, connections, endpoints, tokens, &names);
        self.spawn(web::serve(incoming, pages, stop.clone()));
        Ok(operator)
    }
}

/// This member's record, as the other members see it.
fn own_record(config: &CoordinatorConfig, listeners: &Listeners, id: u64) -> MemberRecord {
    let address = if config.advertise.is_empty() {
        listeners.grpc_addr.to_string()
    } else {
        config.advertise.clone()
    };
    let http = listeners.http_addr;
    // Links need an address that others can reach, which 0.0.0.0 is not.
    let http_address = match address.rsplit_once(':') {
        Some((host, _)) if http.ip().is_unspecified() => format!("{host}:{}", http.port()),
        _ => http.to_string(),
    };
    MemberRecord {
        id,
        name: config.name.clone(),
        address,
        http_address,
        software_version: env!("CARGO_PKG_VERSION").to_owned(),
        max_command_version: command_version(),
        ..MemberRecord::default()
    }
}

/// Forms the cluster, unless this member already belongs to one.
async fn form_cluster_once(operator: &OperatorService) -> Result<(), StartError> {
    let has_cluster =
        operator.node.query(|state, _| !state.meta().cluster_id.is_empty()).await.unwrap_or(false);
    if has_cluster {
        return Ok(());
    }
    match operator.form_cluster(&Admitted::local()).await {
        Err(status) if status.code() != tonic::Code::AlreadyExists => {
            Err(StartError::Form(status.message().to_owned()))
        }
        _ => Ok(()),
    }
}

pub(crate) mod check;
#[cfg(test)]
mod damaged;
mod error;
pub mod fixed;
#[cfg(test)]
mod forming;
mod grpc;
mod other_releases;
pub mod restore;
mod watchers;
