//! The configuration of a prober. It is read from `prober.yaml`, or made by `probity up`.

pub(crate) mod scrape_token;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use probity_chaos::ProxyConfig;
use probity_chaos::proxy::ProxyAddress;
use probity_error::{Context, Error};
use probity_otel::Otel;
use probity_proto::commands::{ALLOWED_MAX, AllowedCommand};
use probity_proto::docs::FieldRow;
use probity_proto::names;
use probity_rpc::address::AddressPolicy;
use probity_rpc::config::{
    ConfigValue, CoordinatorAddress, HostPort, ListenAddress, PingAddress, SecretRef, Size, Time,
    TlsDir, file_docs,
};
use probity_rpc::config_object;
use probity_rpc::tls::{TlsFiles, is_loopback};
use probity_rpc::tunnel::first_hops;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::connection::known_members::KnownMembers;
use crate::selfcheck::SelfCheckConfig;
use scrape_token::ScrapeToken;

/// Upper limit for `spool.maxAge`. Coordinators wait at most this long for the outcome of a run.
pub const SPOOL_AGE_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The smallest allowed memory budget for all response bodies together (`bodies.maxBytes`). The
/// budget must fit one body of the default `maxBodyBytes`.
const BODIES_BYTES_LEAST: u64 = 1 << 20;

/// The configuration of a prober.
#[derive(Debug, Clone)]
pub struct ProberConfig {
    /// The name, unique in the fleet. With TLS, it is the name in the certificate.
    pub name: String,
    /// The gRPC addresses of the coordinators.
    pub coordinators: Vec<String>,
    /// Labels for placement, such as zone, region and role.
    pub labels: BTreeMap<String, String>,
    /// Whether the prober takes only the checks that select it.
    pub faults_only: bool,
    /// The address at which the other zones of a mesh ping the prober. `None`: the prober finds it.
    pub ping_address: Option<IpAddr>,
    /// The directory of the store (spool and assignments) and of the fault journal.
    pub data_dir: PathBuf,
    /// The address that serves `/metrics` and `/healthz`.
    pub http: Option<SocketAddr>,
    /// Extra host names under which clients may reach the prober's HTTP server. IP addresses and
    /// localhost are always accepted.
    pub http_names: Vec<String>,
    /// The name of the secret that holds a bearer token. A metrics scraper can authenticate with
    /// that token instead of a client certificate.
    pub http_token: Option<String>,
    /// Files for mutual TLS. Without them, the prober uses plain text, on loopback only.
    pub tls: Option<TlsFiles>,
    /// The directory with secrets.
    pub secrets_dir: Option<PathBuf>,
    /// Whether probes may only use secrets that have a `NAME.allow` file.
    pub secrets_need_allow: bool,
    /// Maximum size of the spool.
    pub spool_bytes_max: u64,
    /// Maximum age of a row in the spool.
    pub spool_age_max: Duration,
    /// Maximum memory for the response bodies of all runs together. `None`: it follows the cgroup.
    pub bodies_bytes_max: Option<u64>,
    /// How the prober checks its own network.
    pub self_check: SelfCheckConfig,
    /// The kinds of fault that the owner of the host allows.
    pub faults_allow: Vec<String>,
    /// The commands that the owner of the host allows.
    pub faults_commands: Vec<AllowedCommand>,
    /// The socket of the injector.
    pub injector: PathBuf,
    /// The socket of the runner.
    pub runner: Option<PathBuf>,
    /// The fault proxies to run.
    pub proxies: Vec<ProxyConfig>,
    /// If set, the prober serves the API of Toxiproxy for its fault proxies.
    pub toxiproxy: Option<ToxiproxyConfig>,
    /// Which addresses probes may connect to.
    pub address_policy: AddressPolicy,
    /// Where spans and metrics are exported to.
    pub otel: Otel,
    /// A `blackbox.yml` whose modules are served at `/probe`. Without it, that path does not exist.
    pub blackbox: Option<PathBuf>,
}

/// How a prober serves the API of Toxiproxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ToxiproxyConfig {
    /// The address of the API, on loopback.
    pub listen: SocketAddr,
    /// How long a toxic lasts if no client changes it.
    pub age_max: Duration,
}

/// A working example of `prober.yaml`.
pub const EXAMPLE: &str = include_str!("../../prober.yaml");

/// The documentation of all keys of `prober.yaml`.
pub fn docs() -> Vec<FieldRow> {
    file_docs::<File>("prober", "The configuration of a prober: prober.yaml.")
}

