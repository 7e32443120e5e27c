//! The options of `probity zones`.

use clap::Args;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity zones\n  probity zones team=payments -A -o wide")]
pub(crate) struct ZonesArgs {
    /// Show only the checks that have all these words in their name or labels
    #[arg(value_name = "WORD")]
    pub(crate) words: Vec<String>,
    /// Show the checks of all namespaces
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
    /// Page of 100 checks to show
    #[arg(long, default_value = "1", value_name = "NUMBER")]
    pub(crate) page: std::num::NonZeroU32,
}
