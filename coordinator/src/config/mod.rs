//! The configuration of a coordinator. It comes from `coordinator.yaml`, or `probity up` builds it.

mod backup;
mod publication;
mod secrets;
mod shared;
mod up;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::auth::openid::{OpenIdConfig, OpenIdFile};
use crate::backups::complete::Contents;
use crate::backups::rotation::{BackupsConfig, BackupsFile};
use crate::http_tls::{HttpCertificate, HttpTls};
use crate::pods::config::{KubernetesConfig, KubernetesFile};
use crate::status_page::{StatusPageConfig, StatusPageFile};
pub use probity_coordinator_node::links::LinkConfig;
use probity_core::desired::TRACE_PPM;
use probity_error::{Context, Error};
use probity_otel::Otel;
use probity_proto::docs::FieldRow;
use probity_proto::names::{self, Name};
use probity_rpc::address::AddressPolicy;
use probity_rpc::config::{
    HostPort, ListenAddress, SecretRef, Share, Time, TlsDir, TraceUrl, WebUrl, file_docs,
};
use probity_rpc::config_object;
use probity_rpc::tls::{TlsFiles, is_loopback};
pub use up::{Grown, UpConfig, UpFile, UpFlags};

const TLS_MISSING: &str = "tls is not set (`probity ca init` writes the files; --insecure allows \
                           plain text on loopback)";

/// The shortest time between two calls of a dead man's switch.
const HEARTBEAT_EVERY_MIN: Duration = Duration::from_secs(1);

/// The settings of a coordinator.
#[derive(Debug, Clone)]
pub struct CoordinatorConfig {
    /// The name of the cluster, which people see.
    pub cluster: String,
    /// The name of this member.
    pub name: String,
    /// Whether `up --demo` runs this coordinator. No file can set it.
    pub is_demo: bool,
    /// The directory for the log and the state.
    pub data_dir: PathBuf,
    /// The address of the web page, the read API and the metrics.
    pub http: SocketAddr,
    /// The address for probers, other members and operators.
    pub grpc: SocketAddr,
    /// The `host:port` that probers, members and users connect to for gRPC. If it is empty, they
    /// use the listening address in `grpc`.
    pub advertise: String,
    /// The founding members of the cluster, as a map from name to address. These members use the
    /// addresses to find each other and form the cluster.
    pub initial_members: BTreeMap<String, String>,
    /// The addresses of the members of a cluster that exists already.
    pub other_members: Vec<String>,
    /// Whether the initial members form their cluster, and replace lost members, by themselves.
    pub auto_members: bool,
    /// Which pods may enrol, if the coordinator runs in Kubernetes.
    pub kubernetes: Option<KubernetesConfig>,
    /// The files for mutual TLS. Without them the coordinator uses plain text, which is allowed on
    /// loopback only.
    pub tls: Option<TlsFiles>,
    /// Which certificate the HTTP port shows.
    pub http_tls: HttpTls,
    /// The backups that this member writes by itself.
    pub backups: Option<BackupsConfig>,
    /// The public keys to which complete backups are encrypted.
    pub backup_keys: Vec<String>,
    /// What a complete backup contains, if this coordinator is a part of `up`.
    pub up_contents: Option<Contents>,
    /// The directory with the secrets.
    pub secrets_dir: Option<PathBuf>,
    /// If true, resources cannot use a secret that has no allow file. For the secret `NAME`, the
    /// file `NAME.allow` says which resources may use it.
    pub secrets_need_allow: bool,
    /// The directory with target files. A probe can discover its targets from these files.
    pub targets_dir: Option<PathBuf>,
    /// The outside services to which the leader sends regular heartbeats. Each service is a dead
    /// man's switch: it raises an alarm when the heartbeats stop.
    pub heartbeats: Vec<HeartbeatConfig>,
    /// Additional host names that the HTTP port accepts, besides IP addresses and the name in
    /// `advertise`.
    pub http_names: Vec<String>,
    /// The base URLs for the links in notifications.
    pub links: LinkConfig,
    /// The identity provider whose users may read over HTTP.
    pub openid: Option<OpenIdConfig>,
    /// The public status page.
    pub status_page: Option<Arc<StatusPageConfig>>,
    /// Whether to form a cluster of one member if none exists. `up` sets this.
    pub auto_init: bool,
    /// The addresses that the coordinator may connect to, for receivers and discovery.
    pub address_policy: AddressPolicy,
    /// The proxy for HTTP requests to other systems.
    pub proxy: Option<ProxyConfig>,
    /// How long a prober collects the outcomes of a steady check before it reports them. A check is
    /// steady if its last five runs were good.
    pub flush: Duration,
    /// The share of good runs that are traced, in parts per million.
    pub trace_ppm: u32,
    /// Where spans and metrics are sent.
    pub otel: Otel,
    /// The keys as the owner wrote them, for a further member.
    pub written: serde_json::Value,
}

