//! Arguments of `probity cluster`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::args::durations::positive_duration;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Write a folder for each host of a cluster, with its configuration files and certificates
    #[command(
        after_help = "Examples:\n  probity cluster create --hosts a.example.com,b.example.com,\
            c.example.com\n  probity cluster create --hosts b.example.com,c.example.com --join \
            probity-data/tls     adds hosts to a running `probity up`"
    )]
    Create(ClusterCreateArgs),
    /// Add hosts as coordinators and probers: prints one command for each, and waits until all
    /// members can send alerts
    #[command(after_help = "Example:\n  probity cluster grow b.example.com c.example.com")]
    Grow(ClusterGrowArgs),
    /// Form the cluster from a coordinator's initialMembers; needed only once
    #[command(after_help = "Example:\n  probity cluster init --server 127.0.0.1:7601 --tls-dir \
            ./tls/admin")]
    Init,
    /// Add a coordinator that runs with an empty data directory; it starts as a learner, and
    /// becomes a voter when it has caught up
    #[command(
        after_help = "Example:\n  probity coordinator --config c4.yaml         on the new host, \
            with otherMembers and an empty dataDir\n  probity cluster join \
            c4.example.com:7601"
    )]
    Join {
        /// gRPC address of the new member, host:port
        address: String,
        /// Return as soon as the member is a learner
        #[arg(long)]
        no_wait: bool,
    },
    /// Replace a lost coordinator with a new one, or give a member its new address
    #[command(
        after_help = "Examples:\n  probity cluster replace c2 c2.example.com:7601     c2 lost its \
            disk, and now runs with an empty one\n  probity cluster replace c2 \
            c4.example.com:7601     c2 is gone, and c4 replaces it\n  probity cluster \
            replace c2 10.0.0.7:7601           c2 has moved there with its data"
    )]
    Replace {
        /// Name (or id) of the member that is lost or has moved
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
    /// Announce a stop of the whole cluster, so that missing coordinators and probers do not page
    #[command(after_help = "Examples:\n  probity cluster announce-stop --for 30m --reason \
            upgrade\n  probity cluster announce-stop --end")]
    AnnounceStop {
        /// How long the announcement lasts; at most 1h
        #[arg(long = "for", value_name = "DURATION", default_value = "15m")]
        #[arg(value_parser = positive_duration)]
        length: u64,
        /// Why the cluster stops, for the audit log
        #[arg(long)]
        reason: Option<String>,
        /// End the announcement now
        #[arg(long, conflicts_with_all = ["length", "reason"])]
        end: bool,
    },
    /// Repair the cluster after all coordinators were reverted to an old machine image.
    ///
    /// Running game days end, probers start afresh, and new alerts get unused ids. The alert
    /// ProbityWentBack resolves, and its halt is lifted.
    #[command(after_help = "Examples:\n  probity cluster repair")]
    Repair,
    /// Write a consistent backup of all committed data to a file; the cluster keeps running
    #[command(after_help = "Examples:\n  probity cluster backup probity-$(date +%F).backup\n  \
            probity cluster backup /var/backups/probity --keep 14")]
    Backup {
        /// File to write; it must not exist yet. With --keep, a directory
        file: PathBuf,
        /// Write a new file into the directory, and then remove all but the latest COUNT of them
        #[arg(long, value_name = "COUNT")]
        keep: Option<NonZeroUsize>,
        /// Leave out the history files, which hold the charts and the uptime
        #[arg(long)]
        no_history: bool,
    },
    /// Create a new cluster on this host from a backup; the configured data directory must be empty
    #[command(
        after_help = "Example:\n  probity cluster restore probity-2026-11-25.backup --config \
            c1.yaml\n  probity coordinator --config c1.yaml\n  probity cluster join \
            c2.example.com:7601     and so on; c2 starts with an empty data directory\n  probity \
            cluster restore old.backup --check     checks the backup, restores nothing"
    )]
    Restore {
        /// File with the backup
        file: PathBuf,
        /// Configuration file of the coordinator; for `up`, use `probity up --restore` instead
        #[arg(long, value_name = "FILE", required_unless_present = "check")]
        config: Option<PathBuf>,
        /// Only check the backup, and the configuration if there is one
        #[arg(long)]
        check: bool,
        /// Use plain text instead of mutual TLS; allowed only if every address is on loopback
        #[arg(long, requires = "config")]
        insecure: bool,
    },
    /// Show members, their roles and how far each is behind; exits with 1 if one lags or does not
    /// respond
    Status,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterCreateArgs {
    /// Names or addresses by which the hosts reach each other, separated by commas. PORT is the
    /// gRPC port [default: 7601], and the web pages use PORT minus 1
    #[arg(long, required = true, value_name = "HOST[:PORT]", value_delimiter = ',')]
    pub(crate) hosts: Vec<String>,
    /// Directory to create
    #[arg(long, default_value = "probity-cluster", value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Name of the cluster
    #[arg(long, default_value = "probity", conflicts_with = "join")]
    pub(crate) name: String,
    /// URL at which users open the web pages, for the links in notifications [default: the address
    /// of each coordinator]
    #[arg(long, value_name = "URL", value_parser = crate::cmd::up::args::web_url)]
    pub(crate) external_url: Option<probity_rpc::config::WebUrl>,
    /// Zone of the new probers, if their hosts share a location [default: a zone for each host]
    #[arg(long, value_name = "NAME")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) zone: Option<String>,
    /// Prepare the hosts to join the running cluster at --server. DIR has its ca.crt and ca.key
    #[arg(long, value_name = "DIR")]
    pub(crate) join: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterGrowArgs {
    /// Name or address by which the members reach a new host. NAME names the host's coordinator and
    /// prober [default: the first part of HOST]. PORT is the gRPC port [default: 7601], and the web
    /// pages use PORT minus 1
    #[arg(required = true, value_name = "[NAME=]HOST[:PORT]")]
    pub(crate) hosts: Vec<String>,
    /// Zone of the new probers, if their hosts share a location [default: a zone for each host]
    #[arg(long, value_name = "NAME")]
    pub(crate) zone: Option<String>,
    /// Directory with ca.crt and ca.key [default: the parent directory of --tls-dir]
    #[arg(long, value_name = "DIR")]
    pub(crate) authority: Option<PathBuf>,
    /// Domain or address for which the new members may issue certificates; repeatable [default:
    /// any]
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Vec<String>,
}
