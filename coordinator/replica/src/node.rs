//! One member: it takes inputs, persists and applies entries, and returns outputs.

mod apply;
mod clock_check;
mod compare;
mod disk;
mod history;
mod repair;
mod slow_disk;
mod status;
mod write_state;

use std::collections::{BTreeMap, VecDeque};

use probity_core::State;
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use raft::{RawNode, StateRole, eraftpb};

use crate::Fatal;
use crate::acknowledgements::Acknowledgements;
use crate::apply_job::Beside;
use crate::clock_quorum::{ClockQuorum, HostTime};
use crate::disk_latencies::Disks;
use crate::interface::{Config, Input, Outputs, Reply};
use crate::log_search::LogSearch;
use crate::medium::{Full, Medium, is_full};
use crate::repair_progress::Repair;
use crate::save_schedule::SaveSchedule;
use crate::segments::Segments;
use crate::slow_clock::SlowClock;
use crate::snapshot::SnapshotDownload;
use crate::state_hashes::Comparer;
use crate::store::{OpenError, Store, StoreFiles};
use crate::validate_message::{Claim, TermLimiter};

/// Approximate size limit for the entries in one message.
pub(crate) const MESSAGE_BYTES: usize = 1 << 20;
/// Interval at which the leader offers a snapshot again to followers that still wait for one,
/// because an offer may be lost.
const SNAPSHOT_RETRY_TICKS: u64 = 100;

/// A leader counts as busy once it has applied this many entries within one tick. To reduce
/// traffic, a busy leader sends no separate messages to announce commits.
const BUSY_ENTRIES: u64 = 4;

/// A callback that sends messages to other members before this member's disk write. It gets only
/// messages that do not depend on that write.
struct Early(Box<dyn FnMut(PeerMessage) + Send>);

/// Receives the index, the term and the data of each applied entry.
type Watch = dyn FnMut(u64, u64, &[u8]) + Send;

/// One save of the state to disk. The saved state is the state after one particular log entry. The
/// save is spread over time: each tick writes one batch of table rows.
struct Round {
    index: u64,
    term: u64,
    conf_state: ConfStateRecord,
    /// Whether the whole state is written. If false, only the changes since the previous write are
    /// written.
    whole: bool,
    /// Whether the written state also becomes a snapshot for followers.
    snapshot: bool,
    /// Whether the members compare the hash of the written state.
    compared: bool,
}

