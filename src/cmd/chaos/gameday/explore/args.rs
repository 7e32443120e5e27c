//! Arguments of `probity gameday explore`.

use std::path::PathBuf;

use clap::Args;
use probity_proto::units::parse_percent_ppm;

use crate::args::durations::positive_duration;

#[derive(Debug, Args)]
pub(crate) struct ExploreArgs {
    /// Name of the service. A probe is watched if it has this name, has it in the label `service`
    /// or `app`, or has an SLO of this service
    pub(crate) service: String,
    /// Watch this probe instead of the service's probes; repeatable
    #[arg(long = "probe", value_name = "NAME", conflicts_with = "list")]
    pub(crate) probes: Vec<String>,
    /// The pods of the service, such as app=checkout
    #[arg(long, value_name = "LABELS", group = "inside")]
    pub(crate) pods: Option<String>,
    /// The Kubernetes namespace of the pods [default: all]
    #[arg(long, value_name = "NAME", requires = "pods")]
    pub(crate) pod_namespace: Option<String>,
    /// The systemd unit or the cgroup of the service
    #[arg(long, value_name = "NAME", group = "inside")]
    pub(crate) unit: Option<String>,
    /// The container of the service
    #[arg(long, value_name = "ID", group = "inside")]
    pub(crate) container: Option<String>,
    /// The hosts of the service, by the labels of their probers
    #[arg(long, value_name = "LABELS")]
    pub(crate) hosts: Option<String>,
    /// Number of pods or hosts that get the faults
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=20))]
    pub(crate) max: u32,
    /// How long to look for connections, and to wait for traffic that a fault affects
    #[arg(long, value_name = "DURATION", value_parser = positive_duration, default_value = "60s")]
    pub(crate) watch: u64,
    /// Only list the dependencies, and break nothing
    #[arg(long, conflicts_with_all = ["write", "hold", "delays"])]
    #[arg(conflicts_with_all = ["recovers_within", "budget", "max"])]
    pub(crate) list: bool,
    /// Explore only this dependency; repeatable
    #[arg(long, value_name = "DEPENDENCY")]
    pub(crate) only: Vec<String>,
    /// The delays to try
    #[arg(long, value_name = "DURATIONS", value_parser = positive_duration)]
    #[arg(value_delimiter = ',', default_value = "500ms,2s")]
    pub(crate) delays: Vec<u64>,
    /// How long a probe must stay good to survive a fault; make it longer than the lifetime of your
    /// caches [default: the time that its verdict needs, at least 8s]
    #[arg(long = "for", value_name = "DURATION", value_parser = positive_duration)]
    pub(crate) hold: Option<u64>,
    /// Time to recover after each undo. If a run fails after this time, the exploration ends, and
    /// the probe's alerts page
    #[arg(long, value_name = "DURATION", value_parser = positive_duration, default_value = "2m")]
    pub(crate) recovers_within: u64,
    /// Abort when this much of an error budget is spent
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent_ppm, default_value = "10%")]
    pub(crate) budget: u32,
    /// Save a scenario that expects the same results in this new file
    #[arg(long, value_name = "FILE")]
    pub(crate) write: Option<PathBuf>,
    /// Inject the faults without asking for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

impl ExploreArgs {
    /// Whether the dependencies are the fault proxies.
    pub(crate) fn has_proxies(&self) -> bool {
        [&self.pods, &self.unit, &self.container, &self.hosts].iter().all(|flag| flag.is_none())
    }
}
