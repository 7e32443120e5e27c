//! Why a prober cannot start or continue.

use std::path::PathBuf;

use probity_chaos::EngineError;
use probity_rpc::tls::TlsError;
use probity_session::StoreError;

/// The reason why a prober cannot start or continue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The data directory cannot be created or read.
    #[error("cannot use the data directory {}", dir.display())]
    DataDir {
        /// The data directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// Another process uses the data directory.
    #[error("the data directory {} is in use by another process", .0.display())]
    InUse(PathBuf),
    /// A newer build wrote the data directory.
    #[error(
        "the data directory {} has format {found}, but this build reads formats up to {known}: \
         start a newer build; the data is unchanged",
        dir.display()
    )]
    NewerFormat {
        /// The data directory.
        dir: PathBuf,
        /// Its format.
        found: u32,
        /// The newest format that this build reads.
        known: u32,
    },
    /// The file with the format of the data directory does not contain a number.
    #[error(
        "{} does not contain a number: write the format of the data directory into it, which is \
         {known} if this build used the directory last",
        path.display()
    )]
    InvalidFormat {
        /// The path of the file.
        path: PathBuf,
        /// The format that this build writes.
        known: u32,
    },
    /// The store cannot be opened, and the reason is not damage.
    #[error("cannot open {}", path.display())]
    Open {
        /// The path of the store.
        path: PathBuf,
        /// The cause.
        #[source]
        source: redb::DatabaseError,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The fault engine cannot start.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The prober cannot listen on the HTTP address.
    #[error("cannot listen on {address}")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The TLS files cannot be used for the HTTP server.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The blackbox configuration has problems.
    #[error("{0}")]
    Blackbox(probity_error::Error),
    /// The host cannot provide a timer or a thread.
    #[error("the host cannot provide a timer or a thread")]
    Host(#[source] std::io::Error),
}
