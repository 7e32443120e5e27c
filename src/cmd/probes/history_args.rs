//! The options of `probity history`.

use clap::Args;
use probity_api::SpanEnd;

use crate::args::verbs::NameArgs;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity history shop-http\n  probity history shop-http \
    --since 30d --step 1d -o json")]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    pub(crate) name: NameArgs,
    /// Start of the period, which has at most 90d: a duration before --until, a date in UTC such as
    /// 2026-12-01, or a time such as 2026-12-01T08:00:00Z
    #[arg(long, default_value = "24h", value_name = "TIME")]
    pub(crate) since: SpanEnd,
    /// End of the period; a duration counts back from now [default: now]
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<SpanEnd>,
    /// Time per character of the chart; rounded up to a multiple of 5m, or of 1h for older data
    /// [default: the period divided by 48]
    #[arg(long, value_name = "DURATION", value_parser = probity_proto::units::parse_duration)]
    pub(crate) step: Option<u64>,
    /// Show only this target of the probe; a target's key is its address by default
    #[arg(long, value_name = "KEY")]
    pub(crate) target: Option<String>,
}