config_object! {
    struct File {
        /// Name of the prober, unique in the cluster. With TLS, it must equal the common name in
        /// the prober's certificate.
        name: Option<String> => "the name in its certificate, or the host's name",
        /// gRPC addresses of coordinators, or the web address of the cluster. The prober discovers
        /// the other coordinators, and fails over between them.
        coordinators: Vec<CoordinatorAddress>,
        /// Labels of this prober, for example `{zone: a, role: edge}`. Probes select probers by
        /// label in `placement`, and game days do so in `targets`.
        labels: BTreeMap<String, String> = "{}",
        /// Take only the checks whose `placement.selector` matches this prober. Set it on a host
        /// that is there to inject faults, so that it does not vote on other targets.
        faults_only: bool = "false",
        /// IP address at which the other zones of a mesh ping this host. Behind NAT, set the public
        /// address.
        ping_address: Option<PingAddress> => "its address on the route to the coordinators",
        /// Directory of the schedule, the unsent results and the fault journal.
        data_dir: PathBuf,
        /// Addresses that the prober listens on.
        listen: Option<ListenAddresses>,
        /// Host names under which clients may reach the HTTP port. IP addresses and localhost are
        /// always allowed.
        http_names: Vec<String> = "[]",
        /// Secret that scrapers can send as a bearer token instead of a client certificate; at
        /// least 16 characters.
        http_token: Option<SecretRef>,
        /// Mutual TLS.
        /// Without it, the prober starts only with `--insecure`, and only with coordinators on
        /// loopback.
        tls: Option<TlsDir>,
        /// Directory with one file for each secret.
        secrets_dir: Option<PathBuf>,
        /// Let probes use a secret `NAME` only if it has a file `NAME.allow`. That file says which
        /// probes may use the secret.
        secrets_need_allow: bool = "false",
        /// Size and age limits for the spool. The spool keeps results until a coordinator confirms
        /// them, on disk if that takes more than 2 s.
        spool: Spool = "{}",
        /// Limits of the response bodies that the prober holds in memory.
        bodies: Bodies = "{}",
        /// How the prober tests its own network. While this self-check fails, the prober's results
        /// do not count.
        self_check: SelfCheck = "{}",
        /// Socket of `probity runner`, which probes of the kinds `command` and `browser` need.
        runner: Option<PathBuf>,
        /// Faults that game days can inject on this host.
        faults: Faults = "{}",
        /// Proxies that can inject faults into connections and datagrams.
        proxies: Vec<Proxy> = "[]",
        /// Settings for a Toxiproxy-compatible API. With this API, local programs can add toxics to
        /// the configured `proxies`, and create more proxies.
        toxiproxy: Option<Toxiproxy>,
        /// Allow probes to connect to this host's own addresses, such as loopback.
        allow_loopback: bool = "false",
        /// Allow probes to connect to link-local addresses and metadata services.
        allow_link_local: bool = "false",
        /// Settings for a built-in blackbox_exporter. The prober serves the exporter's URLs, such
        /// as `/probe`, on `listen.http`.
        blackbox: Option<Blackbox>,
    }
}

config_object! {
    struct ListenAddresses {
        /// Address of `/metrics`, `/healthz` and `/readyz`.
        http: ListenAddress,
    }
}

config_object! {
    struct Spool {
        /// Maximum size.
        /// Beyond it, the oldest results are dropped.
        max_bytes: Size = "256MiB",
        /// How long the prober keeps a result that it could not deliver. Older results are dropped.
        /// Must not exceed 24h.
        max_age: Time = "24h",
    }
}

config_object! {
    struct Bodies {
        /// Maximum total size of the response bodies in memory, at least 1MiB.
        /// The first 64KiB of each run do not count.
        /// A run is missed if its body does not fit.
        max_bytes: Option<Size> => "an eighth of the cgroup's memory limit, at most 256MiB",
    }
}

config_object! {
    struct SelfCheck {
        /// Time between two self-checks. Must not be shorter than `timeout`.
        every: Time = "5s",
        /// How long to wait for a response, 100ms to 60s.
        timeout: Time = "1s",
        /// Require a default route over an interface that is up, and a gateway that responds to
        /// pings.
        route: bool = "true",
        /// Require a response from a name server in `/etc/resolv.conf`.
        resolver: bool = "true",
        /// Addresses to test with a TCP connection.
        /// At least one must respond; a refused connection counts as a response.
        reach: Vec<HostPort> = "[]",
    }
}

impl SelfCheck {
    fn into_config(self) -> SelfCheckConfig {
        SelfCheckConfig {
            every: self.every.0,
            timeout: self.timeout.0,
            route: self.route,
            resolver: self.resolver,
            reach: self.reach.into_iter().map(|address| address.0).collect(),
            per_run: false,
        }
    }
}

