//! The arguments of `probity slo export`.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SloExportCommand {
    /// Print recording and alerting rules for Prometheus; exits with 1 when an SLO cannot be
    /// exported
    #[command(after_help = "Example:\n  probity slo export prometheus -f slos/ >rules.yml")]
    Prometheus {
        /// Names of the SLOs. Default: all
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// Read the resources from this file or directory, and not from the cluster; repeatable
        #[arg(short, long, value_name = "PATH")]
        file: Vec<PathBuf>,
    },
}
