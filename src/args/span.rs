//! The flags `--since` and `--until` of the lists of the past.

use clap::Args;
use probity_api::SpanEnd;

#[derive(Debug, Args)]
pub(crate) struct SpanArgs {
    /// List only incidents, game days or audit records that end at or after this time: a date in
    /// UTC such as 2026-12-01, a time such as 2026-12-01T08:00:00Z, or a duration before --until
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<SpanEnd>,
    /// List only those that begin before this time; a duration counts back from now
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<SpanEnd>,
}

impl SpanArgs {
    /// The parameters for the read API. Their values need no escapes.
    pub(crate) fn parameters(&self) -> Vec<String> {
        let ends = [("since", self.since), ("until", self.until)].into_iter();
        ends.filter_map(|(name, end)| Some(format!("{name}={}", end?))).collect()
    }
}
