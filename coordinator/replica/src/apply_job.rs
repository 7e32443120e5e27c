//! Applies slow commands on another thread, so that ticks and messages do not have to wait.
//!
//! For example, a command that stores 10,000 resources can take longer than the election time-out.
//! So the member moves its state into an [`ApplyJob`], and the driver runs this job on another
//! thread. The state and the command's result come back as
//! [`Input::Applied`](crate::Input::Applied). Meanwhile the member still votes, sends heartbeats
//! and stores log entries. It applies no other entry, confirms no read, and writes no state to
//! disk.
//!
//! This way, only one thread owns the state at a time, and no reader sees half of a change.
//! Applying a command also remains one pure function. If the driver cannot run jobs, the member
//! applies all commands on its own thread.

use bytes::Bytes;
use probity_core::State;
use probity_proto::v1::*;
use prost::Message as _;

use crate::entry_load::EntryLoad;

/// A job that applies one slow command on another thread. The job owns the member's state while it
/// runs.
#[derive(Debug)]
pub struct ApplyJob {
    /// A serial number that identifies this job. The log index would not be unique: after a full
    /// disk, the member reloads its state and replays its log. A second job may then apply the same
    /// entry.
    pub(crate) number: u64,
    pub(crate) index: u64,
    pub(crate) data: Bytes,
    pub(crate) context: Bytes,
    pub(crate) state: State,
}

/// The state after an [`ApplyJob`], and the result of its command.
#[derive(Debug)]
pub struct AppliedJob {
    pub(crate) number: u64,
    pub(crate) index: u64,
    pub(crate) context: Bytes,
    pub(crate) state: State,
    /// The result of the command. `None` if this build cannot decode the command.
    pub(crate) result: Option<CommandResult>,
    pub(crate) load: EntryLoad,
}

impl ApplyJob {
    /// Applies the command. This can take seconds.
    pub fn run(self) -> AppliedJob {
        let ApplyJob { number, index, data, context, mut state } = self;
        let bytes = data.len();
        let command = Command::decode(data).ok();
        let load =
            command.as_ref().map(|command| EntryLoad::of(command, bytes)).unwrap_or_default();
        let result = command.map(|command| probity_core::apply(&mut state, index, &command));
        AppliedJob { number, index, context, state, result, load }
    }
}

/// Runs slow commands beside the member's own thread, each as an `ApplyJob`. It also remembers
/// which job is running, because that job holds the member's state.
#[derive(Default)]
pub(crate) struct Beside {
    pub(crate) run: Option<Box<dyn FnMut(ApplyJob) + Send>>,
    pub(crate) started: u64,
    pub(crate) running: Option<u64>,
}

impl Beside {
    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Makes the member ignore the result of the running job. Called when the member's state was
    /// replaced.
    pub(crate) fn forget(&mut self) {
        self.running = None;
    }
}
