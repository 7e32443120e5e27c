//! The interface of a member: its configuration, its inputs, its outputs and its status.

use std::collections::BTreeMap;

use probity_core::COMMAND_VERSION;
use probity_proto::v1::*;

use crate::apply_job::AppliedJob;
use crate::state_chunks::PIECE_BYTES;

/// Sizes and times of a member. One tick is 50 ms in production.
#[derive(Debug, Clone)]
pub struct Config {
    /// The id for a new store. An existing store keeps its own.
    pub new_id: u64,
    /// A follower without a leader starts an election after this many ticks, or up to twice as
    /// many.
    pub election_ticks: usize,
    /// The leader sends a heartbeat after this many ticks.
    pub heartbeat_ticks: usize,
    /// The state is written to disk after this many applied entries...
    pub flush_entries: u64,
    /// ...or after this many ticks.
    pub flush_ticks: u64,
    /// The most bytes of committed entries that one step applies. Ticks must not wait for a long
    /// backlog.
    pub apply_bytes: u64,
    /// A command that changes more than about this many rows is applied on another thread (see
    /// [`Replica::apply_beside`](crate::Replica::apply_beside)).
    pub apply_rows_max: usize,
    /// A command with more bytes than this is applied on another thread, too.
    pub apply_in_place_bytes_max: usize,
    /// About how many bytes of the state are written with each tick. Other inputs wait for this
    /// write.
    pub piece_bytes: usize,
    /// The whole state is rewritten once the changes on disk have grown large, but their size does
    /// not trigger a rewrite below this many bytes.
    pub changes_bytes_min: u64,
    /// The log is truncated when it has more entries than this. A quarter of them is kept for
    /// followers that lag a little.
    pub log_entries_max: u64,
    /// The same limit in bytes. Reports of large fleets make large entries, and the log is kept in
    /// memory too.
    pub log_bytes_max: u64,
    /// A store file smaller than this is not compacted.
    pub compact_bytes_min: u64,
    /// A disk is slow if the 99th percentile of its commits takes at least this many
    /// microseconds.
    pub slow_persist_us: u64,
    /// A leader hands over if its disk was slow for this many ticks.
    pub slow_ticks: u64,
    /// The newest command version that this build understands. Tests set another one to simulate a
    /// newer or an older build.
    pub command_version: u32,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            new_id: 1,
            election_ticks: 10,
            heartbeat_ticks: 2,
            flush_entries: 16_384,
            flush_ticks: 100,
            apply_bytes: 64 << 10,
            apply_rows_max: 200,
            apply_in_place_bytes_max: 256 << 10,
            piece_bytes: PIECE_BYTES,
            changes_bytes_min: 8 << 20,
            log_entries_max: 20_000,
            log_bytes_max: 128 << 20,
            compact_bytes_min: 32 << 20,
            slow_persist_us: 100_000,
            slow_ticks: 200,
            command_version: COMMAND_VERSION,
        }
    }
}

/// Inputs of a member.
#[derive(Debug)]
pub enum Input {
    /// A tick has passed.
    Tick,
    /// The clocks of this host. The driver sends them at the start of each step. Without this
    /// input, a new leader does not compare its wall clock with those of the other members.
    Clock {
        /// The monotonic clock. It never goes back.
        mono_us: u64,
        /// The wall clock. An operator or NTP may set it at any time.
        wall_us: i64,
    },
    /// A message from another member.
    Peer(PeerMessage),
    /// Proposes a change. Only the leader accepts it.
    Propose {
        /// A number that the caller chooses. The reply contains it.
        tag: u64,
        /// The encoded command: see [`Draft`](crate::Draft).
        command: Vec<u8>,
    },
    /// A linearizable read barrier (ReadIndex). It may be dropped without a reply, so the caller
    /// has to retry.
    Read {
        /// A number that the caller chooses. The reply contains it.
        tag: u64,
    },
    /// Changes the members: AddMember, PromoteMember or RemoveMember. Only the leader accepts it.
    /// The member's record and the set of voters change together, or neither changes.
    Configure {
        /// A number that the caller chooses. The reply contains it.
        tag: u64,
        /// The command with the change.
        command: Command,
    },
    /// Hands leadership to a voter that has caught up. The reply says that the transfer has begun,
    /// not that it is complete.
    Transfer {
        /// A number that the caller chooses. The reply contains it.
        tag: u64,
        /// The id of the new leader.
        to: u64,
    },
    /// How long commits to this member's disk take. The driver sends it about every second. A
    /// leader with a slow disk hands over if another member has a fast one.
    Persistence {
        /// The 99th percentile of the last seconds, in microseconds.
        p99_us: u64,
    },
    /// The member with this id cannot be reached now.
    Unreachable(u64),
    /// A long command was applied on another thread.
    Applied(Box<AppliedJob>),
}