/// One member of a Raft group. It can also be a new member that has not joined a group yet.
pub struct Replica {
    early: Option<Early>,
    watch: Option<Box<Watch>>,
    pub(crate) config: Config,
    /// Holds the store until this member forms or joins a Raft group. The store then moves into the
    /// `raft` field.
    pub(crate) unformed: Option<Store>,
    pub(crate) raft: Option<RawNode<Store>>,
    pub(crate) state: State,
    pub(crate) applied: u64,
    /// Committed entries that are not applied yet, for example because an earlier, slow command is
    /// still being applied on another thread.
    waiting: VecDeque<eraftpb::Entry>,
    /// Hands slow commands to another thread, so that this member can continue its other work. An
    /// example is a command that changes very many checks.
    pub(crate) beside: Beside,
    /// A number that is new at each start. It distinguishes new proposals from those before a
    /// restart.
    pub(crate) incarnation: u64,
    ticks_since_flush: u64,
    /// The applied index at the last tick.
    applied_at_tick: u64,
    /// The unfinished write of the state to disk, if there is one. A write can take several ticks.
    round: Option<Round>,
    /// Whether raft has requested a snapshot, which the next round of writing must produce.
    snapshot_due: bool,
    /// Whether a caller has asked this member to write its state to disk soon, without waiting for
    /// the next periodic write.
    write_due: bool,
    /// Whether the next write must hold the whole state, and begin soon.
    whole_due: bool,
    /// Whether a scheduled save could not begin, because another one was unfinished.
    missed_save: bool,
    /// If the log was far too long at the start: the index up to which the state must be saved
    /// before this member takes new entries.
    must_save_to: Option<u64>,
    saves: SaveSchedule,
    pub(crate) comparer: Comparer,
    pub(crate) repair: Option<Repair>,
    /// Grows with each attempt to repair the state, so that each one asks another member.
    pub(crate) repair_attempts: usize,
    pub(crate) ticks: u64,
    pub(crate) slow: SlowClock,
    pub(crate) log_search: LogSearch,
    pub(crate) staging: Option<SnapshotDownload>,
    /// A complete snapshot that raft is about to accept.
    pub(crate) staged: Option<(SnapshotManifest, Box<State>, Vec<Vec<u8>>)>,
    pub(crate) reads: Vec<(u64, u64)>,
    snapshots_made: u64,
    /// The files of the history.
    segments: Option<Segments>,
    /// The place that holds the store's files, such as a data directory. After a "disk full" error,
    /// redb refuses to use its open file, so the member reopens the files from here. If this is
    /// `None`, a full disk stops the member.
    pub(crate) medium: Option<Box<dyn Medium>>,
    /// Set while the disk is full. Raft does not run then.
    pub(crate) full: Option<Full>,
    pub(crate) compactions: u64,
    /// Members take numbered turns to compact their state files, because compacting pauses a
    /// member. This field holds the last turn in which this member measured the unused space in its
    /// file. Measuring walks through the file, so a member does it only once per turn.
    pub(crate) looked_in_turn: i64,
    pub(crate) disks: Disks,
    /// When each other member last answered this member, in ticks.
    pub(crate) heard: BTreeMap<u64, u64>,
    pub(crate) acknowledgements: Acknowledgements,
    /// The index of the entry that removed this member, and the tick at which it was applied.
    pub(crate) removed_at: Option<(u64, u64)>,
    pub(crate) leaps: TermLimiter,
    /// Tracks how often and for how long other members have said "you were removed" to this member.
    pub(crate) said_removed: Claim,
    /// Evidence that this member has lost log entries, as `((leader id, term), claim)`.
    ///
    /// The claim counts the suspicious heartbeats from that leader in that term. A heartbeat is
    /// suspicious if its commit index is beyond the end of this member's log.
    pub(crate) said_lost: ((u64, u64), Claim),
    /// The latest readings of this host's monotonic clock and wall clock.
    pub(crate) host: Option<HostTime>,
    pub(crate) council: ClockQuorum,
    /// The index of the last entry that was applied without waiting for its commit. Such an entry
    /// may never be committed. This happens only when the simulator turns on the deliberate bug
    /// `ApplyBeforeCommit`.
    #[cfg(feature = "sim-bugs")]
    pub(crate) rash: u64,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").field("status", &self.status()).finish_non_exhaustive()
    }
}

impl Replica {
    /// Opens a member from its stored files.
    ///
    /// `incarnation` must differ for every start of every member. It separates new proposals from
    /// those made before a restart.
    ///
    /// In production, `incarnation` must also be random. A new store writes this number into its
    /// log records, and recognises real records by it. A user who guessed the number could hide a
    /// fake record inside a resource, and the store might later read the fake as real.
    pub fn open(config: Config, files: StoreFiles, incarnation: u64) -> Result<Replica, OpenError> {
        let (store, state) = Store::open(files, config.new_id, incarnation)?;
        let (cluster, build) = (state.meta().version, config.command_version);
        if cluster > build {
            return Err(OpenError::Version { cluster, build });
        }
        let mut replica = Replica {
            early: None,
            watch: None,
            config,
            unformed: Some(store),
            raft: None,
            state,
            applied: 0,
            waiting: VecDeque::new(),
            beside: Beside::default(),
            incarnation,
            ticks_since_flush: 0,
            applied_at_tick: 0,
            round: None,
            snapshot_due: false,
            write_due: false,
            whole_due: false,
            missed_save: false,
            must_save_to: None,
            saves: SaveSchedule::default(),
            comparer: Comparer::default(),
            repair: None,
            repair_attempts: 0,
            ticks: 0,
            slow: SlowClock::default(),
            log_search: LogSearch::default(),
            staging: None,
            staged: None,
            reads: Vec::new(),
            snapshots_made: 0,
            segments: None,
            medium: None,
            full: None,
            compactions: 0,
            looked_in_turn: -1,
            disks: Disks::default(),
            heard: BTreeMap::new(),
            acknowledgements: Acknowledgements::default(),
            removed_at: None,
            leaps: TermLimiter::default(),
            said_removed: Claim::default(),
            said_lost: Default::default(),
            host: None,
            council: ClockQuorum::default(),
            #[cfg(feature = "sim-bugs")]
            rash: 0,
        };
        replica.start()?;
        Ok(replica)
    }