/// The settings of an HTTP proxy.
#[derive(Debug, Clone)]
pub struct ProxyConfig {
    /// `http://HOST:PORT`.
    pub url: String,
    /// The user's name, and the name of the secret with the password.
    pub login: Option<(String, String)>,
    /// The hosts, domains and networks that are reached directly.
    pub except: Vec<String>,
}

/// The settings of a dead man's switch: an outside service that raises an alarm when its heartbeats
/// stop. The leader sends a heartbeat regularly, but only while alert receivers can be notified.
///
/// By default, one working receiver in the cluster is enough. The fields `namespace` and `receiver`
/// can select specific receivers instead. Then all the selected receivers must work.
#[derive(Debug, Clone, Default)]
pub struct HeartbeatConfig {
    /// The name of the secret that holds the URL.
    pub url_secret_ref: String,
    /// The time between two calls.
    pub every: Duration,
    /// If set, heartbeats are sent only while every receiver in this namespace can be notified. The
    /// field `receiver` can narrow this to one receiver. If `namespace` is empty, one working
    /// receiver anywhere in the cluster is enough, provided that a route uses that receiver.
    pub namespace: String,
    /// The name of one receiver in `namespace`. Heartbeats are sent only while this receiver can be
    /// notified. If the name is empty, all receivers in the namespace must work.
    pub receiver: String,
}

impl HeartbeatConfig {
    /// Returns a label that identifies these settings in log lines. The label depends on what is
    /// monitored:
    ///
    /// - the whole cluster: `cluster`
    /// - one namespace: `NAMESPACE`
    /// - one receiver: `NAMESPACE/RECEIVER`
    pub(crate) fn stands_for(&self) -> String {
        match (self.namespace.as_str(), self.receiver.as_str()) {
            ("", _) => "cluster".to_owned(),
            (namespace, "") => namespace.to_owned(),
            (namespace, receiver) => format!("{namespace}/{receiver}"),
        }
    }
}

/// An example `coordinator.yaml` with which a coordinator can start.
pub const EXAMPLE: &str = include_str!("../../coordinator.yaml");

/// The documentation of all keys of `coordinator.yaml`.
pub fn docs() -> Vec<FieldRow> {
    file_docs::<File>("coordinator", "The configuration of a coordinator: coordinator.yaml.")
}