/// The result of a proposal or a read.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// The command is committed, and this member has applied it.
    Applied {
        /// The index of its log entry.
        index: u64,
        /// The result of apply.
        result: CommandResult,
    },
    /// This member is not the leader. Nothing was proposed.
    NotLeader {
        /// The id of the leader, if this member knows it.
        leader: Option<u64>,
    },
    /// Too many proposals are in progress. Nothing was proposed.
    Busy,
    /// The state contains everything that was committed when the read began.
    ReadReady,
}

impl Reply {
    /// Refuses a request that contradicts the present state. `index` is the newest applied entry.
    pub(crate) fn refused(index: u64, message: String) -> Reply {
        let refused = Refused { code: RefusalCode::Conflict as i32, message };
        let result = CommandResult { result: Some(command_result::Result::Refused(refused)) };
        Reply::Applied { index, result }
    }
}

/// The identity of a member. It is created with the data directory and never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// A random id. An id outside the group's configuration never votes.
    pub id: u64,
    /// Empty until the member belongs to a cluster.
    pub cluster_id: String,
}

/// The role of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It belongs to no group yet.
    Unformed,
    /// It follows a leader, or waits for one.
    Follower,
    /// It stands for election.
    Candidate,
    /// It is the leader.
    Leader,
}

/// Why a leader gives up its leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandoverReason {
    /// An operator asked for it.
    Operator,
    /// This leader is being removed, or another member replaces it.
    Removed,
    /// Its disk is slow, and another voter has a much faster one.
    SlowDisk,
    /// A quorum agrees on a time that differs from its wall clock.
    Clock,
    /// Its disk is full.
    FullDisk,
}

impl std::fmt::Display for HandoverReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            HandoverReason::Operator => "an operator asked for it",
            HandoverReason::Removed => "this member is being removed",
            HandoverReason::SlowDisk => "the disk of this member is slow",
            HandoverReason::Clock => "the wall clock of this member is wrong",
            HandoverReason::FullDisk => "the disk of this member is full",
        })
    }
}

/// A transfer of leadership that has begun. It may still fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Handover {
    /// The id of the successor.
    pub to: u64,
    /// Why this member gives up its leadership.
    pub reason: HandoverReason,
}

/// The results of a step, for the driver to carry out. The driver may send the messages at once,
/// because everything that they promise is already on the disk.
#[derive(Debug, Default)]
pub struct Outputs {
    /// Messages to other members.
    pub messages: Vec<PeerMessage>,
    /// Replies to callers, as (tag, reply).
    pub replies: Vec<(u64, Reply)>,
    /// Whether a command was applied or the state was replaced. This is false while a long command
    /// is applied on another thread. It is true in the step that completes the long command, which
    /// also covers the commands applied before it.
    pub applied: bool,
    /// Whether another step is needed at once, even without new inputs.
    pub more: bool,
    /// Transfers of leadership that have begun.
    pub handovers: Vec<Handover>,
    /// Invalid messages that were dropped, as (sender, reason). The driver logs them.
    pub rejected_messages: Vec<(u64, String)>,
}

/// The progress of another member, as the leader knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The other member's log is equal to the leader's up to this index.
    pub matched: u64,
    /// Whether the leader has heard from it recently.
    pub recent: bool,
}

/// The status of a member.
#[derive(Debug, Clone, PartialEq)]
pub struct Status {
    /// The member's id and its cluster.
    pub identity: Identity,
    /// Its role.
    pub role: Role,
    /// The newest term that it knows.
    pub term: u64,
    /// The leader that it knows.
    pub leader: Option<u64>,
    /// The index of the newest committed entry.
    pub commit: u64,
    /// The index of the newest applied entry.
    pub applied: u64,
    /// The index of the entry that `state_hash` belongs to. It catches up with `applied` each time
    /// the state has been written.
    pub hashed: u64,
    /// The state hash after that entry. All members have the same hash at the same index.
    /// `State::hash` may be newer than the disk.
    pub state_hash: u64,
    /// The index of the last entry in its log.
    pub last: u64,
    /// The voters. During a change, these are the new voters.
    pub voters: Vec<u64>,
    /// The old voters, which also vote until the change is complete. Empty if there is no change.
    pub voters_outgoing: Vec<u64>,
    /// Members that still catch up and do not vote.
    pub learners: Vec<u64>,
    /// The disk is full. The member takes no part in the group until there is space.
    pub disk_full: bool,
    /// The progress of each member, if this one leads.
    pub progress: BTreeMap<u64, Progress>,
    /// The voter to which this leader would hand leadership over, if one could take over at once.
    pub successor: Option<u64>,
    /// Set while this member may still leave its group. See [`Replica::formation`].
    ///
    /// [`Replica::formation`]: crate::Replica::formation
    pub formation: Option<Formation>,
}
