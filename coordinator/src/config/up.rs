//! The configuration of `probity up`: the keys of `coordinator.yaml`, all optional, and the flags
//! that override them.
//!
//! This module decides whether `up` requires a login. It does as soon as any setting shows that
//! other hosts can reach it, directly or through a proxy.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use probity_error::Error;
use probity_rpc::config::{HostPort, ListenAddress, Share, TlsDir, WebUrl, listen_address};
use probity_rpc::tls::is_loopback;
use probity_rpc::yaml;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{CoordinatorConfig, File, read_file};
use crate::http_tls::HttpTls;
use crate::status_page::StatusPageFlag;

/// The flags of `up` that override keys of the file.
#[derive(Debug, Clone)]
pub struct UpFlags {
    /// Overrides `dataDir`.
    pub data_dir: Option<PathBuf>,
    /// Overrides `listen.http`.
    pub listen: Option<SocketAddr>,
    /// Overrides `externalUrl`.
    pub external_url: Option<WebUrl>,
    /// Overrides `advertise`, and opens the gRPC port to other hosts.
    pub advertise: Option<HostPort>,
    /// Requires a login on loopback too.
    pub login: bool,
}

/// What `cluster grow` leaves beside the root key of an `up`. With it, a start without
/// `--advertise` stays in its cluster, and a start without a store forms no second one.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Grown {
    /// The address at which the other members know this one.
    pub advertise: String,
    /// The default of `otherMembers`.
    pub other_members: Vec<String>,
}

impl Grown {
    /// The name of the file.
    pub const FILE: &str = "members.yaml";
}

/// The settings as the user wrote them.
#[derive(Debug)]
pub struct UpFile {
    file: File,
    written: Value,
    path: Option<PathBuf>,
    login: bool,
}

/// The complete settings.
#[derive(Debug, Clone)]
pub struct UpConfig {
    /// The settings of the coordinator.
    pub coordinator: CoordinatorConfig,
    /// The directory that holds the directories of the coordinator and of the probers.
    pub data_dir: PathBuf,
    /// A directory as `ca init` writes it. `None` if no login is required.
    pub authority: Option<PathBuf>,
    /// Whether `up` is set up to run unattended: it has a configuration file or a login.
    pub is_server: bool,
}

impl UpFile {
    /// Reads the file, if there is one.
    pub fn read(path: Option<&Path>, flags: UpFlags) -> Result<UpFile, Error> {
        let (mut file, written) = match path {
            Some(path) => read_file(path)?,
            None => (yaml::parse("{}")?, Value::Null),
        };
        file.data_dir = flags.data_dir.or(file.data_dir);
        file.listen.http = flags.listen.map(ListenAddress).or(file.listen.http);
        file.external_url = flags.external_url.or(file.external_url);
        if let Some(path) = path.filter(|_| !file.initial_members.is_empty()) {
            return Err(format!(
                "{}: initialMembers is not for `up`, which starts alone (`probity cluster grow` \
                 or `cluster create --join` adds members)",
                path.display()
            )
            .into());
        }
        file.external_url.as_ref().map_or(Ok(()), check_external_url)?;
        let mut up = UpFile { file, written, path: path.map(Path::to_owned), login: flags.login };
        if let Some(address) = flags.advertise {
            up.advertise(address);
        }
        let grown = up.authority().join(Grown::FILE);
        if let Ok(text) = yaml::read(&grown) {
            up.stay_in_cluster(
                yaml::parse(&text)
                    .map_err(|e| Error::new(format!("{}:{e}", grown.display()), e))?,
            );
        }
        Ok(up)
    }

    fn authority(&self) -> PathBuf {
        self.file.tls.as_ref().map_or_else(|| self.data_dir().join("tls"), |tls| tls.dir.clone())
    }

    fn advertise(&mut self, address: HostPort) {
        let port = address.0.rsplit(':').next().unwrap_or_default();
        if self.file.listen.grpc.is_none() && !is_loopback(&address.0) {
            self.file.listen.grpc = listen_address(&format!(":{port}")).map(ListenAddress);
        }
        self.file.advertise = Some(address);
    }

    fn stay_in_cluster(&mut self, grown: Grown) {
        if self.file.other_members.is_empty() {
            self.file.other_members = grown.other_members.into_iter().map(HostPort).collect();
        }
        let [http, grpc] = self.listen();
        let is_specific = |a: SocketAddr| !a.ip().is_loopback() && !a.ip().is_unspecified();
        if self.file.advertise.is_none() && !grpc.or(http).is_some_and(is_specific) {
            self.advertise(HostPort(grown.advertise));
        }
    }

    /// Whether a status page is set to be public.
    pub fn has_status_page(&self) -> bool {
        self.file.status_page.is_some()
    }

    /// Sets `statusPage`, also for the members that join later.
    pub fn publish(&mut self, flag: &StatusPageFlag) -> Result<(), serde_json::Error> {
        self.file.status_page = Some(serde_json::from_value(flag.setting())?);
        self.written["statusPage"] = flag.setting();
        Ok(())
    }

    /// The directory for all data.
    pub fn data_dir(&self) -> PathBuf {
        self.file.data_dir.clone().unwrap_or_else(|| "./probity-data".into())
    }

    /// Gives the demo a directory of its own, unless one is set. Files that run beside the demo
    /// still find their secrets.
    pub fn use_demo_directory(&mut self) {
        if self.file.data_dir.is_some() {
            return;
        }
        let secrets = self.data_dir().join("secrets");
        if secrets.is_dir() {
            self.file.secrets_dir.get_or_insert(secrets);
        }
        self.file.data_dir = Some("./probity-demo".into());
    }

