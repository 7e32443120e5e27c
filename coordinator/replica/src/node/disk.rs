//! Handles a full disk, and shrinks the state file when it is mostly empty.
//!
//! A member survives a full disk, but stops on any other store error. After a failed write, redb
//! refuses to use the open state file again. So the member acts as if it had crashed and restarted.
//! It hands leadership over, closes its files, and keeps only the data needed to serve reads. It
//! reopens the files once there is space. This is safe: everything that the member has acknowledged
//! is on disk, and unwritten changes have no effect.
//!
//! A failed sync always stops the member, whatever the error code. After such a failure, earlier
//! writes may be lost even though they can still be read.
//!
//! redb shrinks the state file only by compacting it, which blocks the member. So a member compacts
//! only when a pause is harmless: at start-up, and later as a follower. The followers take turns,
//! so that only one pauses at a time. Each turn lasts one minute on the cluster's clock.

use super::Replica;
use crate::Fatal;
use crate::interface::{Input, Outputs, Reply, Role};
use crate::medium::{Full, Medium, is_full};
use crate::store::{OpenError, Store, StoreFiles};

/// How many ticks to wait before checking a full disk again.
const RETRY_TICKS: u64 = 20;
/// After its disk was full, a member resumes only when it can write this many bytes. That is enough
/// for several seconds of writes, so the disk is not full again at once.
const FREE_BYTES_MIN: usize = 1 << 20;
/// A file is compacted only if it is at least this many times as large as the data in use.
const COMPACT_RATIO: u64 = 2;
/// Followers take turns to compact their state files. One turn lasts this long on the cluster's
/// clock.
const TURN_US: i64 = 60_000_000;
/// The number of ticks between two checks of whether this member should compact its state file.
const CHECK_TURN_TICKS: u64 = 100;

impl Replica {
    /// Opens a member that can recover from a full disk. The member keeps `medium`, and uses it to
    /// reopen its files once the disk has space again. The member also compacts its state file when
    /// needed.
    pub fn open_on(
        config: crate::Config,
        mut files: StoreFiles,
        mut medium: Box<dyn Medium>,
        incarnation: u64,
    ) -> Result<Replica, OpenError> {
        if medium.bytes() >= config.compact_bytes_min
            && let Err(error) =
                compact_if_wasteful(&mut files.state, medium.bytes()).map_err(Fatal::Store)
        {
            // A full disk only postpones the compaction. redb does not use a file after an error,
            // so the file is opened again.
            if !is_full(&error) {
                return Err(OpenError::Compaction(error.into()));
            }
            drop(files);
            files = medium.open().map_err(|e| OpenError::Store(e.into()))?;
        }
        let mut replica = Replica::open(config, files, incarnation)?;
        replica.medium = Some(medium);
        Ok(replica)
    }

    /// Whether the disk is full.
    pub fn disk_full(&self) -> bool {
        self.full.is_some()
    }

    /// Enters the disk-full mode: hands leadership over, stops raft, and keeps only the data needed
    /// to serve reads.
    pub(crate) fn enter_disk_full(&mut self, out: &mut Outputs) {
        self.hand_over_without_raft(out);
        let mut status = self.status();
        status.role = Role::Follower;
        status.leader = None;
        status.progress.clear();
        status.comparisons.clear();
        status.successor = None;
        status.disk_full = true;
        self.full = Some(Full { ticks: 0, status });
        self.raft = None;
        self.unformed = None;
        self.staging = None;
        self.staged = None;
        self.stop_writing();
        self.reads.clear();
    }

    /// A step while the disk is full. It rejects requests, and checks the disk from time to time.
    pub(crate) fn step_full(
        &mut self,
        inputs: impl IntoIterator<Item = Input>,
        out: &mut Outputs,
    ) -> Result<(), Fatal> {
        for input in inputs {
            match input {
                Input::Measured(id, stretch) => self.slow.set_stretch(id, stretch),
                Input::Propose { tag, .. }
                | Input::Read { tag }
                | Input::Configure { tag, .. }
                | Input::Transfer { tag, .. } => {
                    out.replies.push((tag, Reply::NotLeader { leader: None }));
                }
                Input::Tick => {
                    let Some(full) = &mut self.full else { continue };
                    full.ticks += 1;
                    if full.ticks.is_multiple_of(RETRY_TICKS) {
                        self.reopen_if_free(out)?;
                    }
                }
                Input::Applied(job) => {
                    self.finish_job(*job, out)?;
                    if let Some(full) = &mut self.full {
                        full.status.applied = self.applied;
                    }
                }
                Input::Peer(_)
                | Input::Unreachable(_)
                | Input::Persistence { .. }
                | Input::Clock { .. } => {}
            }
        }
        Ok(())
    }

