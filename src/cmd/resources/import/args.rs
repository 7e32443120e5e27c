//! The arguments of `probity import`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use probity_proto::units;

use crate::cmd::chaos::gameday::args::ChaosToolkitArgs;
use crate::cmd::servers::blackbox_args::BlackboxImportArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Create a Probe for each module of a blackbox.yml
    Blackbox(BlackboxImportArgs),
    /// Create a Scenario and its Probes from an experiment of Chaos Toolkit
    Chaostoolkit(ChaosToolkitArgs),
    /// Create Probes, Receivers, Routes and a StatusPage from a configuration of Gatus; exits with
    /// 1 when a part has no equivalent
    Gatus {
        /// The configuration's file or directory; - is standard input
        path: PathBuf,
    },
    /// Create Probes from the blackbox jobs of a prometheus.yml; exits with 1 when a job or a
    /// target is left out
    Prometheus(PrometheusImportArgs),
    /// Create SLOs and BurnRatePolicies from the files of Sloth; exits with 1 when an SLO is left
    /// out
    Sloth {
        #[command(flatten)]
        slos: SloImportArgs,
        /// Window of the SLOs, as Sloth's --default-slo-period. For a window other than 28d or 30d,
        /// add your file of AlertWindows
        #[arg(
            long,
            default_value = "30d",
            value_parser = units::parse_duration,
            value_name = "DURATION"
        )]
        period: u64,
    },
    /// Create SLOs and BurnRatePolicies from the files of Pyrra; exits with 1 when an SLO is left
    /// out
    Pyrra(SloImportArgs),
}

#[derive(Debug, Args)]
pub(crate) struct SloImportArgs {
    /// Files or directories to convert; - is standard input
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Also create the DataSource "prometheus" with this URL, such as http://prometheus:9090
    #[arg(long, value_name = "URL")]
    pub(crate) prometheus: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PrometheusImportArgs {
    /// The prometheus.yml, and then its scrape_config_files; - is standard input
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// The blackbox.yml with the modules of the jobs. Without it, only usual modules such as
    /// http_2xx, tcp_connect and icmp are known
    #[arg(long, value_name = "FILE")]
    pub(crate) blackbox: Option<PathBuf>,
    /// Alert when a target has been down for this time
    #[arg(
        long,
        default_value = "5m",
        value_parser = units::parse_duration,
        value_name = "DURATION"
    )]
    pub(crate) down_for: u64,
}
