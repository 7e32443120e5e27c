//! The interface of a member: its configuration, its inputs, its outputs and its status.

use std::collections::BTreeMap;

use probity_core::COMMAND_VERSION;
use probity_proto::v1::*;

use crate::apply_job::AppliedJob;
use crate::state_chunks::PIECE_BYTES;
use crate::stretch::Stretch;

/// The size limits and timing settings of a member. One tick is 50 ms in production.
#[derive(Debug, Clone)]
pub struct Config {
    /// The member id to use if the store is new. An existing store keeps the id that it has.
    pub new_id: u64,
    /// A follower without a leader starts an election after this many ticks, or up to twice as
    /// many. A wide network stretches this time.
    pub election_ticks: usize,
    /// The leader sends a heartbeat after this many ticks.
    pub heartbeat_ticks: usize,
    /// The state is written to disk after this many applied entries, or after `flush_ticks` if that
    /// comes first. While a comparison is awaited, only a long log lets this number begin a save.
    pub flush_entries: u64,
    /// The number of ticks between two writes of the state to disk. The write comes earlier if the
    /// number of newly applied entries reaches `flush_entries`.
    pub flush_ticks: u64,
    /// All members write their state at the first entry of each period of this much log time, and
    /// compare the hashes. `flush_ticks` then counts double.
    pub compare_every_us: i64,
    /// While the log holds only routine entries, such as reports of probers, the members write
    /// their state once in this many periods. `flush_ticks` grows by the same factor.
    pub routine_periods: i64,
    /// A step stops applying committed entries once it has applied this many bytes. The limit keeps
    /// a long backlog from delaying ticks.
    pub apply_bytes: u64,
    /// A command counts as slow if it changes more records than this, by a rough estimate. Slow
    /// commands are applied on another thread (see
    /// [`Replica::apply_beside`](crate::Replica::apply_beside)).
    pub apply_rows_max: usize,
    /// The size of the largest command that the member applies on its own thread. A larger command
    /// is applied on another thread.
    pub apply_in_place_bytes_max: usize,
    /// The approximate size in bytes of the part of the state that one tick writes to disk. Other
    /// inputs wait for this write.
    pub piece_bytes: usize,
    /// A size in bytes that limits how often the member rewrites its whole state on disk.
    ///
    /// The member normally appends only the changed records. It rewrites the whole state when the
    /// appended data exceeds both this size and twice the size of the last full write. It also
    /// rewrites the state after `ROUNDS_MAX` appends, whatever their size.
    pub changes_bytes_min: u64,
    /// The log is truncated when it has more entries than this limit. The newest entries, up to a
    /// quarter of the limit, are kept for followers that lag a little.
    pub log_entries_max: u64,
    /// The log is truncated when its total size exceeds this many bytes. The log is held in memory,
    /// and reports from many probers make large entries. So limiting the number of entries is not
    /// enough. A small state has a lower limit, because its snapshot is cheap.
    pub log_bytes_max: u64,
    /// A store file smaller than this is not compacted.
    pub compact_bytes_min: u64,
    /// A disk counts as slow if the 99th percentile of its commit latency is at least this many
    /// microseconds.
    pub slow_persist_us: u64,
    /// A leader hands leadership over if its disk has been slow for this many ticks.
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
            compare_every_us: 5_000_000,
            routine_periods: 24,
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
#[allow(clippy::large_enum_variant, reason = "the most frequent input, `Peer`, is large too")]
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
    /// Asks for a reply as soon as this member's state contains every change committed so far
    /// (Raft's ReadIndex). The caller can then read without seeing stale data. Raft may drop this
    /// request silently, so the caller must retry if no reply comes.
    Read {
        /// A number that the caller chooses. The reply contains it.
        tag: u64,
    },
    /// Changes the group's membership with AddMember, PromoteMember or RemoveMember. Only the
    /// leader accepts this input. The affected member's record and the set of voters change
    /// together, or neither changes.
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
    /// The commit latency of this member's disk. The driver sends it about every second. A leader
    /// with a slow disk hands leadership over if another member has a fast disk.
    Persistence {
        /// The 99th percentile of the commit latency over the last few seconds, in microseconds.
        p99_us: u64,
    },
    /// The member with this id cannot be reached now.
    Unreachable(u64),
    /// The transport has measured the round trip to the member with this id.
    Measured(u64, Stretch),
    /// The result of a slow command that was applied on another thread.
    Applied(Box<AppliedJob>),
}

