//! Replaces the state of a member that differs from the majority (`compare.rs`).
//!
//! The member downloads a saved state from a member of the majority, in the chunks of a snapshot.
//! It brings that state up to date from its own log, and swaps it in. The log and the vote stay as
//! they are, so the member keeps confirming entries during the repair.
//!
//! raft's own request for a snapshot is not used. A follower rejects all entries until that
//! snapshot arrives, and only the leader can send it. So two requests would stop a group of three,
//! and a leader could not be repaired.

use probity_core::{State, state_differences};
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use prost::Message as _;
use raft::eraftpb::EntryType;

use super::Replica;
use crate::Fatal;
use crate::interface::{Comparison, HandoverReason, Outputs, Repaired, Role};
use crate::repair_progress::{Repair, Step};
use crate::snapshot::{SnapshotDownload, Staged};
use crate::validate_message::check_manifest;

/// A member waits this long for the leader to record its difference. A repair before that would
/// hide the difference, and no person would be paged.
const RECORD_TICKS: u64 = 200;
/// The interval at which a member repeats its request for the state.
const ASK_TICKS: u64 = 5;
/// A repair that makes no progress for this long starts again, with the next source.
const STALLED_TICKS: u64 = 200;

impl Replica {
    /// Starts, advances or abandons the repair of this member's state. Runs once per tick.
    pub(crate) fn tick_repair(&mut self, out: &mut Outputs) -> Result<(), Fatal> {
        let (own, now) = (self.identity().id, self.ticks);
        let differs = matches!(self.comparer.results.get(&own), Some(Comparison::Differs { .. }));
        // A snapshot from the leader replaces the state anyway.
        let Some(repair) = self.repair.take().filter(|_| self.staging.is_none()) else {
            self.repair = differs.then_some(Repair { step: Step::Waiting, progress_at: now });
            return Ok(());
        };
        let (waited, mut progress_at) = (now - repair.progress_at, repair.progress_at);
        let step = match repair.step {
            Step::Waiting if !differs => return Ok(()),
            Step::Waiting => match self.choose_source(waited, out) {
                Some(from) => {
                    progress_at = now;
                    Step::Asking { from, index_min: self.applied }
                }
                None => Step::Waiting,
            },
            _ if waited > self.stretch().count(STALLED_TICKS) => return Ok(()),
            Step::Asking { from, index_min } => {
                if waited % ASK_TICKS == 1 {
                    self.send_to(from, Peer::StateRequest(StateRequest { index_min }), out);
                }
                Step::Asking { from, index_min }
            }
            Step::Downloading(mut download) => {
                download.tick();
                self.pull_state(&mut download, out);
                Step::Downloading(download)
            }
            Step::Downloaded { from, index, state } if self.can_swap(index) => {
                return self.swap_state(from, index, *state, out);
            }
            downloaded @ Step::Downloaded { .. } => downloaded,
        };
        self.repair = Some(Repair { step, progress_at });
        Ok(())
    }

    /// Returns the member from which to take the state, once the repair may begin. A leader hands
    /// over first, because probers and receivers act on its state.
    fn choose_source(&mut self, waited: u64, out: &mut Outputs) -> Option<u64> {
        let own = self.identity().id;
        let is_known = state_differences::is_unaligned(&self.state, own)
            || state_differences::of_member(&self.state, own).is_some();
        if !is_known && waited < RECORD_TICKS {
            return None;
        }
        if self.role() == Role::Leader {
            self.hand_over(HandoverReason::StateDiffers, out);
            return None;
        }
        let sources = self.comparer.results.keys().copied().filter(|id| self.has_right_state(*id));
        let sources: Vec<u64> = sources.collect();
        self.repair_attempts += 1;
        sources.get(self.repair_attempts.checked_rem(sources.len())?).copied()
    }

    fn pull_state(&self, download: &mut SnapshotDownload, out: &mut Outputs) {
        for pull in download.pulls() {
            self.send_to(download.message.from, Peer::Pull(pull), out);
        }
    }

    /// Offers this member's saved state. If that is too old, saves a newer one for the next
    /// request.
    pub(crate) fn on_state_request(&self, from: u64, request: StateRequest, out: &mut Outputs) {
        let Some(store) = self.raft.as_ref().map(|raft| raft.store()) else { return };
        if !store.is_member(from) {
            return;
        }
        match store.source.as_ref().filter(|source| source.manifest.index >= request.index_min) {
            Some(source) => self.send_to(from, Peer::StateOffer(source.manifest.clone()), out),
            None => store.snapshot_wanted.set(true),
        }
    }

    pub(crate) fn on_state_offer(&mut self, offer: PeerMessage, manifest: SnapshotManifest) {
        let Some(repair) = &mut self.repair else { return };
        if let Step::Asking { from, index_min } = repair.step
            && from == offer.from
            && manifest.index >= index_min
            && check_manifest(&manifest).is_ok()
        {
            let step = Step::Downloading(Box::new(SnapshotDownload::new(offer, manifest)));
            *repair = Repair { step, progress_at: self.ticks };
        }
    }

    pub(crate) fn on_state_chunk(&mut self, from: u64, chunk: SnapshotChunk, out: &mut Outputs) {
        let is_from =
            |r: &mut Repair| matches!(&r.step, Step::Downloading(d) if d.message.from == from);
        let Some(Repair { step: Step::Downloading(mut download), progress_at }) =
            self.repair.take_if(is_from)
        else {
            return;
        };
        let progress_at = if chunk.gone { progress_at } else { self.ticks };
        let step = match download.take(chunk) {
            Staged::Broken => return,
            Staged::Whole(state, _) => {
                Step::Downloaded { from, index: download.manifest.index, state }
            }
            Staged::Waiting => {
                self.pull_state(&mut download, out);
                Step::Downloading(download)
            }
        };
        self.repair = Some(Repair { step, progress_at });
    }

    fn can_swap(&self, index: u64) -> bool {
        index <= self.applied && !self.is_applying() && self.role() != Role::Leader
    }

    /// Replaces this member's state with `state`, which includes the log up to `index`. If that is
    /// not possible, the next tick begins another repair.
    fn swap_state(
        &mut self,
        from: u64,
        index: u64,
        mut state: State,
        out: &mut Outputs,
    ) -> Result<(), Fatal> {
        if self.replay(&mut state, index).is_none() {
            return Ok(());
        }
        // The save that is under way cannot be abandoned, because its pieces are on the disk.
        self.finish_round()?;
        self.state = state;
        self.store_segments();
        self.outdate_snapshots();
        self.on_state_replaced();
        self.write_whole_soon();
        out.applied = true;
        out.repaired = Some(Repaired { from, index: self.applied });
        Ok(())
    }

    /// Applies this member's log after `index` to `state`. Returns `None` if the log no longer has
    /// all of these entries, or if they change the members: raft decides with the state then.
    fn replay(&self, state: &mut State, index: u64) -> Option<()> {
        let log = &self.raft.as_ref()?.store().log;
        for entry in log.range(index + 1, self.applied + 1)? {
            if entry.entry_type != EntryType::EntryNormal {
                return None;
            }
            if !entry.data.is_empty() {
                probity_core::apply(state, entry.index, &Command::decode(entry.data).ok()?);
            }
        }
        Some(())
    }

    /// Changes the state outside the log, as a bug or faulty memory would. Tests use this to see
    /// the difference found and repaired.
    #[cfg(feature = "sim-bugs")]
    pub fn damage_state(&mut self, damage: impl FnOnce(&mut State)) {
        damage(&mut self.state);
    }
}