config_object! {
    struct File {
        /// Name of the cluster.
        cluster: Option<String> => "required",
        /// Name of this member, unique in the cluster.
        /// With TLS, the common name of its certificate.
        name: Option<String> => "required",
        /// Directory of the log and the state.
        data_dir: Option<PathBuf> => "required",
        /// Addresses that the coordinator listens on.
        listen: ListenAddresses = "{}",
        /// Address by which probers, members and users reach `listen.grpc`.
        advertise: Option<HostPort> => "listen.grpc",
        /// First members of the cluster, as `NAME: HOST:PORT`: 1, 3 or 5, including this one.
        /// Leave it out for a member that joins later.
        initial_members: BTreeMap<String, HostPort> = "{}",
        /// Members of the existing cluster, as `HOST:PORT`. With this key, the coordinator never
        /// forms a new cluster, and detects if it has lost its data.
        other_members: Vec<HostPort> = "[]",
        /// Form the cluster without `cluster init`, once all `initialMembers` respond and none has
        /// data. The leader also replaces any of these members that restarts with an empty data
        /// directory.
        auto_members: bool = "false",
        /// Lets pods enrol with their service account, if the coordinator runs in Kubernetes.
        kubernetes: Option<KubernetesFile>,
        /// Mutual TLS.
        /// Without it, the coordinator starts only with `--insecure`, and only on loopback.
        tls: Option<TlsDir>,
        /// Certificate for `listen.http`, for example from a public authority that browsers trust.
        /// Changed files are read again without a restart.
        http_certificate: Option<HttpCertificate> => "the certificate in tls.dir",
        /// Backups that this member writes regularly, with the history.
        backups: Option<BackupsFile> => "daily, in dataDir",
        /// Directory with one file for each secret.
        secrets_dir: Option<PathBuf>,
        /// Require an allow file next to each secret that resources use. For the secret `NAME`, the
        /// file `NAME.allow` says which resources may use it.
        secrets_need_allow: bool = "false",
        /// Directory with files for `fileSD`, which discovers targets.
        targets_dir: Option<PathBuf>,
        /// Calls a URL regularly while alerts can be delivered (a dead man's switch).
        /// One object, or a list of objects.
        heartbeat: Vec<Heartbeat> = "[]",
        /// Additional host names that HTTP requests may use, for example the name of a proxy. IP
        /// addresses, `localhost` and the hosts in `advertise` and `externalUrl` are always
        /// accepted.
        http_names: Vec<String> = "[]",
        /// URL at which users open the cluster's web interface. If it is set, each notification
        /// links to its incident there.
        external_url: Option<WebUrl>,
        /// URL of a trace, for example `https://jaeger.example.com/trace/{traceId}`.
        /// Notifications, incidents and game days then link to their traces.
        trace_url: Option<TraceUrl>,
        /// Percentage of the runs of healthy checks that probers trace, for example `10%`.
        /// `OTEL_TRACES_SAMPLER` in the environment of a prober overrides it.
        trace_good_runs: Option<Share> => "1%",
        /// OpenID identity provider whose users may use the web interface and read the HTTP API. A
        /// user's access depends on the roles of the user's groups.
        openid: Option<OpenIdFile>,
        /// Public page that shows users whether chosen services work.
        status_page: Option<StatusPageFile>,
        /// HTTP proxy for receivers, discovery, heartbeats and OpenID. E-mail does not use it.
        proxy: Option<ProxyFile>,
        /// Allow receivers and discovery on loopback addresses.
        allow_loopback: Option<bool> => "false",
        /// Allow receivers and discovery on link-local addresses and metadata services.
        allow_link_local: Option<bool> => "false",
    }
}

config_object! {
    struct ListenAddresses {
        /// Address of the web page, the read API and the metrics.
        http: Option<ListenAddress> => "required",
        /// Address for probers, other members and the command line.
        grpc: Option<ListenAddress> => "required",
    }
}

config_object! {
    struct ProxyFile {
        /// Address of the proxy, as `http://HOST:PORT`.
        url: String,
        /// Name of the user at the proxy.
        username: Option<String>,
        /// Secret that contains the password. The coordinator reads it when it starts.
        password: Option<SecretRef>,
        /// Hosts that bypass the proxy: names (including their subdomains), IP addresses, and
        /// networks such as `10.0.0.0/8`.
        except: Vec<String> = "[]",
    }
}

impl ProxyFile {
    fn checked(self, problems: &mut Vec<String>) -> ProxyConfig {
        let url = probity_resources::http_proxy_url(&self.url);
        problems.extend(url.err().map(|message| format!("proxy.url: {message}")));
        if self.username.is_some() != self.password.is_some() {
            problems.push("proxy: set both username and password, or neither".to_owned());
        }
        let login = self.username.zip(self.password.map(|password| password.secret_ref));
        ProxyConfig { url: self.url, login, except: self.except }
    }
}

