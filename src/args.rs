//! The command line: all subcommands and flags, with their help texts. Invalid combinations are
//! rejected here, before a command runs. It re-exports the arguments that lie beside a command.

pub(crate) mod durations;
pub(crate) mod help;
mod output;
pub(crate) mod span;
pub(crate) mod verbs;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

pub(crate) use crate::cmd::access::ca_args::{
    CaCommand, CaEnrolArgs, CaInitArgs, CaIssueArgs, CaRevokeArgs, CaSignArgs, CaTokenArgs,
};
pub(crate) use crate::cmd::access::token_args::TokenCommand;
pub(crate) use crate::cmd::alerts::alert_args::{AlertCommand, SilenceArgs};
pub(crate) use crate::cmd::alerts::incident_args::IncidentCommand;
pub(crate) use crate::cmd::alerts::maintenance_args::{MaintenanceCommand, MaintenanceStartArgs};
pub(crate) use crate::cmd::chaos::drill_args::{DrillArgs, Every};
pub(crate) use crate::cmd::chaos::fault_args::{FaultCommand, FaultRunArgs, InjectorArgs};
pub(crate) use crate::cmd::chaos::gameday::args::{
    ApproveArgs, ChaosToolkitArgs, Expected, GameDayCommand, GameDayRunArgs, ObserveArgs,
    named_values,
};
pub(crate) use crate::cmd::chaos::gameday::explore::args::ExploreArgs;
pub(crate) use crate::cmd::chaos::proxy_args::ProxyArgs;
pub(crate) use crate::cmd::cluster::backup_args::{BackupArgs, RestoreArgs};
pub(crate) use crate::cmd::cluster::join::args::{InviteArgs, JoinArgs};
pub(crate) use crate::cmd::cluster::members_args::{
    ClusterCommand, ClusterCreateArgs, ClusterGrowArgs,
};
pub(crate) use crate::cmd::probes::add::args::{AddArgs, NewFiles};
pub(crate) use crate::cmd::probes::history_args::HistoryArgs;
pub(crate) use crate::cmd::probes::probe_args::ProbeArgs;
pub(crate) use crate::cmd::probes::probe_files::args::ProbeFilesArgs;
pub(crate) use crate::cmd::probes::uptime_args::UptimeArgs;
pub(crate) use crate::cmd::probes::zones_args::ZonesArgs;
pub(crate) use crate::cmd::resources::change_args::{ApplyArgs, ChangeArgs, ValidateArgs};
pub(crate) use crate::cmd::resources::import::args::{
    ImportCommand, PrometheusImportArgs, SloImportArgs,
};
pub(crate) use crate::cmd::servers::blackbox_args::{
    BlackboxArgs, BlackboxImportArgs, Level, LogFormat,
};
pub(crate) use crate::cmd::servers::operator_args::OperatorArgs;
pub(crate) use crate::cmd::servers::runner_args::{RunnerArgs, RunnerCommand};
pub(crate) use crate::cmd::servers::server_args::{ProberArgs, ServerArgs};
pub(crate) use crate::cmd::slo::args::SloCommand;
pub(crate) use crate::cmd::slo::export::args::SloExportCommand;
pub(crate) use crate::cmd::up::args::UpArgs;
pub(crate) use output::{Format, Output};
pub(crate) use verbs::{AckArgs, DeleteArgs, EditArgs, GetArgs, NameArgs, PauseArgs};

