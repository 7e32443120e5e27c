//! The options of `probity uptime`.

use clap::Args;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity uptime\n  probity uptime -l team=payments\n  \
                        probity uptime -A --month 2026-11 -o csv")]
pub(crate) struct UptimeArgs {
    /// The month; the history reaches back 800 days [default: last month]
    #[arg(long, value_name = "YYYY-MM", value_parser = probity_api::parse_month)]
    pub(crate) month: Option<jiff::civil::Date>,
    /// Time zone in which the month begins and ends
    #[arg(long, default_value = "UTC", value_name = "NAME")]
    pub(crate) time_zone: String,
    /// Report only on probes and SLOs with these labels, such as team=shop,env=prod
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// List the outages instead: the 20 longest of each target
    #[arg(long)]
    pub(crate) outages: bool,
    /// Show the probes of all namespaces
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
}
