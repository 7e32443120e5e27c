//! Long commands, which are applied on another thread, so that ticks and messages do not wait.
//!
//! An `apply` of 10,000 resources can take longer than an election. The member moves its state into
//! an [`ApplyJob`], which the driver runs on another thread. The state and the command's result
//! come back as [`Input::Applied`](crate::Input::Applied). Until then the member still votes, sends
//! heartbeats and stores entries. It applies no other entry, confirms no read, and writes no state
//! to the disk.
//!
//! So the state has one owner at each moment, apply stays one pure function, and no reader sees
//! half of a change. If the driver cannot run jobs, the member applies commands on its own thread.

use bytes::Bytes;
use probity_core::State;
use probity_proto::v1::*;
use prost::Message as _;

/// A long command, and the state that it changes.
#[derive(Debug)]
pub struct ApplyJob {
    /// Identifies the job. The log index cannot do that: after recovering from a full disk, the
    /// member can apply the same entry again in a second job.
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
}

impl ApplyJob {
    /// Applies the command. This can take seconds.
    pub fn run(self) -> AppliedJob {
        let ApplyJob { number, index, data, context, mut state } = self;
        let command = Command::decode(data).ok();
        let result = command.map(|command| probity_core::apply(&mut state, index, &command));
        AppliedJob { number, index, context, state, result }
    }
}

/// Starts the jobs of a member, and remembers which job holds the member's state.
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