/// Monitor services from several zones, and test the alerts with injected faults.
#[derive(Debug, Parser)]
#[command(name = "probity", version, propagate_version = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options of every subcommand.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// gRPC addresses of coordinators, host:port, separated by commas, or the web address [default:
    /// from the context, or 127.0.0.1:7601]
    #[arg(long, global = true, env = "PROBITY_SERVER", value_name = "ADDR", value_delimiter = ',')]
    pub(crate) server: Vec<String>,
    /// Directory with ca.crt, tls.crt and tls.key, as `probity ca init` writes them; without it
    /// connections are plain text, which works only on loopback
    #[arg(long, global = true, env = "PROBITY_TLS_DIR", value_name = "DIR")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Namespace to use [default: the context's namespace, or else the namespace named "default"]
    #[arg(short, long, global = true, env = "PROBITY_NAMESPACE", value_name = "NAMESPACE")]
    pub(crate) namespace: Option<String>,
    /// Use the servers, TLS files, namespace and token saved under this name (see `probity
    /// context`). The environment variable PROBITY_TOKEN overrides the saved token
    #[arg(long, global = true, env = "PROBITY_CONTEXT", value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Read from a single coordinator, even if the cluster has no quorum. A note on stderr says how
    /// old the data may be
    #[arg(long, global = true)]
    pub(crate) stale: bool,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Monitor targets or files from this machine, with alerts and the web page
    Up(Box<UpArgs>),
    /// Inspect targets, and write a probe for each; needs no server
    Add(Box<AddArgs>),
    /// Print the command that adds another host as a prober
    Invite(InviteArgs),
    /// Join a server with the command that `invite` or `cluster grow` has printed
    Join(JoinArgs),
    /// Run a coordinator from a configuration file
    #[command(
        after_help = "Example:\n  probity coordinator --config coordinator.yaml --check\n  probity \
            coordinator --config coordinator.yaml"
    )]
    Coordinator(ServerArgs),
    /// Run a prober from a configuration file
    #[command(
        after_help = "Example:\n  probity prober --config prober.yaml --check\n  probity prober \
            --config prober.yaml"
    )]
    Prober(ProberArgs),
    /// Run the Kubernetes operator: it applies custom resources, and writes their status
    Operator(OperatorArgs),
    /// Run the demo shop: small HTTP, TCP and DNS services to experiment with
    Shop(ShopArgs),
    /// Probe targets, or run probe files once, from this machine; needs no server
    Probe(Box<ProbeArgs>),
    /// Apply resources: create new ones, and update changed ones
    #[command(
        after_help = "Examples:\n  probity apply -f probes.yaml --dry-run\n  probity apply -f \
            monitoring/\n  cat probe.yaml | probity apply -f -"
    )]
    Apply(ApplyArgs),
    /// Show what `apply` would change
    #[command(
        after_help = "Example:\n  probity diff -f monitoring/        exits with 0 if nothing \
            differs, otherwise with 1"
    )]
    Diff(ChangeArgs),
    /// Check resources, or manifests for Kubernetes, without a server
    #[command(after_help = "Example:\n  probity validate -f monitoring/")]
    Validate(ValidateArgs),
    /// List resources, and other objects such as alerts and members
    #[command(
        visible_aliases = ["list", "ls"],
        after_help = format!(
            "Examples:\n  probity get probes -w\n  probity get slos -A -o wide\n  probity get \
             probe shop-http -o yaml\n\nKinds: {}",
            crate::client::kind::Kind::list(" ")
        )
    )]
    Get(GetArgs),
    /// Show one object in detail, and why it paged or did not
    #[command(after_help = "Examples:\n  probity describe shop\n  probity describe incident/12")]
    Describe(NameArgs),
    /// Run a stored probe now; exits with 1 unless all runs succeed
    Run(NameArgs),
    /// Stop running a probe for a while
    Pause(PauseArgs),
    /// End the pause of a probe
    Resume(NameArgs),
    /// Acknowledge an incident, which ends its reminders and escalation
    Ack(AckArgs),
    /// Mute the notifications of a probe, an SLO, an alert or an incident
    #[command(after_help = "Examples:\n  probity silence shop --for 30m\n  probity silence \
        --match severity=ticket --for 1d\n  probity get silences\n  probity delete silence s-3")]
    Silence(SilenceArgs),
    /// Create, list and revoke access tokens
    #[command(subcommand)]
    Token(TokenCommand),
    /// Show the status of each check in each zone, problems first
    Zones(ZonesArgs),
    /// Show the bad runs and the latency of a probe over time
    History(HistoryArgs),
    /// Report the uptime, the SLOs and the longest incidents of a month
    Uptime(UptimeArgs),
    /// Edit a resource and its file in $EDITOR, review it, and apply it
    Edit(EditArgs),
    /// Delete resources, silences or stopped probers
    #[command(
        after_help = "Examples:\n  probity delete probe shop-http shop-tcp\n  probity delete \
            -f monitoring/"
    )]
    Delete(DeleteArgs),
    /// Show the documentation of a kind or field, or of a configuration file
    #[command(after_help = "Examples:\n  probity explain probe.spec.http\n  probity explain \
            coordinator\n  probity explain prober.selfCheck\n  probity explain --schema > \
            probity.schema.json")]
    Explain(ExplainArgs),
    /// Show cluster health; exits with 1 when degraded
    Status,
    /// Show a live overview of the problems that need attention
    #[command(after_help = "Examples:\n  probity top\n  probity top team=payments")]
    Top {
        /// Show only probes that contain all these words in their names or labels
        words: Vec<String>,
    },
    /// Show events
    #[command(
        after_help = "Examples:\n  probity events -w\n  probity events --for Probe/shop-http"
    )]
    Events(EventsArgs),
    /// Show who changed what, when and from where, with the old and new values of changed fields
    #[command(
        after_help = "Examples:\n  probity audit\n  probity audit -n shop --for Probe/checkout\n  \
            probity audit -o json"
    )]
    Audit(AuditArgs),
    /// Add notes to incidents; see also `get incidents`, `describe`, `ack` and `silence`
    #[command(subcommand)]
    Incident(IncidentCommand),
    /// Check the routing of alerts; see also `get alerts`, `describe`, `ack` and `silence`
    #[command(subcommand)]
    Alert(AlertCommand),
    /// Explain service level objectives and their error budgets
    #[command(subcommand)]
    Slo(SloCommand),
    /// Run game days: inject the faults of a scenario, and measure their effects
    #[command(subcommand, name = "gameday")]
    GameDay(GameDayCommand),
    /// Find out which failures would page, by simulating them for a probe
    Drill(DrillArgs),
    /// Inject faults into this host, and undo them; needs no cluster
    #[command(subcommand)]
    Fault(FaultCommand),
    /// Run an injector: a root service that injects faults for unprivileged users and probers
    Injector(InjectorArgs),
    /// Run a runner: a service that runs commands and browser journeys for a prober
    Runner(RunnerArgs),
    /// Suppress alerts during planned work
    #[command(subcommand)]
    Maintenance(MaintenanceCommand),
    /// End all faults now, and block new ones until the halt is lifted
    #[command(
        after_help = "Examples:\n  probity halt --reason 'real incident'\n  probity halt lift"
    )]
    Halt(HaltArgs),
    /// Announce a change, such as a deploy; alerts mention it if a service fails soon after
    #[command(after_help = "Examples:\n  probity annotate 'checkout v1.2.3 was deployed' --for \
            service/checkout \\\n    --rollback 'kubectl rollout undo deploy/checkout'\n  probity \
            get annotations")]
    Annotate(AnnotateArgs),
    /// Test the receivers of alerts
    #[command(subcommand)]
    Receiver(ReceiverCommand),
    /// Manage discovered targets of probes
    #[command(subcommand)]
    Targets(TargetsCommand),
    /// Back up a running server; with a public key, also its keys, secrets and files
    Backup(BackupArgs),
    /// Restore a server from a backup into a new directory
    Restore(RestoreArgs),
    /// Create and maintain a cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Manage certificates and tokens for access
    #[command(subcommand)]
    Ca(CaCommand),
    /// Manage contexts: named connection settings in your own configuration file
    #[command(subcommand)]
    Context(ContextCommand),
    /// Run in place of Prometheus' blackbox_exporter: same blackbox.yml, paths, metrics and flags
    Blackbox(BlackboxArgs),
    /// Run proxies that inject connection faults. They offer Toxiproxy's API, so Toxiproxy's
    /// clients can control them
    Proxy(ProxyArgs),
    /// Convert another tool's configuration into resources
    #[command(subcommand)]
    Import(ImportCommand),
    /// Print a completion script for a shell
    Completions {
        /// Shell: bash, zsh, fish, elvish or powershell
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    Man {
        /// Directory for the pages, such as ~/.local/share/man/man1
        dir: PathBuf,
    },
    /// Print the version, the commit, the store format and the features
    Version,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  probity shop --http 127.0.0.1:18070 --tcp 127.0.0.1:18081 --dns \
        127.0.0.1:18053"
)]
pub(crate) struct ShopArgs {
    /// Address of the HTTP service
    #[arg(long, default_value = "127.0.0.1:18070", value_name = "ADDR")]
    pub(crate) http: std::net::SocketAddr,
    /// Address of the TCP service
    #[arg(long, default_value = "127.0.0.1:18081", value_name = "ADDR")]
    pub(crate) tcp: std::net::SocketAddr,
    /// Address of the DNS service (UDP and TCP)
    #[arg(long, default_value = "127.0.0.1:18053", value_name = "ADDR")]
    pub(crate) dns: std::net::SocketAddr,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// What to explain: a resource kind such as `probe`, or a field such as `probe.spec.http`. The
    /// words `coordinator`, `prober`, `runner` and `injector` explain the configuration files
    #[arg(required_unless_present = "schema")]
    pub(crate) path: Option<String>,
    /// Print the JSON Schema of all kinds
    #[arg(long)]
    pub(crate) schema: bool,
}