    /// Sets a callback for messages that do not depend on this member's disk write, such as a
    /// leader's entries for its followers. `tell` gets them before the write, so the disks of a
    /// group can work at the same time. Without this call, these messages are returned in
    /// [`Outputs`].
    pub fn send_early(&mut self, tell: impl FnMut(PeerMessage) + Send + 'static) {
        self.early = Some(Early(Box::new(tell)));
    }

    /// Calls `tell` with (index, term, data) for each applied entry. Callers can use this to
    /// compare the logs of a group.
    pub fn watch_applied(&mut self, tell: impl FnMut(u64, u64, &[u8]) + Send + 'static) {
        self.watch = Some(Box::new(tell));
    }

    /// Starts raft, once the store belongs to a group.
    pub(crate) fn start(&mut self) -> Result<(), OpenError> {
        let Some(store) = self.unformed.take_if(|s| !s.identity.cluster_id.is_empty()) else {
            return Ok(());
        };
        if !store.joining() && !store.is_member(store.identity.id) {
            return Err(OpenError::Removed {
                id: store.identity.id,
                cluster_id: store.identity.cluster_id.clone(),
            });
        }
        self.applied = store.flushed;
        self.waiting.clear();
        self.beside.forget();
        let config = raft::Config {
            id: store.identity.id,
            election_tick: self.config.election_ticks,
            heartbeat_tick: self.config.heartbeat_ticks,
            applied: self.applied,
            max_size_per_msg: MESSAGE_BYTES as u64,
            max_inflight_msgs: 256,
            max_uncommitted_size: 64 << 20,
            max_committed_size_per_ready: self.config.apply_bytes,
            check_quorum: true,
            pre_vote: true,
            ..raft::Config::default()
        };
        let alone = store.conf_state.voters == [store.identity.id];
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut raft = RawNode::new(&config, store, &logger)?;
        if alone {
            raft.campaign()?;
        }
        self.raft = Some(raft);
        self.on_state_loaded();
        self.require_save_of_long_log();
        Ok(())
    }

    /// Starts an election immediately. The member that has just formed the group calls this.
    pub fn campaign(&mut self) -> Result<(), Fatal> {
        if let Some(raft) = &mut self.raft {
            raft.campaign()?;
        }
        Ok(())
    }

    /// Sets when the next election would start. A simulation uses this, because it must not depend
    /// on the random generator of the thread.
    pub fn set_election_timeout(&mut self, ticks: usize) {
        if let Some(raft) = &mut self.raft {
            raft.raft.set_randomized_election_timeout(
                ticks.clamp(self.config.election_ticks, 2 * self.config.election_ticks - 1),
            );
        }
    }

    /// Takes inputs, persists the results, and returns the messages and the replies to send.
    pub fn step(&mut self, inputs: impl IntoIterator<Item = Input>) -> Result<Outputs, Fatal> {
        let mut out = Outputs::default();
        if self.full.is_some() {
            self.step_full(inputs, &mut out)?;
            return Ok(out);
        }
        match self.step_whole(inputs, &mut out) {
            Err(error) if self.medium.is_some() && is_full(&error) => {
                self.enter_disk_full(&mut out)
            }
            other => other?,
        }
        out.applied &= !self.is_applying();
        Ok(out)
    }

    fn step_whole(
        &mut self,
        inputs: impl IntoIterator<Item = Input>,
        out: &mut Outputs,
    ) -> Result<(), Fatal> {
        let mut proposals = Vec::new();
        let ticks = self.ticks;
        self.choose_commit_messages();
        for input in inputs {
            match input {
                Input::Peer(_) if self.must_save_to.is_some() => {}
                Input::Propose { tag, .. } if self.must_save_to.is_some() => {
                    out.replies.push((tag, Reply::Busy));
                }
                Input::Propose { tag, command } => proposals.push((tag, command)),
                input => {
                    if self.may_win_alone() {
                        self.drain(out)?;
                    }
                    self.input(input, out)?;
                }
            }
        }
        self.propose(proposals, out);
        self.drain(out)?;
        self.answer_reads(out);
        self.check_clock_quorum(out);
        if self.ticks > ticks || self.log_is_long() {
            self.maybe_flush()?;
        }
        self.pursue_required_save(out)?;
        self.pull(out);
        Ok(())
    }

    /// Chooses whether the leader announces each commit in a separate message. A busy leader skips
    /// these announcements, and so sends half as many messages. Followers still learn of a commit
    /// from the next entries or the next heartbeat.
    fn choose_commit_messages(&mut self) {
        let is_busy = self.applied >= self.applied_at_tick + BUSY_ENTRIES;
        if let Some(raft) = &mut self.raft {
            raft.skip_bcast_commit(is_busy);
        }
    }

