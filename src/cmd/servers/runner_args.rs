//! Arguments of `probity runner`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct RunnerArgs {
    /// Configuration file (`probity explain runner`)
    #[arg(long, value_name = "FILE", required = true)]
    pub(crate) config: Option<PathBuf>,
    /// Only show the isolation and what can run; exits with 1 if a part is missing
    #[arg(long)]
    pub(crate) check: bool,
    #[command(subcommand)]
    pub(crate) command: Option<RunnerCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RunnerCommand {
    /// Install Playwright for journeys, and Chromium if this host has none; needs Node.js
    Install {
        /// Folder for the packages. Default: /usr/local/lib/probity/playwright for root, otherwise
        /// ~/.local/share/probity/playwright
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
}
