//! The reasons for which a coordinator refuses to start.

use std::net::SocketAddr;
use std::path::PathBuf;

use probity_coordinator_node::format::FormatError;
use probity_replica::OpenError;
use probity_rpc::tls::TlsError;

/// Why a coordinator cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be created or read.
    #[error("cannot use the data directory {}", dir.display())]
    DataDir {
        /// The configured `dataDir`.
        dir: PathBuf,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// Another process uses the data directory.
    #[error("the data directory {} is in use by another process", .0.display())]
    InUse(PathBuf),
    /// The disk is too full for the writes that the coordinator makes when it starts.
    #[error("the disk of {} is full; free some space, and start again", .0.display())]
    DiskFull(PathBuf),
    /// The file cannot be opened as a store.
    #[error(
        "cannot open {}; it is left as it is (with several members: start this one with an empty \
         data directory and run `probity cluster replace`; with one member: restore a backup)",
        path.display()
    )]
    Open {
        /// The file.
        path: PathBuf,
        /// The store's error.
        #[source]
        source: redb::DatabaseError,
    },
    /// The database library, redb, panicked while opening the file. This means that the file is
    /// damaged or is not a Probity store.
    #[error(
        "{} is not a store of probity, or it is damaged; it is left as it is (with several \
         members: start this one with an empty data directory and run `probity cluster replace`; \
         with one member: restore a backup)",
        .0.display()
    )]
    NoStore(PathBuf),
    /// The contents of the store are inconsistent.
    #[error(
        "cannot use the store; it is left as it is (with several members: start this one with an \
         empty data directory and run `probity cluster replace`; with one member: restore a backup)"
    )]
    Replica(#[from] OpenError),
    /// A newer release has written the store.
    #[error("a newer release of Probity wrote this store; keep the data, and start that release")]
    Newer(#[source] OpenError),
    /// A running member is more than one release away from this build.
    #[error(
        "cannot join {member}: its release has command version {theirs}, and this build has \
         {ours}; no file was changed. Stop all coordinators and start the newer release on each, \
         or upgrade by one release at a time"
    )]
    OtherRelease {
        /// The name of that member.
        member: String,
        /// The newest command version that it understands.
        theirs: u32,
        /// The newest one that this build understands.
        ours: u32,
    },
    /// The data directory cannot be brought to the format of this build.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The address is in use, or it does not belong to this host.
    #[error("cannot listen on {address}")]
    Listen {
        /// The configured address.
        address: SocketAddr,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// The TLS files are not usable.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The client for requests to other systems cannot be created.
    #[error("cannot make the HTTP client: {0}")]
    Client(probity_error::Error),
    /// The cluster could not be formed at the start (`auto_init`).
    #[error("cannot form the cluster: {0}")]
    Form(String),
}