    /// Whether the cluster has no other voter, and no learner.
    pub(crate) fn is_alone(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| raft.raft.prs().iter().len() == 1)
    }

    /// Whether this member could elect itself before all its log entries are on disk, which would
    /// make raft panic.
    ///
    /// This happens when the leader has been removed and leaves this member as the only voter. The
    /// member then needs only its own vote, so any input could make it the leader at once.
    fn may_win_alone(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| {
            let (log, conf) = (&raft.raft.raft_log, &raft.store().conf_state);
            raft.raft.state != StateRole::Leader
                && log.persisted != log.last_index()
                && conf.voters == [raft.raft.id]
        })
    }

    fn input(&mut self, input: Input, out: &mut Outputs) -> Result<(), Fatal> {
        if let Input::Clock { mono_us, wall_us } = input {
            self.host = Some(HostTime { mono_us, wall_us });
            return Ok(());
        }
        if let Input::Applied(job) = input {
            return self.finish_job(*job, out);
        }
        let (incarnation, clocks_are_checked) = (self.incarnation, self.clocks_are_checked());
        let Some(raft) = &mut self.raft else {
            if let Input::Read { tag }
            | Input::Configure { tag, .. }
            | Input::Transfer { tag, .. } = input
            {
                out.replies.push((tag, Reply::NotLeader { leader: None }));
            }
            return Ok(());
        };
        match input {
            Input::Clock { .. } | Input::Propose { .. } | Input::Applied(_) => {}
            // Every proposal of a leader contains a time, so the clocks are compared first.
            Input::Configure { tag, .. }
                if raft.raft.state == StateRole::Leader && !clocks_are_checked =>
            {
                out.replies.push((tag, Reply::Busy));
            }
            Input::Tick => {
                self.slow.tick(raft);
                if raft.raft.leader_id != raft::INVALID_ID {
                    self.said_removed.refute();
                }
                self.ticks_since_flush += 1;
                self.applied_at_tick = self.applied;
                self.ticks += 1;
                self.acknowledgements.tick(raft, self.slow.ticks);
                if self.ticks.is_multiple_of(SNAPSHOT_RETRY_TICKS) {
                    retry_snapshots(raft);
                }
                if let Some(staging) = &mut self.staging {
                    staging.tick();
                }
                let source = &mut raft.mut_store().source;
                if source.as_mut().is_some_and(|s| !s.tick()) {
                    *source = None;
                }
                self.end_after_removal()?;
                self.manage_members(out);
                self.compare_states(out);
                self.tick_repair(out)?;
                self.tick_segments(out);
                self.compact_in_turn()?;
            }
            Input::Peer(message) => self.on_peer_message(message, out)?,
            Input::Read { tag } if bugs::is_active(Bug::ReadWithoutQuorum) => {
                self.reads.push((0, tag))
            }
            Input::Read { tag } => {
                raft.read_index([incarnation.to_le_bytes(), tag.to_le_bytes()].concat())
            }
            Input::Configure { tag, command } => self.configure(tag, command, out),
            Input::Transfer { tag, to } => self.transfer(tag, to, out),
            Input::Persistence { p99_us } => self.on_persistence(p99_us, out),
            Input::Unreachable(id) => raft.report_unreachable(id),
            Input::Measured(id, stretch) => self.slow.set_stretch(id, stretch),
        }
        Ok(())
    }

    fn pull(&mut self, out: &mut Outputs) {
        let Some(staging) = &mut self.staging else { return };
        let m = &staging.message;
        let (cluster_id, from, to) = (m.cluster_id.clone(), m.to, m.from);
        for pull in staging.pulls() {
            out.messages.push(PeerMessage {
                cluster_id: cluster_id.clone(),
                from,
                to,
                message: Some(Peer::Pull(pull)),
            });
        }
    }
}

/// Makes raft offer a snapshot again to each follower that still waits for one. It does this by
/// telling raft that the transfer has failed. Without a retry, a follower would wait for ever if
/// the first offer was lost.
fn retry_snapshots(raft: &mut RawNode<Store>) {
    let waiting: Vec<u64> = raft
        .raft
        .prs()
        .iter()
        .filter(|(_, p)| p.state == raft::ProgressState::Snapshot)
        .map(|(id, _)| *id)
        .collect();
    for id in waiting {
        raft.report_snapshot(id, raft::SnapshotStatus::Failure);
    }
}
