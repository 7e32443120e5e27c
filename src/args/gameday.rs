//! Arguments of `probity gameday`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum GameDayCommand {
    /// Show which faults a game day would inject, and where
    Plan(GameDayRunArgs),
    /// Run a scenario as a game day; Ctrl-C aborts it, and waits until all faults are undone
    #[command(after_help = "Examples:\n  probity gameday run shop-outage\n  probity gameday run \
            shop-slow --set delay=500ms --yes\n\nExit codes: 0 passed, 1 failed, 4 aborted, 5 \
            inconclusive")]
    Run(GameDayRunArgs),
    /// Start a game day that waits for a second person; `get scenarios` lists the requests
    Approve(ApproveArgs),
    /// List game days, newest first
    List,
    /// Show the report of a game day
    Report {
        /// Name, such as shop-outage-1
        name: String,
        /// Also write the report with its charts to this standalone HTML file
        #[arg(long, value_name = "FILE")]
        html: Option<std::path::PathBuf>,
    },
    /// Add a note to the timeline of a game day, also after its end
    Note {
        /// Name, such as shop-outage-1
        name: String,
        /// What you saw or did
        text: String,
    },
    /// Let a game day pass the gate at which it waits
    Continue {
        /// Name, such as shop-outage-1
        name: String,
        /// Your answer to the gate's question, which the report shows
        #[arg(long, value_name = "TEXT")]
        note: Option<String>,
    },
    /// Abort a game day now, and undo its faults
    Abort {
        /// Name, such as shop-outage-1
        name: String,
        /// Reason for the abort, which the report shows
        #[arg(long, default_value = "requested by the operator")]
        reason: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ApproveArgs {
    /// Name of the scenario
    pub(crate) scenario: String,
    /// Number of the request; the command fails if another request waits instead
    #[arg(long, value_name = "NUMBER")]
    pub(crate) request: Option<u64>,
    /// Reject the request, or withdraw your own
    #[arg(long)]
    pub(crate) reject: bool,
    /// Approve without asking for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GameDayRunArgs {
    /// Name of the scenario
    pub(crate) scenario: String,
    /// Value of a parameter, as name=value; repeatable
    #[arg(long = "set", value_name = "NAME=VALUE")]
    pub(crate) parameters: Vec<String>,
    /// Seed for choosing the targets; the same seed chooses the same ones
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Start the game day without asking for confirmation; `gameday plan` ignores this flag
    #[arg(long)]
    pub(crate) yes: bool,
    /// `run` only: return as soon as the game day has started; it continues in the cluster
    #[arg(long)]
    pub(crate) detach: bool,
}