#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    /// Keep running, and show new events
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Show only events of this object, as KIND/NAME
    #[arg(long = "for", value_name = "KIND/NAME")]
    pub(crate) subject: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct AnnotateArgs {
    /// Text of the annotation: describe the change that you made, such as "deployed v2"
    pub(crate) text: String,
    /// Name the object that you changed: service/NAME, probe/NAME or slo/NAME. To write a note on
    /// an incident instead, give incident/NUMBER [default: the whole namespace]
    #[arg(long = "for", value_name = "KIND/NAME")]
    pub(crate) subject: Option<String>,
    /// Link to details of the change, such as a pull request
    #[arg(long)]
    pub(crate) url: Option<String>,
    /// Command that undoes the change; alerts show it
    #[arg(long, value_name = "COMMAND")]
    pub(crate) rollback: Option<String>,
    /// User who made the change [default: you]
    #[arg(long, value_name = "NAME")]
    pub(crate) author: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReceiverCommand {
    /// Send a test notification, and show the response; exits with 1 if delivery fails
    #[command(after_help = "Example:\n  probity receiver test oncall -n shop")]
    Test {
        /// Name of the receiver
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum TargetsCommand {
    /// Approve a probe's new list of discovered targets. A new list needs approval if it is more
    /// than 30 % shorter than the list in use
    #[command(
        after_help = "Examples:\n  probity describe probe tills          shows which targets the \
            new list would remove\n  probity targets accept tills -n shop"
    )]
    Accept {
        /// Name of the probe
        probe: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct HaltArgs {
    /// Reason for the halt
    #[arg(long, default_value = "requested by the operator")]
    pub(crate) reason: String,
    #[command(subcommand)]
    pub(crate) command: Option<HaltCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum HaltCommand {
    /// Allow faults to start again
    Lift,
}

#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Show only changes of this object, as KIND/NAME
    #[arg(long = "for", value_name = "KIND/NAME")]
    pub(crate) subject: Option<String>,
    #[command(flatten)]
    pub(crate) span: span::SpanArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// List all contexts, and mark the current one
    List,
    /// Switch to another context
    Use {
        /// Name of the context
        name: String,
    },
    /// Add a context with the given --server, --tls-dir, --namespace and token
    #[command(after_help = "Example:\n  probity context add prod --server \
            c1.example.com:7601,c2.example.com:7601 --tls-dir ./tls/me --namespace shop")]
    Add(ContextAddArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ContextAddArgs {
    /// Name of the context
    pub(crate) name: String,
    /// File that contains an access token; use - for standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
}