config_object! {
    struct Heartbeat {
        /// Secret that contains the URL.
        url: SecretRef,
        /// Time between two heartbeat requests to `url`, at least 1s.
        every: Time = "60s",
        /// Send heartbeats only while every receiver in this namespace can be notified. By default,
        /// heartbeats continue while at least one receiver in the cluster can be notified.
        namespace: Option<String>,
        /// Send heartbeats only while this one receiver can be notified. Requires the `namespace`
        /// setting.
        receiver: Option<String>,
    }
}

impl Heartbeat {
    fn checked(self, problems: &mut Vec<String>) -> HeartbeatConfig {
        if self.every.0 < HEARTBEAT_EVERY_MIN {
            problems.push(format!(
                "heartbeat.every: {:?} is too short: expected 1s or more",
                self.every.0
            ));
        }
        for (key, name) in [("namespace", &self.namespace), ("receiver", &self.receiver)] {
            if let Some(Err(message)) = name.as_deref().map(Name::parse) {
                problems.push(format!("heartbeat.{key}: {message}"));
            }
        }
        if let (None, Some(receiver)) = (&self.namespace, &self.receiver) {
            problems.push(format!(
                "heartbeat.receiver: {receiver:?} needs a namespace (set heartbeat.namespace)"
            ));
        }
        HeartbeatConfig {
            url_secret_ref: self.url.secret_ref,
            every: self.every.0,
            namespace: self.namespace.unwrap_or_default(),
            receiver: self.receiver.unwrap_or_default(),
        }
    }
}

/// Returns the parsed keys, and the same keys as they were written.
fn read_file(path: &Path) -> Result<(File, serde_json::Value), Error> {
    let text =
        probity_rpc::yaml::read(path).context(format_args!("cannot read {}", path.display()))?;
    let invalid = |e| format!("{}:{e}", path.display());
    let file = probity_rpc::yaml::parse(&text).map_err(invalid)?;
    Ok((file, probity_rpc::yaml::parse(&text).unwrap_or_default()))
}

/// Returns the value of a key that only the file of `probity up` may leave out.
fn required<T>(value: Option<T>, key: &str, path: &Path) -> Result<T, String> {
    value.ok_or_else(|| format!("{}:1:1: missing field `{key}`", path.display()))
}

impl CoordinatorConfig {
    /// Reads a configuration file. The error has one line for each problem. A configuration without
    /// TLS is rejected unless `insecure` is true (the option `--insecure`).
    pub fn load(path: &Path, insecure: bool) -> Result<CoordinatorConfig, Error> {
        let (file, written) = read_file(path)?;
        Ok(CoordinatorConfig { written, ..CoordinatorConfig::of_file(file, path, insecure)? })
    }

