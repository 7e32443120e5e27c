//! Arguments of `probity invite` and `probity join`.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::Args;

use crate::cmd::chaos::proxy_args;
use crate::cmd::servers::server_args;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity invite --zone singapore\n  probity invite --zone \
        frankfurt --pool 20 --valid 90d")]
pub(crate) struct InviteArgs {
    /// Zone of the host. Probers of one zone share one vote
    #[arg(long, value_name = "NAME")]
    pub(crate) zone: String,
    /// Additional label of the prober; an invited prober cannot set its own labels; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = server_args::parse_label)]
    pub(crate) label: Vec<(String, String)>,
    /// Make the invitation reusable, for a pool of up to this many hosts at a time
    #[arg(long, value_name = "COUNT")]
    pub(crate) pool: Option<NonZeroU32>,
    /// Name of the prober. The host replaces a disconnected prober of this name, for example after
    /// its certificate has expired [default: the host chooses]
    #[arg(long, conflicts_with = "pool")]
    pub(crate) name: Option<String>,
    /// How long hosts can join: at most 7d, or 400d for a pool
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    pub(crate) valid: String,
    /// Give the prober the Kubernetes Secrets that its checks refer to
    #[arg(long)]
    pub(crate) kubernetes_secrets: bool,
    /// Where the host reaches the server, as a URL or HOST:PORT [default: the external URL]
    #[arg(long, value_name = "URL")]
    pub(crate) url: Option<String>,
}

#[derive(Debug, Args)]
#[command(
    after_help = "As root with the package, this sets up the service and returns. Otherwise \
        it runs until Ctrl-C, and the same command continues later."
)]
pub(crate) struct JoinArgs {
    /// Web address of the server, or HOST:PORT of its gRPC port
    pub(crate) url: String,
    /// Token of the invitation. Other users of this host can see arguments, so pass a pool's token
    /// in the environment variable. A host that has already joined needs no token
    #[arg(env = "PROBITY_JOIN_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// Name of the prober [default: the host's name]
    #[arg(long, conflicts_with = "coordinator")]
    pub(crate) name: Option<String>,
    /// Keep all files in this directory, and set up no service [default: ./probity-joined]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Faults that game days can inject here, such as 'network.*'; separate several with commas.
    /// They also need an injector on this host [default: none]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    #[arg(value_parser = proxy_args::allowed_fault)]
    pub(crate) allow_faults: Vec<String>,
    /// Command that game days can run here, such as 'kubectl drain node-*'; repeatable. Replaces
    /// faults.commands in prober.yaml [default: keep that list]
    #[arg(long, value_name = "COMMAND")]
    pub(crate) allow_command: Vec<probity_proto::commands::AllowedCommand>,
    /// Allow probes to connect to this host's own addresses
    #[arg(long)]
    pub(crate) allow_loopback: bool,
    /// IP address at which the other zones of a mesh ping this host [default: its address on the
    /// route to the server]
    #[arg(long, value_name = "IP")]
    pub(crate) ping_address: Option<std::net::IpAddr>,
    /// Also run a coordinator at this address; needs a token from `probity cluster grow`
    #[arg(long, value_name = "HOST[:PORT]", requires = "token")]
    pub(crate) coordinator: Option<String>,
}