config_object! {
    struct Faults {
        /// Allowed kinds of faults, for example `[proxy.*, network.latency]`.
        allow: Vec<String> = "[]",
        /// Commands that a scenario's steps may use in `run` and `undoBy`, for example `[kubectl
        /// drain node-*]`. A `*` at the end of an argument stands for one name.
        commands: Vec<CommandLine> = "[]",
        /// Socket of the injector, which all faults except `proxy.*` need.
        injector: PathBuf = "/run/probity/injector.sock",
    }
}

config_object! {
    struct Proxy {
        /// Name of the proxy, which game days refer to.
        name: String,
        /// Address that the proxy listens on.
        /// For UDP, write `udp://` before it.
        listen: ProxyListen,
        /// Address that the proxy forwards to.
        upstream: HostPort,
    }
}

/// An entry of `faults.commands`.
#[derive(Debug, Clone)]
struct CommandLine(AllowedCommand);

impl<'de> Deserialize<'de> for CommandLine {
    fn deserialize<D: Deserializer<'de>>(file: D) -> Result<Self, D::Error> {
        String::deserialize(file)?.parse().map(CommandLine).map_err(D::Error::custom)
    }
}

impl ConfigValue for CommandLine {
    const TYPE: &'static str = "string";
}

/// The address that a fault proxy listens on.
#[derive(Debug, Clone, Copy)]
struct ProxyListen(ProxyAddress);

impl<'de> Deserialize<'de> for ProxyListen {
    fn deserialize<D: Deserializer<'de>>(file: D) -> Result<Self, D::Error> {
        String::deserialize(file)?.parse().map(ProxyListen).map_err(D::Error::custom)
    }
}

impl ConfigValue for ProxyListen {
    const TYPE: &'static str = "ip:port";
}

config_object! {
    struct Toxiproxy {
        /// Address that the API listens on. Must be a loopback address.
        listen: ListenAddress = "\"127.0.0.1:8474\"",
        /// How long a disturbance made through the API lasts. After this time, a toxic is removed,
        /// and a disabled proxy is switched back on. Changing a toxic restarts its timer.
        max_age: Time = "10m",
    }
}

config_object! {
    struct Blackbox {
        /// Path of a `blackbox.yml`.
        config: PathBuf,
    }
}

impl ProberConfig {
    /// Reads a configuration file. The error has one line per problem, with the problem's position
    /// if known. A configuration without `tls` is accepted only if `insecure` (`--insecure`) is
    /// set.
    pub fn load(path: &Path, insecure: bool) -> Result<ProberConfig, Error> {
        let text = probity_rpc::yaml::read(path)
            .context(format_args!("cannot read {}", path.display()))?;
        let config = ProberConfig::parse(&text)
            .map_err(|e| Error::new(format!("{}:{e}", path.display()), e))?;
        let problems = config.problems(insecure);
        if problems.is_empty() {
            return Ok(config);
        }
        let lines: Vec<String> =
            problems.into_iter().map(|p| format!("{}: {p}", path.display())).collect();
        Err(lines.join("\n").into())
    }

    /// Parses a configuration, without checking its values or reading the files that it names.
    pub fn parse(text: &str) -> Result<ProberConfig, String> {
        probity_rpc::yaml::parse(text).map(File::into_config).map_err(|e| e.to_string())
    }

    /// Returns HOST:PORT of each coordinator and OTLP collector. No fault may cut the prober off
    /// from these addresses (rule R8). `variable` looks up an environment variable of the prober.
    pub fn control_path(&self, variable: impl Fn(&str) -> Option<String>) -> Vec<String> {
        let collector = |signal| {
            let url: http::Uri =
                variable(&format!("OTEL_EXPORTER_OTLP_{signal}ENDPOINT"))?.parse().ok()?;
            let usual_port = if url.scheme_str() == Some("https") { 443 } else { 80 };
            Some(format!("{}:{}", url.host()?, url.port_u16().unwrap_or(usual_port)))
        };
        let collectors = ["", "TRACES_", "METRICS_"].into_iter().filter_map(collector);
        let hops = self.coordinators.iter().flat_map(|address| first_hops(address, &variable));
        hops.chain(collectors).collect()
    }

    /// The configured coordinators, and the members that the prober has learnt of.
    pub fn known_members(&self) -> KnownMembers {
        KnownMembers::new(&self.coordinators, &self.data_dir)
    }

    /// Returns the token with which a metrics scraper can authenticate to the prober's HTTP server.
    /// Returns `None` unless both `http_token` and `secrets_dir` are set.
    pub(crate) fn scrape_token(&self) -> Option<ScrapeToken> {
        Some(ScrapeToken::new(self.secrets_dir.as_ref()?.join(self.http_token.as_ref()?)))
    }

