//! The subcommands of `probity slo`.

use clap::Subcommand;

use super::export::args::SloExportCommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SloCommand {
    /// Show the error budget of an SLO, how much of it is left, and when alerts fire
    #[command(after_help = "Example:\n  probity slo explain shop-availability")]
    Explain {
        /// Name of the SLO, or SLO.OBJECTIVE
        name: String,
    },
    /// Show what spent the error budget; with --min-left, decide whether a deploy may go ahead
    #[command(after_help = "Examples:\n  probity slo budget shop-availability\n  probity slo \
        budget shop-availability --min-left 20% && ./deploy")]
    Budget {
        /// Name of the SLO, or SLO.OBJECTIVE
        name: String,
        /// Exit with 1 unless this much of each objective's budget is left; an unknown budget or
        /// stale data also gives 1
        #[arg(long, value_name = "PERCENT", value_parser = probity_proto::units::parse_percent_ppm)]
        min_left: Option<u32>,
    },
    /// Show which periods met their objective
    #[command(after_help = "Examples:\n  probity slo report shop-availability\n  probity slo \
        report -A --month 2026-11 -o csv")]
    Report {
        /// Name of the SLO, or SLO.OBJECTIVE [default: all SLOs of the namespace]
        name: Option<String>,
        /// Show only the periods that overlap this month
        #[arg(long, value_name = "YYYY-MM", value_parser = probity_api::parse_month)]
        month: Option<jiff::civil::Date>,
        /// Show the SLOs of all namespaces
        #[arg(short = 'A', long, conflicts_with = "name")]
        all_namespaces: bool,
    },
    /// Show the smallest outage of each length that would page
    #[command(after_help = "Example:\n  probity slo sensitivity shop-availability")]
    Sensitivity {
        /// Name of the SLO, or SLO.OBJECTIVE
        name: String,
    },
    /// Compare an SLO's counts with the probe's history or with Prometheus; exits with 1 unless
    /// they match
    #[command(after_help = "Example:\n  probity slo verify shop-availability")]
    Verify {
        /// Name of the SLO, or SLO.OBJECTIVE
        name: String,
    },
    /// Write SLOs in the format of another tool
    #[command(subcommand)]
    Export(SloExportCommand),
}
