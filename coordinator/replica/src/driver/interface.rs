//! The events that a caller passes to the driver, and the actions that it gets back.

use probity_core::State;
use probity_proto::v1::*;

use crate::apply_job::AppliedJob;
use crate::clock::ClusterClock;
use crate::interface::{Handover, Repaired, Reply};
use crate::propose::Draft;
use crate::stretch::Stretch;

/// An event for a member. `C` is the type of a caller, which gets the reply to its request.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "most events are messages, and a box costs time")]
pub enum DriverEvent<C> {
    /// One tick interval has passed.
    Tick,
    /// The 99th percentile of the commit times of this member's disk. See
    /// [`crate::Input::Persistence`].
    Persistence {
        /// 99% of the recent disk commits took at most this many microseconds.
        p99_us: u64,
    },
    /// A message from another member.
    Peer(PeerMessage),
    /// The member with this id cannot be reached now.
    Unreachable(u64),
    /// The transport has measured the round trip to the member with this id.
    Measured(u64, Stretch),
    /// Another thread has finished applying a slow command, and returns the state with the result.
    /// See [`crate::Replica::apply_beside`].
    Applied(Box<AppliedJob>),
    /// Proposes a change.
    Propose(Proposal, C),
    /// Asks for a reply as soon as this member's state contains every change committed so far. The
    /// caller can then read without seeing stale data. Raft may drop this request silently, so the
    /// caller must retry if no reply comes.
    Read(C),
    /// Changes the members. See [`crate::Input::Configure`].
    Configure(Box<Command>, C),
    /// Hands leadership to the voter with this id.
    Transfer(u64, C),
}

type FromState = dyn FnOnce(&State) -> Option<Draft> + Send;

/// A change that a caller proposes.
pub enum Proposal {
    /// A command that is already built and does not depend on the leader's state.
    Command(Draft),
    /// A closure that builds the command from the current state. It runs only on the leader. If it
    /// returns `None`, the driver proposes nothing and discards the request without sending a
    /// reply.
    FromState(Box<FromState>),
}

impl std::fmt::Debug for Proposal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Proposal::Command(draft) => f.debug_tuple("Command").field(draft).finish(),
            Proposal::FromState(_) => f.write_str("FromState"),
        }
    }
}

/// The current leader, as far as this member knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Leadership {
    /// Whether this member may act as the leader. Winning the election is not enough: the member
    /// must also commit and apply a `LeaderStarted` command, which announces the new leader.
    pub leading: bool,
    /// The term.
    pub term: u64,
    /// The leader's id.
    pub leader: Option<u64>,
}

/// Something that happened in a step, for logs and statistics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// This member was elected, and its clock agrees with a quorum's. It starts to lead.
    StartsToLead {
        /// The wall-clock time on which the quorum agrees.
        wall_us: i64,
    },
    /// This member was elected some time ago, but its wall clock does not agree with a quorum's. It
    /// starts to lead anyway.
    ClocksDisagree,
    /// This leader has started to hand its leadership over.
    HandsOver(Handover),
    /// This member's state differed, and the member has replaced it.
    Repaired(Repaired),
    /// The disk is full. The member takes no part in the group until there is space.
    DiskFull,
    /// The disk has space again.
    DiskHasSpace,
    /// An invalid message of another member was dropped.
    InvalidMessage {
        /// The id of its sender.
        from: u64,
        /// Why it is invalid.
        why: String,
    },
}

/// The work that `Driver::step` leaves to the calling code, such as sending messages. That code
/// must handle the fields from top to bottom.
#[derive(Debug)]
pub struct Actions<C> {
    /// Noteworthy events to log and count, such as a full disk.
    pub notices: Vec<Notice>,
    /// The cluster's clock, if this step has adjusted it. It replaces the clock from earlier steps.
    pub clock: Option<ClusterClock>,
    /// True if the replicated state may have changed, for example because a command was applied.
    /// Any published view of the state must then be refreshed.
    pub applied: bool,
    /// Messages to other members. The host may send them at once, because all data that they
    /// acknowledge or depend on is already on disk.
    pub messages: Vec<PeerMessage>,
    /// The replies to send. Each reply is paired with the caller that made the request.
    pub replies: Vec<(C, Reply)>,
    /// The new leadership, if it has changed.
    pub leadership: Option<Leadership>,
    /// Whether another step is needed at once, even without new events.
    pub more: bool,
}
