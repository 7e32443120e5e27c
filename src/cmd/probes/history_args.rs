//! The options of `probity history`.

use clap::Args;

use crate::args::verbs::NameArgs;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity history shop-http\n  probity history shop-http \
    --since 30d --step 1d -o json")]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    pub(crate) name: NameArgs,
    /// How far to look back, at most 90d
    #[arg(long, default_value = "24h", value_name = "DURATION")]
    #[arg(value_parser = probity_proto::units::parse_duration)]
    pub(crate) since: u64,
    /// Time per character of the chart; rounded up to a multiple of 5m, or of 1h for older data
    /// [default: --since divided by 48]
    #[arg(long, value_name = "DURATION", value_parser = probity_proto::units::parse_duration)]
    pub(crate) step: Option<u64>,
    /// Show only this target of the probe; a target's key is its address by default
    #[arg(long, value_name = "KEY")]
    pub(crate) target: Option<String>,
}
