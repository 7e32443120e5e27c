//! Why a store cannot be opened, or a group cannot be formed.

use probity_core::LoadError;

/// Why a store cannot be opened. Its data stays as it is.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// redb or the disk below it failed.
    #[error("the store cannot be read")]
    Store(#[from] redb::Error),
    /// Compacting the file failed for a reason other than a full disk.
    #[error("the store failed while its file was compacted")]
    Compaction(#[source] Box<crate::Fatal>),
    /// The checksum of a value is wrong.
    #[error(
        "the store is damaged: {0} has a wrong checksum; move the data directory away, then \
         `probity cluster replace` this member"
    )]
    Checksum(String),
    /// A value cannot be decoded.
    #[error(
        "the store is damaged: {0} cannot be decoded; move the data directory away, then `probity \
         cluster replace` this member"
    )]
    Decode(String),
    /// The loaded state does not match the hash that was saved with it. Some records are missing or
    /// have changed.
    #[error(
        "the store is damaged: the rows as of index {index} have state hash {found:016x}, but \
         {written:016x} was written; move the data directory away, then `probity cluster replace` \
         this member"
    )]
    StateHash {
        /// The index of the last log entry that the saved state includes.
        index: u64,
        /// The hash computed from the state that was loaded from disk.
        found: u64,
        /// The expected hash, which was saved together with the state.
        written: u64,
    },
    /// A record in the saved state cannot be loaded.
    #[error(transparent)]
    State(#[from] LoadError),
    /// Parts of the store are missing or contradict each other.
    #[error(
        "the store is damaged: {0}; move the data directory away, then `probity cluster replace` \
         this member"
    )]
    Inconsistent(String),
    /// raft does not accept the stored log or configuration.
    #[error("raft does not accept the store")]
    Raft(#[from] raft::Error),
    /// The store belongs to a cluster with a newer command version than this build understands.
    #[error(
        "the cluster runs command version {cluster}, this build understands {build}: start a newer \
         build"
    )]
    Version {
        /// The command version of the cluster.
        cluster: u32,
        /// The newest command version of this build.
        build: u32,
    },
    /// The member has applied its own removal.
    #[error(
        "this member, {id:x}, was removed from cluster {cluster_id}: delete its data directory; \
         `probity cluster join` takes it in again as a new member"
    )]
    Removed {
        /// The id of the member.
        id: u64,
        /// The id of the cluster that removed the member.
        cluster_id: String,
    },
}

impl OpenError {
    /// Whether a newer release wrote the store. This error does not mean that the store is damaged.
    pub fn is_newer(&self) -> bool {
        matches!(self, OpenError::Version { .. } | OpenError::State(LoadError::UnknownTable(_)))
    }

    /// Whether the store could not be opened because the disk is full. Opening a store can write to
    /// the disk. This error does not mean that the store is damaged.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, OpenError::Store(error) if is_disk_full(error))
    }
}

/// Whether the error means that nothing was written because the disk is full.
pub(crate) fn is_disk_full(error: &redb::Error) -> bool {
    use std::io::ErrorKind::{QuotaExceeded, StorageFull};
    matches!(error, redb::Error::Io(e) if matches!(e.kind(), StorageFull | QuotaExceeded))
}

/// Why a group cannot be formed with this member.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    /// The member already belongs to a group.
    #[error("this member belongs to cluster {0} already")]
    Belongs(String),
    /// The member is not one of the voters.
    #[error("this member, {0:x}, is not among the first voters")]
    NotAmong(u64),
    /// The list of first voters is invalid: raft would fail to start with it, either now or after a
    /// restart.
    #[error("the first voters {0:x?} cannot form a group: {1}")]
    Voters(Vec<u64>, String),
    /// The store failed.
    #[error(transparent)]
    Fatal(#[from] crate::Fatal),
    /// raft does not accept the new group.
    #[error("the group cannot be started")]
    Open(#[from] OpenError),
}
