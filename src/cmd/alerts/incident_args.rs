//! Arguments of `probity incident`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum IncidentCommand {
    /// Add a note to the timeline of an incident
    #[command(after_help = "Example:\n  probity incident note 12 'the disk of db-2 is full'")]
    Note {
        /// Number of the incident
        number: u64,
        /// Text of the note
        text: String,
    },
}
