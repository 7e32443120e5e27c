//! Arguments of `probity drill`.

use clap::Args;
use probity_proto::units::parse_duration;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity drill checkout --quick\n  probity drill checkout \
        --deliver marked\n  probity drill --all --quick --every 1d\n\nExit codes: 0 each failure \
        would page, 1 there is a gap, 4 aborted, 5 inconclusive")]
pub(crate) struct DrillArgs {
    /// Names of the probes
    #[arg(value_name = "NAME", required_unless_present = "all")]
    pub(crate) names: Vec<String>,
    /// Drill all probes of the namespace
    #[arg(long, conflicts_with = "names")]
    pub(crate) all: bool,
    /// Where pages go: none, marked (to the real receivers, marked as a drill), or the name of one
    /// receiver
    #[arg(long, default_value = "none", value_name = "WHERE")]
    pub(crate) deliver: String,
    /// Compute the time to each page from a few runs and the rules, instead of waiting for it
    #[arg(long)]
    pub(crate) quick: bool,
    /// Notify the real receivers without asking for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    /// Repeat the drill, such as every 7d, and alert when a failure no longer pages; `off` removes
    /// the schedule
    #[arg(long, value_name = "DURATION", value_parser = every)]
    pub(crate) every: Option<Every>,
    /// Return as soon as the drill has started; it continues in the cluster
    #[arg(long)]
    pub(crate) detach: bool,
    /// Abort the running drills of these probes
    #[arg(long, conflicts_with_all = ["deliver", "quick", "every", "detach"])]
    pub(crate) abort: bool,
}

/// The value of `--every`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Every {
    Off,
    Us(u64),
}

fn every(text: &str) -> Result<Every, String> {
    if text == "off" {
        return Ok(Every::Off);
    }
    match parse_duration(text)? {
        0 => Err("expected a duration from 1m to 365d, or off".to_owned()),
        us => Ok(Every::Us(us)),
    }
}
