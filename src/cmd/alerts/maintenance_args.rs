//! Arguments of `probity maintenance`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum MaintenanceCommand {
    /// Start a maintenance window now: notifications are suppressed until it ends
    #[command(
        after_help = "Examples:\n  probity maintenance start web --for 20m --reason CHG-1\n  \
            probity maintenance start team=payments --for 2h --exclude-budget\n  probity \
            maintenance start '*' --for 10m          everything in the namespace"
    )]
    Start(MaintenanceStartArgs),
    /// End an active maintenance window now; a recurring window starts again at its next scheduled
    /// time
    #[command(after_help = "Example:\n  probity maintenance end web")]
    End {
        /// Name of the maintenance window [default: the active one]
        name: Option<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct MaintenanceStartArgs {
    /// Names of probes or SLOs as a,b; one target as PROBE/KEY; labels as key=value,key2=value2; or
    /// '*' for the whole namespace
    pub(crate) selector: String,
    /// How long the maintenance window lasts, unless it is ended earlier
    #[arg(long = "for", default_value = "1h", value_name = "DURATION")]
    pub(crate) duration: String,
    /// Reason for the maintenance, such as the number of a change request
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
    pub(crate) reason: String,
    /// Do not charge bad runs to the error budget
    #[arg(long)]
    pub(crate) exclude_budget: bool,
    /// While a selected probe is down, also suppress the alerts of the probes that depend on it
    #[arg(long, conflicts_with = "pause_probing")]
    pub(crate) dependents: bool,
    /// Do not run the selected probes
    #[arg(long)]
    pub(crate) pause_probing: bool,
}