    /// The addresses for HTTP and for gRPC, as far as they are set.
    pub fn listen(&self) -> [Option<SocketAddr>; 2] {
        [&self.file.listen.http, &self.file.listen.grpc].map(|set| set.as_ref().map(|a| a.0))
    }

    /// Traces every run, unless the file sets `traceGoodRuns`.
    pub fn trace_all_runs_by_default(&mut self) {
        self.file.trace_good_runs.get_or_insert(Share(1_000_000));
    }

    /// See [`UpConfig::is_server`].
    pub fn is_server(&self) -> bool {
        self.path.is_some() || self.needs_login()
    }

    fn needs_login(&self) -> bool {
        let file = &self.file;
        self.login
            || self.listen().iter().flatten().any(|address| !address.ip().is_loopback())
            || file.advertise.as_ref().is_some_and(|address| !is_loopback(&address.0))
            || file.external_url.is_some()
            || !file.http_names.is_empty()
            || file.tls.is_some()
            || file.http_certificate.is_some()
            || file.openid.is_some()
            || file.kubernetes.is_some()
            // A forgotten flag must not open a server to which a proxy still forwards.
            || self.data_dir().join("tls").join(UpConfig::FILES).exists()
    }

    /// Fills in the defaults. `name` is the cluster's default name, and `host` is this host's name.
    pub fn complete(
        self,
        name: &str,
        host: &str,
        [http, grpc]: [SocketAddr; 2],
    ) -> Result<UpConfig, String> {
        let (data_dir, login, is_server) = (self.data_dir(), self.needs_login(), self.is_server());
        let authority = self.authority();
        let UpFile { mut file, mut written, .. } = self;
        written["externalUrl"] = file.external_url.as_ref().map(|url| url.0.as_str()).into();
        written["advertise"] = file.advertise.as_ref().map(|address| address.0.as_str()).into();
        let public_name = public_name(&file, http);
        let host = public_name.as_deref().unwrap_or(host);
        let reached_at = |address: SocketAddr| match address.ip().is_unspecified() {
            true => format!("{host}:{}", address.port()),
            false => address.to_string(),
        };
        let is_plain =
            http.ip().is_loopback() && file.tls.is_none() && file.http_certificate.is_none();
        let scheme = if is_plain { "http" } else { "https" };
        let authority = login.then_some(authority);
        let member = file.name.get_or_insert_with(|| format!("{name}-1"));
        file.tls = authority.as_ref().map(|dir| TlsDir { dir: dir.join(member) });
        file.cluster.get_or_insert_with(|| name.to_owned());
        file.data_dir = Some(data_dir.join("coordinator"));
        file.listen.http = Some(ListenAddress(http));
        file.listen.grpc = Some(ListenAddress(grpc));
        file.advertise.get_or_insert_with(|| HostPort(reached_at(grpc)));
        file.external_url.get_or_insert_with(|| WebUrl(format!("{scheme}://{}", reached_at(http))));
        file.secrets_dir.get_or_insert_with(|| data_dir.join("secrets"));
        file.targets_dir.get_or_insert_with(|| data_dir.join("targets"));
        written["allowLoopback"] = (*file.allow_loopback.get_or_insert(true)).into();
        // People who may apply probes must not get the cloud credentials of this host.
        file.allow_link_local.get_or_insert(!login);
        let backups = file.backups.get_or_insert(yaml::parse("{}")?);
        backups.dir.get_or_insert_with(|| data_dir.join("backups"));
        let path = self.path.unwrap_or_else(|| "up".into());
        let mut coordinator = CoordinatorConfig::of_file(file, &path, !login)?;
        coordinator.written = written;
        coordinator.auto_init = coordinator.other_members.is_empty();
        if is_plain {
            coordinator.http_tls = HttpTls::Off;
        }
        Ok(UpConfig { coordinator, data_dir, authority, is_server })
    }
}

impl UpConfig {
    /// The certificate with which `up` applies files. The audit shows this name.
    pub const FILES: &str = "files";

    /// The gRPC address for clients on this host.
    pub fn local_grpc(&self) -> SocketAddr {
        let grpc = self.coordinator.grpc;
        if grpc.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, grpc.port()).into() } else { grpc }
    }

    /// The host names and addresses that the settings give to the coordinator.
    pub fn hosts(&self) -> Vec<String> {
        let CoordinatorConfig { http, grpc, advertise, http_names, links, .. } = &self.coordinator;
        let bound = [http, grpc].into_iter().filter(|address| !address.ip().is_unspecified());
        let named = http_names.iter().chain([advertise]).cloned().chain(links.host());
        let host_of = |address: String| {
            let url = url::Url::parse(&format!("https://{address}")).ok()?;
            Some(url.host_str()?.trim_matches(['[', ']']).to_owned())
        };
        bound.map(ToString::to_string).chain(named).filter_map(host_of).collect()
    }
}

/// The name by which other hosts know this one. An external URL shows it only if that leads
/// straight to the web port of a single server: a proxy or a balancer can be another host.
fn public_name(file: &File, http: SocketAddr) -> Option<String> {
    let url = url::Url::parse(&file.external_url.as_ref()?.0).ok()?;
    let host = url.host_str()?;
    let is_direct = url.port_or_known_default() == Some(http.port())
        && file.other_members.is_empty()
        && !is_loopback(&format!("{host}:0"));
    is_direct.then(|| host.to_owned())
}

fn check_external_url(WebUrl(text): &WebUrl) -> Result<(), String> {
    let url = url::Url::parse(text).map_err(|e| format!("invalid external URL {text:?}: {e}"))?;
    if url.scheme() == "https" || is_loopback(&format!("{}:0", url.host_str().unwrap_or(""))) {
        return Ok(());
    }
    Err(format!(
        "invalid external URL {text:?}: expected https://, because browsers keep a login only \
         over TLS"
    ))
}
