//! Arguments of `probity cluster`.

use std::path::PathBuf;

use clap::Subcommand;

use super::server::ServerArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Form the cluster from a coordinator's initialMembers; needed only once
    #[command(after_help = "Example:\n  probity cluster init --server 127.0.0.1:7601 --tls-dir \
            ./tls/admin")]
    Init,
    /// Add a coordinator that runs with an empty data directory; it starts as a learner, and
    /// becomes a voter when it has caught up
    #[command(
        after_help = "Example:\n  probity coordinator --config c4.yaml         on the new host, \
            without initialMembers and with an empty dataDir\n  probity cluster join \
            c4.example.com:7601"
    )]
    Join {
        /// gRPC address of the new member, host:port
        address: String,
        /// Return as soon as the member is a learner
        #[arg(long)]
        no_wait: bool,
    },
    /// Replace a lost coordinator with a new one, in one step
    #[command(
        after_help = "Examples:\n  probity cluster replace c2 c2.example.com:7601     c2 lost its \
            disk, and now runs with an empty one\n  probity cluster replace c2 \
            c4.example.com:7601     c2 is gone, and c4 takes its place"
    )]
    Replace {
        /// Name (or id) of the lost member
        member: String,
        /// gRPC address of the new member, host:port
        address: String,
        /// Return as soon as the new member is a learner
        #[arg(long)]
        no_wait: bool,
    },
    /// Remove a member; if the member is the leader, it transfers leadership first
    #[command(after_help = "Example:\n  probity cluster remove c4")]
    Remove {
        /// Name (or id) of the member
        member: String,
    },
    /// Transfer leadership to a voter that has caught up
    #[command(
        after_help = "Examples:\n  probity cluster transfer        to the voter with the most \
            recent log\n  probity cluster transfer c2"
    )]
    Transfer {
        /// Name (or id) of the member
        member: Option<String>,
    },
    /// Write a consistent backup of all committed data to a file; the cluster keeps running
    #[command(after_help = "Example:\n  probity cluster backup probity-$(date +%F).backup")]
    Backup {
        /// File to write; it must not exist yet
        file: PathBuf,
    },
    /// Create a new cluster on this host from a backup; the configured data directory must be empty
    #[command(
        after_help = "Example:\n  probity cluster restore probity-2026-11-25.backup --config \
            c1.yaml\n  probity coordinator --config c1.yaml\n  probity cluster join \
            c2.example.com:7601     and so on; c2 starts with an empty data directory\n  probity \
            cluster restore old.backup --config c1.yaml --check     checks the backup, restores \
            nothing"
    )]
    Restore {
        /// File with the backup
        file: PathBuf,
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show members, their roles and how far each is behind; exits with 1 if one lags or does not
    /// answer
    Status,
}
