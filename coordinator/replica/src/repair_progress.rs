//! How far a member has come in replacing its state. `node/repair.rs` takes the steps.

use probity_core::State;

use crate::snapshot::SnapshotDownload;

/// A repair in progress.
#[derive(Debug)]
pub(crate) struct Repair {
    pub(crate) step: Step,
    /// The tick of the last progress.
    pub(crate) progress_at: u64,
}

/// The steps of a repair, in their order.
#[derive(Debug)]
pub(crate) enum Step {
    /// The member waits until its difference is recorded, and until it is a follower.
    Waiting,
    /// The member asks `from` for a state that includes the log up to `index_min`.
    Asking {
        from: u64,
        index_min: u64,
    },
    Downloading(Box<SnapshotDownload>),
    /// The state has arrived. The member waits until it has applied `index` itself.
    Downloaded {
        from: u64,
        index: u64,
        state: Box<State>,
    },
}