/// The result of a proposal or a read.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// The command is committed, and this member has applied it.
    Applied {
        /// The index of its log entry.
        index: u64,
        /// The result of applying the command.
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
    /// The member's id in Raft. It is chosen at random when the data directory is created. The
    /// member's vote in an election counts only if the cluster lists this id among its voters.
    pub id: u64,
    /// The id of the member's cluster. Empty until the member belongs to one.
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
    /// An operator asked for it, or the coordinator, because it cannot send its notifications.
    Operator,
    /// This leader is being removed, or another member replaces it.
    Removed,
    /// Its disk is slow, and another voter has a much faster one.
    SlowDisk,
    /// This leader's wall clock differs from the time on which a quorum agrees.
    Clock,
    /// Its disk is full.
    FullDisk,
    /// Its state differs from the majority's.
    StateDiffers,
}

impl std::fmt::Display for HandoverReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            HandoverReason::Operator => "a transfer was requested",
            HandoverReason::Removed => "this member is being removed",
            HandoverReason::SlowDisk => "the disk of this member is slow",
            HandoverReason::Clock => "the wall clock of this member is wrong",
            HandoverReason::FullDisk => "the disk of this member is full",
            HandoverReason::StateDiffers => "the state of this member differs from the majority's",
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

/// The result of comparing a member's state hash with the others' at the log index `index`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the only field is explained above")]
pub enum Comparison {
    /// The member has the hash of the majority. Right after an upgrade: the hash of the leader.
    Equal { index: u64 },
    /// The majority has another hash. Right after an upgrade: the leader has another hash.
    Differs { index: u64 },
    /// The hashes differ, and no majority of the voters has the same one.
    NoMajority { index: u64 },
}

impl Comparison {
    /// The log index of the compared states.
    pub fn index(self) -> u64 {
        match self {
            Comparison::Equal { index }
            | Comparison::Differs { index }
            | Comparison::NoMajority { index } => index,
        }
    }
}

/// This member has replaced its state with that of another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repaired {
    /// The id of the other member.
    pub from: u64,
    /// The log index of the new state.
    pub index: u64,
}

/// The results of one call of `Replica::step`, which the driver must act on. The driver may send
/// the messages at once: any data that a message acknowledges is already on disk.
#[derive(Debug, Default)]
pub struct Outputs {
    /// Messages to other members.
    pub messages: Vec<PeerMessage>,
    /// Replies to callers, as (tag, reply).
    pub replies: Vec<(u64, Reply)>,
    /// True if the replicated state may have changed, because a command was applied or the state
    /// was replaced.
    ///
    /// The driver cannot read the state while another thread applies a slow command. So the flag
    /// stays false during that time, even if earlier commands have changed the state. The flag is
    /// set when the slow command has finished.
    pub applied: bool,
    /// Whether another step is needed at once, even without new inputs.
    pub more: bool,
    /// Transfers of leadership that have begun.
    pub handovers: Vec<Handover>,
    /// Set if this member has replaced its state, because it differed.
    pub repaired: Option<Repaired>,
    /// Invalid messages that were dropped, as (sender, reason). The driver logs them.
    pub rejected_messages: Vec<(u64, String)>,
}

/// The progress of another member, as the leader knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The other member's log is equal to the leader's up to this index.
    pub matched: u64,
    /// Whether the other member has answered the leader recently.
    pub recent: bool,
    /// The leader's tick at the newest answer of the other member.
    pub answered_at_tick: Option<u64>,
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
    /// The state on disk includes all log entries up to this index. `state_hash` is the hash of
    /// that state. The index can lag behind `applied`, because the state is written only from time
    /// to time.
    pub hashed: u64,
    /// The hash of the state on disk, which includes all changes up to the log index in `hashed`.
    /// All members have the same hash at the same index. To compare members, use this field:
    /// `State::hash` may already include later changes.
    pub state_hash: u64,
    /// How far this member's wall clock is ahead of most members'. 0 while they agree within 1 s.
    pub clock_off_us: i64,
    /// The newest comparison of each member's state hash. A member is absent if it has not been
    /// compared lately.
    pub comparisons: BTreeMap<u64, Comparison>,
    /// The index of the last entry in its log.
    pub last: u64,
    /// The ids of the voters. During a membership change, these are the voters after the change.
    pub voters: Vec<u64>,
    /// During a membership change, the ids of the old voters, which also vote until the change is
    /// complete. Otherwise empty.
    pub voters_outgoing: Vec<u64>,
    /// The members that are still catching up and do not vote.
    pub learners: Vec<u64>,
    /// The disk is full. The member takes no part in the group until there is space.
    pub disk_full: bool,
    /// How far each member has replicated the log. Empty unless this member is the leader.
    pub progress: BTreeMap<u64, Progress>,
    /// The id of the best member to take over from this leader. `None` if no voting member is ready
    /// to take over, or if this member is not the leader.
    pub successor: Option<u64>,
    /// This member's unfinished attempt to form a cluster. `None` if the member has not joined an
    /// attempt. Also `None` once the member's log contains `InitCluster`, which makes the attempt
    /// final. See [`Replica::formation`].
    ///
    /// [`Replica::formation`]: crate::Replica::formation
    pub formation: Option<Formation>,
}
