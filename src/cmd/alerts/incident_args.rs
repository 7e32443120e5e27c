//! Arguments of `probity incident`.

use clap::{Subcommand, value_parser};

use super::alert_args::NamespacesArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum IncidentCommand {
    /// List open and past incidents, latest first
    List(NamespacesArgs),
    /// Show an incident with its alerts and its timeline
    #[command(after_help = "Example:\n  probity incident show 12")]
    Show {
        /// Number of the incident, or of one of its episodes
        number: u64,
    },
    /// Acknowledge the current failures of an incident, which ends its reminders and escalation
    #[command(after_help = "Examples:\n  probity incident ack 12 --reason 'rolling back'\n  \
                            probity incident ack 12 --undo")]
    Ack {
        /// Number of the incident
        #[arg(value_parser = value_parser!(u64).range(1..))]
        number: u64,
        /// Note for others, such as 'rolling back'
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        /// Withdraw the acknowledgement
        #[arg(long, conflicts_with = "reason")]
        undo: bool,
    },
    /// Silence the alerts of an incident; other failures that begin later still notify
    #[command(after_help = "Example:\n  probity incident silence 12 --for 2h --reason 'known'")]
    Silence {
        /// Number of the incident
        #[arg(value_parser = value_parser!(u64).range(1..))]
        number: u64,
        /// How long, up to 30d
        #[arg(long = "for", value_name = "DURATION", default_value = "1h")]
        duration: String,
        /// Reason, which others see in the list of silences
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// Add a note to the timeline of an incident
    #[command(after_help = "Example:\n  probity incident note 12 'the disk of db-2 is full'")]
    Note {
        /// Number of the incident
        number: u64,
        /// Text of the note
        text: String,
    },
}
