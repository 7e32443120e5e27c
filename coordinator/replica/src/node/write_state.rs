//! Saves the replicated state to disk. The saved state can also serve as a snapshot for followers.
//!
//! Each save stores the state as it was after one particular log entry. The data is written
//! gradually, normally one piece per tick. The code calls a whole save a "round".

use probity_proto::v1::*;
use raft::RawNode;

use super::{Replica, Round};
use crate::entry_load::EntryLoad;
use crate::interface::{Config, Outputs};
use crate::save_schedule::{SaveSchedule, awaits_comparison, routine_periods};
use crate::segments::Segments;
use crate::snapshot::SnapshotSource;
use crate::store::{RoundEnd, Store};
use crate::{Fatal, state_chunks};

/// The log is far too long once it exceeds `log_entries_max` or `log_bytes_max` by this factor.
///
/// Old log entries can be deleted only after the state is saved, so the member then saves faster.
/// It writes a part of the state on every call of `Replica::step`, instead of once per tick.
const LONG: u64 = 2;
/// The log is held in memory, so a save shortens it to a quarter of the state's size, unless it is
/// smaller than this. A follower that lags further gets a snapshot.
const LOG_BYTES_MIN: u64 = 2 << 20;

impl Replica {
    /// Whether the log is far over one of its limits. If so, the member must save its state faster
    /// than usual, because old log entries can be deleted only after a save.
    pub(super) fn log_is_long(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| {
            raft.store()
                .log
                .is_longer(LONG * self.config.log_entries_max, LONG * self.config.log_bytes_max)
        })
    }

    /// A member that is restarted again and again may never finish a save. So if it starts with a
    /// log that is far too long, it stays out of its group until it has shortened that log.
    pub(super) fn require_save_of_long_log(&mut self) {
        self.must_save_to = None;
        if self.log_is_long() {
            let committed = self.raft.as_ref().map(|raft| raft.store().hard_state().commit);
            self.must_save_to = committed.filter(|index| *index > self.applied);
        }
    }

    /// Continues that save, without waiting for ticks.
    pub(super) fn pursue_required_save(&mut self, out: &mut Outputs) -> Result<(), Fatal> {
        let Some(index) = self.must_save_to else { return Ok(()) };
        self.write_due |= self.applied >= index && self.round.is_none();
        self.maybe_flush()?;
        if self.raft.as_ref().is_none_or(|raft| raft.store().flushed >= index) {
            self.must_save_to = None;
        }
        out.more |= self.round.is_some() && !self.is_applying();
        Ok(())
    }

    /// Starts saving the state to disk, if a save is due. Then writes the next part of the save in
    /// progress.
    ///
    /// The member normally calls this only once per tick, so a large save takes many ticks. The
    /// next save has to wait, which reduces disk writes: a record that changes several times during
    /// the wait is written only once.
    pub(super) fn maybe_flush(&mut self) -> Result<(), Fatal> {
        if self.is_applying() {
            return Ok(());
        }
        let Some(raft) = &self.raft else { return Ok(()) };
        let store = raft.store();
        // A round in progress can serve raft's request for a snapshot only if its `snapshot` flag
        // is still set. A change of members clears the flag, because that snapshot would not list a
        // new member.
        self.snapshot_due |= store.snapshot_wanted.replace(false)
            && !self.round.as_ref().is_some_and(|r| r.snapshot);
        let behind = self.applied - store.flushed;
        // Under load, such saves would follow each other, and never begin at a common entry.
        let waits_for_schedule = awaits_comparison(&self.state) && !self.log_is_long();
        let due = behind >= self.config.flush_entries && !waits_for_schedule
            || self.whole_due
            || behind > 0 && (self.write_due || self.ticks_since_flush >= self.patience_ticks());
        if self.round.is_none() && (due || self.snapshot_due) {
            self.begin_round();
        }
        if self.round.is_some() {
            return self.write_piece();
        }
        match raft_store(&mut self.raft) {
            Some(store) if store.has_useless_pieces() => Ok(store.write_piece(Vec::new(), None)?),
            _ => Ok(()),
        }
    }

    /// Whether the next tick writes a piece of the state.
    pub(crate) fn is_saving(&self) -> bool {
        self.round.is_some() || self.raft.as_ref().is_some_and(|r| r.store().has_useless_pieces())
    }

    /// Begins a save if the schedule has one at the entry that was just applied. All members do so
    /// at the same entries, and so get hashes that they can compare.
    pub(super) fn save_if_scheduled(&mut self, load: EntryLoad) {
        let version_before = self.saves.version;
        if !self.saves.add(&self.config, &self.state, load) {
            return;
        }
        // The hash of an unchanged record comes from its bytes on disk. Another release may have
        // encoded the same record differently, so each record is encoded again after an upgrade.
        self.whole_due |= version_before != self.saves.version;
        if self.round.is_none() {
            self.begin_round();
        } else {
            self.missed_save = true;
        }
    }

    /// After how many ticks this member saves on its own. Such a save could keep the member from
    /// one that all members begin, so it waits for twice their interval.
    fn patience_ticks(&self) -> u64 {
        let has_news = self.saves.has_news || self.missed_save;
        let routine = routine_periods(&self.config, &self.state).unsigned_abs();
        let periods = if has_news { 2 } else { 2 * routine };
        self.config.flush_ticks * periods
    }

    /// Forgets what this member knew about its previous state.
    pub(crate) fn on_state_replaced(&mut self) {
        self.saves = SaveSchedule::new(&self.config, &self.state);
        self.comparer.forget_own();
        self.repair = None;
        self.segments.iter_mut().for_each(Segments::compare_soon);
    }

    /// Does the same as `on_state_replaced`, for a state that is on this member's disk.
    pub(super) fn on_state_loaded(&mut self) {
        self.on_state_replaced();
        if self.is_comparable()
            && let Some(store) = raft_store(&mut self.raft)
        {
            self.comparer.add_own(store.flushed, store.state_hash());
        }
    }

    /// Makes the next save a full copy, and begins it with the next tick.
    pub(crate) fn write_whole_soon(&mut self) {
        self.whole_due = true;
    }

    /// Whether this member's state must equal the others'. During an upgrade, it may differ from
    /// that of an older member in texts and added fields, which must not page.
    fn is_comparable(&self) -> bool {
        self.state.meta().version >= self.config.command_version
    }

    fn begin_round(&mut self) {
        let compared = self.is_comparable();
        // The stored changes can be larger than the state, and need a round trip for every few.
        self.whole_due |= self.snapshot_due && self.stretch().is_wide();
        let Some(store) = raft_store(&mut self.raft) else { return };
        let round = Round {
            index: self.applied,
            term: store.log.term_of(self.applied).unwrap_or(0),
            conf_state: store.conf_state.clone(),
            whole: std::mem::take(&mut self.whole_due)
                || store.pieces.outgrown(self.config.changes_bytes_min),
            compared,
            snapshot: std::mem::take(&mut self.snapshot_due),
        };
        self.state.freeze(round.whole);
        (self.write_due, self.missed_save) = (false, false);
        self.round = Some(round);
    }

    /// Writes the next piece of the state. The last piece also shortens the log if it is too long.
    fn write_piece(&mut self) -> Result<(), Fatal> {
        let Some(store) = raft_store(&mut self.raft) else { return Ok(()) };
        let Config { log_entries_max, log_bytes_max, piece_bytes, .. } = self.config;
        // A follower that pulls a snapshot needs the log after it, or it has to begin again.
        let (log_bytes_max, shorten_above) = match store.source {
            Some(_) => (log_bytes_max, log_bytes_max),
            None => {
                let bytes_max = log_bytes_max.min(store.pieces.whole_bytes.max(LOG_BYTES_MIN));
                (bytes_max, (bytes_max / 4).max(LOG_BYTES_MIN).min(bytes_max))
            }
        };
        let (changes, last) = self.state.drain(piece_bytes);
        let piece = state_chunks::encode(changes);
        let Some(round) = self.round.take_if(|_| last) else {
            return Ok(store.write_piece(piece, None)?);
        };
        let end = RoundEnd {
            index: round.index,
            term: round.term,
            conf_state: round.conf_state,
            state_hash: self.state.hash(),
            whole: round.whole,
            keep_from: if store.log.is_longer(log_entries_max, shorten_above) {
                store.log.keep_from(self.applied, log_entries_max, log_bytes_max)
            } else {
                0
            },
        };
        store.write_piece(piece, Some(&end))?;
        self.ticks_since_flush = 0;
        if round.compared {
            self.comparer.add_own(end.index, end.state_hash);
        }
        if store.source.as_ref().is_some_and(|s| s.manifest.index < end.keep_from.saturating_sub(1))
        {
            store.source = None;
        }
        if round.snapshot {
            self.snapshots_made += 1;
            let manifest = SnapshotManifest {
                index: end.index,
                term: end.term,
                conf_state: Some(end.conf_state),
                state_hash: end.state_hash,
                chunk_crc32c: store.crcs(),
                id: self.incarnation.wrapping_mul(1_000_003).wrapping_add(self.snapshots_made),
            };
            store.source =
                Some(SnapshotSource::new(store.read()?, store.pieces.live.start, manifest));
        }
        Ok(())
    }

    /// Asks the member to save its state to disk without waiting for the next periodic save. The
    /// save is still gradual: each tick writes one part of the state.
    pub fn write_soon(&mut self) {
        self.write_due = true;
    }

    /// Brings the state on the disk up to date immediately. Does nothing while another thread
    /// applies a slow command. Skipping the write is safe, because a restart replays the log from
    /// the last state on the disk.
    pub fn flush(&mut self) -> Result<(), Fatal> {
        if self.is_applying() {
            return Ok(());
        }
        self.finish_round()?;
        self.begin_round();
        self.finish_round()
    }

    /// Abandons any unfinished write of the state. Called when the disk is full, and when this
    /// member leaves its Raft group to form a new one.
    pub(crate) fn stop_writing(&mut self) {
        self.round = None;
    }

    pub(crate) fn finish_round(&mut self) -> Result<(), Fatal> {
        while self.round.is_some() && self.raft.is_some() {
            self.write_piece()?;
        }
        Ok(())
    }

    /// Discards the snapshots from before a change of members. A new member cannot use a snapshot
    /// that does not list it as a member.
    pub(crate) fn outdate_snapshots(&mut self) {
        if let Some(round) = &mut self.round {
            round.snapshot = false;
        }
        if let Some(store) = raft_store(&mut self.raft) {
            store.source = None;
        }
    }
}

fn raft_store(raft: &mut Option<RawNode<Store>>) -> Option<&mut Store> {
    raft.as_mut().map(|raft| raft.mut_store())
}