    fn of_file(file: File, path: &Path, insecure: bool) -> Result<CoordinatorConfig, String> {
        let data_dir = required(file.data_dir, "dataDir", path)?;
        let grpc = required(file.listen.grpc, "listen.grpc", path)?.0;
        let mut problems = Vec::new();
        let heartbeats = file.heartbeat.into_iter().map(|h| h.checked(&mut problems)).collect();
        let openid = file.openid.map(|o| o.checked(&mut problems));
        let backups: BackupsFile = file.backups.unwrap_or(probity_rpc::yaml::parse("{}")?);
        let advertise = file.advertise.map_or_else(|| grpc.to_string(), |a| a.0);
        let config = CoordinatorConfig {
            cluster: required(file.cluster, "cluster", path)?,
            name: required(file.name, "name", path)?,
            backup_keys: backups.checked_keys(&mut problems),
            up_contents: None,
            is_demo: false,
            backups: backups.checked(&data_dir, &mut problems),
            data_dir,
            http: required(file.listen.http, "listen.http", path)?.0,
            http_tls: file.http_certificate.map_or(HttpTls::AsGrpc, HttpTls::Own),
            grpc,
            advertise,
            initial_members: file.initial_members.into_iter().map(|(n, a)| (n, a.0)).collect(),
            other_members: file.other_members.into_iter().map(|address| address.0).collect(),
            auto_members: file.auto_members,
            kubernetes: file.kubernetes.map(|pods| pods.checked(&mut problems)),
            tls: file.tls.map(|t| TlsFiles::new(t.dir)),
            secrets_dir: file.secrets_dir,
            secrets_need_allow: file.secrets_need_allow,
            targets_dir: file.targets_dir,
            heartbeats,
            http_names: file.http_names,
            links: LinkConfig {
                external_url: file.external_url.map(|url| url.0).unwrap_or_default(),
                trace_url: file.trace_url.map(|url| url.0).unwrap_or_default(),
            },
            openid,
            status_page: file.status_page.map(|page| Arc::new(page.checked(&mut problems))),
            auto_init: false,
            address_policy: AddressPolicy::of(
                file.allow_loopback.unwrap_or(false),
                file.allow_link_local.unwrap_or(false),
            ),
            proxy: file.proxy.map(|proxy| proxy.checked(&mut problems)),
            flush: Duration::from_secs(10),
            trace_ppm: file.trace_good_runs.map_or(TRACE_PPM, |share| share.0),
            otel: Otel::default(),
            written: serde_json::Value::Null,
        };
        problems.extend(config.problems(insecure));
        if problems.is_empty() {
            return Ok(config);
        }
        Err(problems
            .into_iter()
            .map(|p| format!("{}: {p}", path.display()))
            .collect::<Vec<_>>()
            .join("\n"))
    }

    fn problems(&self, insecure: bool) -> Vec<String> {
        let mut found = Vec::new();
        let members = self.initial_members.keys().filter(|name| **name != self.name);
        for name in std::iter::once(&self.name).chain(members) {
            found.extend(names::check_party(name).err());
        }
        if self.tls.is_none() {
            if matches!(self.http_tls, HttpTls::Own(_)) {
                found.push("httpCertificate needs tls too".to_owned());
            }
            let open: Vec<&str> = self
                .initial_members
                .values()
                .chain(&self.other_members)
                .map(String::as_str)
                .chain([self.advertise.as_str()])
                .filter(|a| !is_loopback(a))
                .collect();
            if !insecure {
                found.push(TLS_MISSING.to_owned());
            } else {
                let listens = [("listen.grpc", self.grpc), ("listen.http", self.http)]
                    .into_iter()
                    .filter(|(_, a)| !a.ip().is_loopback());
                let far: Vec<String> = listens
                    .map(|(key, a)| format!("{key} {a}"))
                    .chain(open.iter().map(|a| format!("{a:?}")))
                    .collect();
                if !far.is_empty() {
                    found.push(format!(
                        "plain text is allowed on loopback only, and these are not: {}",
                        far.join(", ")
                    ));
                }
            }
        }
        match self.initial_members.get(&self.name) {
            Some(own) if own != &self.advertise => {
                found.push(format!(
                    "initialMembers: {} is {own:?}, but advertise is {:?} (they must be the same)",
                    self.name, self.advertise
                ));
            }
            None if !self.initial_members.is_empty() => {
                let names: Vec<&str> = self.initial_members.keys().map(String::as_str).collect();
                found.push(format!(
                    "initialMembers: this member, {:?}, is not among {}",
                    self.name,
                    names.join(", ")
                ));
            }
            _ => {}
        }
        if self.auto_members && self.initial_members.is_empty() {
            found.push("autoMembers needs initialMembers, the members to keep".to_owned());
        }
        if self.initial_members.len() > 1 && self.initial_members.len().is_multiple_of(2) {
            let n = self.initial_members.len();
            found.push(format!(
                "initialMembers: {n} members do not survive more losses than {} members \
                 (want 1, 3 or 5)",
                n - 1
            ));
        }
        found
    }
}