    fn http_token_problem(&self) -> Option<String> {
        let name = self.http_token.as_ref()?;
        if let Err(message) = probity_resources::secret_name(name) {
            return Some(format!("httpToken.secretRef: {message}"));
        }
        let Some(token) = self.scrape_token() else {
            return Some(
                "httpToken needs secretsDir, the directory that contains the token".to_owned(),
            );
        };
        token.read().err().map(|error| format!("httpToken: {error}"))
    }

    /// Validates the parsed configuration, and returns one message for each problem. `insecure`
    /// allows a configuration without TLS.
    fn problems(&self, insecure: bool) -> Vec<String> {
        let mut found = Vec::new();
        found.extend(names::check_party(&self.name).err().map(|m| format!("name: {m}")));
        if self.coordinators.is_empty() {
            found.push("coordinators is empty (want at least one host:port)".to_owned());
        }
        if self.tls.is_none() && !insecure {
            found.push(
                "tls is not set (`probity ca token --prober NAME` makes a join token; --insecure \
                 allows plain text on loopback)"
                    .to_owned(),
            );
        }
        for address in &self.coordinators {
            if self.tls.is_none() && insecure && !is_loopback(address) {
                found.push(format!(
                    "coordinators: {address:?} is not on this host (plain text is allowed on \
                     loopback only)"
                ));
            }
        }
        if let Some(address) = self.http.filter(|a| self.tls.is_none() && !a.ip().is_loopback()) {
            found.push(format!(
                "listen.http: {address} is not on this host (plain text is allowed on loopback \
                 only)"
            ));
        }
        if let Some(address) = self.toxiproxy.map(|t| t.listen).filter(|a| !a.ip().is_loopback()) {
            found.push(format!(
                "toxiproxy.listen: {address} is not on this host (the API has no passwords)"
            ));
        }
        found.extend(self.http_token_problem());
        if self.faults_commands.len() > ALLOWED_MAX {
            found.push(format!("faults.commands has more than {ALLOWED_MAX} entries"));
        }
        if self.bodies_bytes_max.is_some_and(|bytes| bytes < BODIES_BYTES_LEAST) {
            found.push(
                "bodies.maxBytes is below 1MiB: a body of the default maxBodyBytes would not fit"
                    .to_owned(),
            );
        }
        if self.spool_age_max > SPOOL_AGE_MAX {
            found.push(
                "spool.maxAge is above 24h: coordinators count older runs as lost".to_owned(),
            );
        }
        let check = &self.self_check;
        if !(Duration::from_millis(100)..=Duration::from_secs(60)).contains(&check.timeout)
            || check.every < check.timeout
        {
            found.push(
                "selfCheck: want a timeout from 100ms to 60s, and `every` at least as long as that"
                    .to_owned(),
            );
        }
        if let Some(file) = &self.blackbox {
            if self.http.is_none() {
                found.push("blackbox needs listen.http, the address that serves it".to_owned());
            }
            found
                .extend(crate::blackbox::load(file).err().map(|e| format!("blackbox.config: {e}")));
        }
        found
    }
}

impl File {
    fn into_config(self) -> ProberConfig {
        let certified = || Some(TlsFiles::new(&self.tls.as_ref()?.dir).own().ok()?.name);
        ProberConfig {
            name: self.name.or_else(certified).unwrap_or_else(probity_os::host_name),
            coordinators: self.coordinators.into_iter().map(|address| address.0).collect(),
            labels: self.labels,
            faults_only: self.faults_only,
            ping_address: self.ping_address.map(|address| address.0),
            data_dir: self.data_dir,
            http: self.listen.map(|l| l.http.0),
            http_names: self.http_names,
            http_token: self.http_token.map(|token| token.secret_ref),
            tls: self.tls.map(|t| TlsFiles::new(t.dir)),
            secrets_dir: self.secrets_dir,
            secrets_need_allow: self.secrets_need_allow,
            spool_bytes_max: self.spool.max_bytes.0,
            spool_age_max: self.spool.max_age.0,
            bodies_bytes_max: self.bodies.max_bytes.map(|size| size.0),
            self_check: self.self_check.into_config(),
            faults_allow: self.faults.allow,
            faults_commands: self.faults.commands.into_iter().map(|line| line.0).collect(),
            injector: self.faults.injector,
            runner: self.runner,
            proxies: self
                .proxies
                .into_iter()
                .map(|p| ProxyConfig { name: p.name, listen: p.listen.0, upstream: p.upstream.0 })
                .collect(),
            toxiproxy: self
                .toxiproxy
                .map(|t| ToxiproxyConfig { listen: t.listen.0, age_max: t.max_age.0 }),
            address_policy: AddressPolicy::of(self.allow_loopback, self.allow_link_local),
            otel: Otel::default(),
            blackbox: self.blackbox.map(|b| b.config),
        }
    }
}
