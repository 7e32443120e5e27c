//! Arguments of `probity add`, most of which `probity up` has too.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args};
use probity_proto::names::Name;
use probity_proto::units::parse_duration;
use probity_resources::chat::FORMATS;
use probity_resources::proposal::slo_percent;

use crate::cmd::probes::probe_args::CheckArgs;

#[derive(Debug, Args)]
#[command(
    mut_group("new", |group| group.required(true).arg("mesh")),
    after_help = "Examples:\n  probity add https://shop.example.com tcp://db.example.com:5432\n  \
        probity add https://api.example.com --name api --interval 10s -H 'X-Api-Key: KEY'\n  \
        probity add urls.txt --slo 99.9%\n  probity add --mesh\n  \
        probity add --notify https://ntfy.sh/my-secret-topic"
)]
pub(crate) struct AddArgs {
    #[command(flatten)]
    pub(crate) new: NewFiles,
    /// Write a probe with which each zone pings each other zone, and which raises a ticket for a
    /// lossy or cut link
    #[arg(long)]
    pub(crate) mesh: bool,
    /// Directory for the URL of --notify and for credentials [default: that of the running `up`, or
    /// probity-data/secrets]
    #[arg(long, value_name = "DIR", requires = "new")]
    pub(crate) secrets_dir: Option<PathBuf>,
    /// Name of the probe, for a single target [default: derived from the target]
    #[arg(long, value_parser = Name::parse, requires = "targets")]
    pub(crate) name: Option<Name>,
    /// Time between two runs [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "targets")]
    pub(crate) interval: Option<u64>,
    #[command(flatten)]
    pub(crate) check: CheckArgs,
}

/// What to write files for.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("new").args(["targets", "notify"]).multiple(true)))]
pub(crate) struct NewFiles {
    /// Inspect these targets, and write a probe for each. Give targets as for `probity probe`, a
    /// file with one target per line, or - for standard input
    #[arg(value_name = "TARGET")]
    pub(crate) targets: Vec<String>,
    /// Send all alerts to this URL: any webhook, or one of the services in --format. The URL is
    /// stored as a secret; repeatable
    #[arg(long, value_name = "URL")]
    pub(crate) notify: Vec<String>,
    /// The service behind --notify, if Probity cannot detect it from the URL
    #[arg(
        long,
        value_name = "SERVICE",
        requires = "notify",
        ignore_case = true,
        value_parser = PossibleValuesParser::new(FORMATS.iter().map(|format| format.name))
    )]
    pub(crate) format: Option<String>,
    /// If the certificate of a target cannot be verified, let its probe accept any certificate
    #[arg(short = 'k', long, requires = "targets")]
    pub(crate) insecure: bool,
    /// Give each new probe a 30-day SLO with this objective, such as 99.9%
    #[arg(long, value_name = "PERCENT", value_parser = slo_percent, requires = "targets")]
    pub(crate) slo: Option<String>,
    /// Directory for the new files; your edits are never overwritten
    #[arg(long, value_name = "DIR", default_value = "monitoring", requires = "new")]
    pub(crate) dir: PathBuf,
}

impl NewFiles {
    pub(crate) fn is_empty(&self) -> bool {
        self.targets.is_empty() && self.notify.is_empty()
    }
}
