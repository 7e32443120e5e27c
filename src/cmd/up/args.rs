//! Arguments of `probity up`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use probity_coordinator::status_page::StatusPageFlag;
use probity_rpc::config::{HostPort, WebUrl, listen_address};

use crate::cmd::chaos::{fault_args, proxy_args};
use crate::cmd::probes::add::args::NewFiles;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity up https://shop.example.com --notify \
        https://hooks.slack.com/services/...\n  \
        probity up --demo\n  probity up -f probes.yaml --data-dir \
        ./my-data\n  probity up -f scenario.yaml --proxy db=127.0.0.1:15432,127.0.0.1:5432\n  \
        probity up -f monitoring/ --listen 0.0.0.0:7600")]
pub(crate) struct UpArgs {
    #[command(flatten)]
    pub(crate) new: NewFiles,
    /// Also run a small example shop. It comes with probes, an SLO, game days, and a receiver that
    /// prints notifications
    #[arg(long)]
    pub(crate) demo: bool,
    /// Apply these resources (file or directory) at the start, whenever they change, and on
    /// SIGHUP; repeatable [default: monitoring, except with --demo]
    #[arg(short, long, value_name = "PATH")]
    pub(crate) file: Vec<PathBuf>,
    /// Value of $(params.NAME) in the files; repeatable
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,
    /// Whether `file` has only the folder into which this start has added probes.
    #[arg(skip)]
    pub(crate) only_adds: bool,
    /// Delete a resource that came from the files when you remove it from them
    #[arg(long)]
    pub(crate) prune: bool,
    /// Run a fault proxy for game days. The proxy is called NAME, listens on ADDR, and forwards to
    /// SERVICE (host:port); repeatable
    #[arg(long, value_name = "NAME=ADDR,SERVICE", value_parser = proxy_args::proxy)]
    pub(crate) proxy: Vec<probity_chaos::ProxyConfig>,
    /// Faults that game days can inject, such as proxy.latency or 'network.*'; separate several
    /// with commas. All except proxy.* need root, or an injector on this host
    #[arg(
        long,
        value_name = "KINDS",
        value_delimiter = ',',
        default_value = "proxy.*",
        value_parser = proxy_args::allowed_fault
    )]
    pub(crate) allow_faults: Vec<String>,
    /// Command that a scenario's steps may use in run and undoBy, such as 'kubectl drain node-*';
    /// repeatable
    #[arg(long, value_name = "COMMAND")]
    pub(crate) allow_command: Vec<probity_proto::commands::AllowedCommand>,
    #[command(flatten)]
    pub(crate) records: fault_args::RecordsDir,
    /// Run the commands and journeys of this runner.yaml, with the rights of this user
    #[arg(long, value_name = "FILE")]
    pub(crate) runner: Option<PathBuf>,
    /// Use the runner that listens on this socket, such as the service probity-runner
    #[arg(long, value_name = "PATH", conflicts_with = "runner")]
    pub(crate) runner_socket: Option<PathBuf>,
    /// Directory for all data [default: ./probity-data, or ./probity-demo with --demo]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Port of the web page. If the port is in use, `up` takes the next free one, unless it has a
    /// login or --config [default: 7600]
    #[arg(long)]
    pub(crate) http_port: Option<u16>,
    /// Port of the gRPC API, which other commands use; chosen like --http-port [default: 7601]
    #[arg(long)]
    pub(crate) grpc_port: Option<u16>,
    /// Address of the web page, such as 0.0.0.0:7600; the gRPC API uses the same IP address. A
    /// non-loopback address turns on TLS and --login
    #[arg(long, value_name = "ADDR", value_parser = address, conflicts_with = "http_port")]
    pub(crate) listen: Option<SocketAddr>,
    /// URL at which users open the web page, which may have a path; turns on --login
    #[arg(long, value_name = "URL", value_parser = web_url)]
    pub(crate) external_url: Option<WebUrl>,
    /// Address at which additional coordinators reach this one, such as a.example.com:7601. Opens
    /// that port to other hosts, and turns on --login
    #[arg(long, value_name = "HOST:PORT", value_parser = host_port)]
    pub(crate) advertise: Option<HostPort>,
    /// Publish this StatusPage on this address, without a login, such as public=0.0.0.0:7610. The
    /// page can be created later. The key statusPage of --config takes precedence
    #[arg(long, value_name = "NAME=ADDR")]
    pub(crate) status_page: Option<StatusPageFlag>,
    /// Require a token or a certificate, from now on. Creates a certificate authority in the data
    /// directory
    #[arg(long)]
    pub(crate) login: bool,
    /// File with any keys of coordinator.yaml (see `probity explain coordinator`); flags override
    /// them
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Restore this backup into the data directory, and exit
    #[arg(long, value_name = "FILE", conflicts_with_all = ["file", "demo", "new", "prune"])]
    pub(crate) restore: Option<PathBuf>,
}

pub(crate) fn address(text: &str) -> Result<SocketAddr, &'static str> {
    listen_address(text).ok_or("expected IP:PORT, for example 0.0.0.0:7600")
}

pub(crate) fn web_url(text: &str) -> Result<WebUrl, serde_json::Error> {
    serde_json::from_value(text.into())
}

pub(crate) fn host_port(text: &str) -> Result<HostPort, serde_json::Error> {
    serde_json::from_value(text.into())
}