    /// Tries to recover from a full disk. The member closed its state file and log files when the
    /// disk filled up. If there is enough space now, the member reopens them and restarts Raft.
    fn reopen_if_free(&mut self, out: &mut Outputs) -> Result<(), Fatal> {
        let Some(medium) = &mut self.medium else { return Ok(()) };
        // A backup that is still being read keeps the file open. The next check tries again.
        let Ok(files) = medium.open() else { return Ok(()) };
        if !files.have_room(FREE_BYTES_MIN) {
            return Ok(());
        }
        let applied = self.applied;
        let fatal = |e: OpenError| match e {
            // The last entry that this member wrote was its own removal.
            OpenError::Removed { .. } => Fatal::Removed { index: applied },
            e => Fatal::Damaged(format!(
                "the store cannot be opened again after the disk was full: {e}"
            )),
        };
        let (store, state) = match Store::open(files, self.config.new_id, self.incarnation) {
            Err(error) if error.is_disk_full() => return Ok(()),
            opened => opened.map_err(fatal)?,
        };
        self.incarnation = self.incarnation.wrapping_add(1);
        self.unformed = Some(store);
        self.state = state;
        self.full = None;
        self.start().map_err(fatal)?;
        out.applied = true;
        Ok(())
    }

    /// Compacts this member's state file if the file is large and mostly empty. Compacting blocks
    /// the member, so only followers do it, and they take turns.
    pub(crate) fn compact_in_turn(&mut self) -> Result<(), Fatal> {
        if !self.ticks.is_multiple_of(CHECK_TURN_TICKS) || !self.may_pause() {
            return Ok(());
        }
        let bytes = self.medium.as_ref().map_or(0, |m| m.bytes());
        // Measuring the free part walks through the file, so it happens once per turn.
        let turn = self.state.now().div_euclid(TURN_US);
        if bytes < self.config.compact_bytes_min || self.looked_in_turn == turn {
            return Ok(());
        }
        self.looked_in_turn = turn;
        let Some(raft) = &mut self.raft else { return Ok(()) };
        if compact_if_wasteful(raft.mut_store().database(), bytes)? {
            self.compactions += 1;
        }
        Ok(())
    }

    /// Whether this member may compact its state file now. Compacting blocks the member, so the
    /// member must be a follower: then no request is delayed. It must also have the current turn,
    /// so that only one member is blocked at a time. The turn passes to the next voting member
    /// every minute.
    fn may_pause(&self) -> bool {
        let status = self.status();
        let followed =
            status.role == Role::Follower && status.leader.is_some_and(|l| l != status.identity.id);
        if !followed || self.staging.is_some() || !status.voters_outgoing.is_empty() {
            return false;
        }
        let turn =
            self.state.now().div_euclid(TURN_US).rem_euclid(status.voters.len().max(1) as i64);
        status.voters.iter().position(|id| *id == status.identity.id) == Some(turn as usize)
    }

    /// Returns how many times this member has compacted its state file while running. A compaction
    /// at start-up is not counted.
    pub fn compactions(&self) -> u64 {
        self.compactions
    }
}

/// Compacts the file if most of it is free.
fn compact_if_wasteful(db: &mut redb::Database, bytes: u64) -> Result<bool, redb::Error> {
    let txn = db.begin_write()?;
    let stats = txn.stats()?;
    txn.abort()?;
    let used = stats.allocated_pages() * stats.page_size() as u64;
    if used > bytes / COMPACT_RATIO {
        return Ok(false);
    }
    match db.compact(redb::CompactionMode::Balanced) {
        Ok(done) => Ok(done),
        Err(redb::CompactionError::Storage(e)) => Err(e.into()),
        // A backup or a snapshot is being read. A later turn retries.
        Err(_) => Ok(false),
    }
}
