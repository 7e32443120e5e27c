//! Keeps the history files on disk in sync with the list of segments in the state.
//!
//! A member writes each segment that the apply step produces. A snapshot contains only the list,
//! because the files can add up to a gigabyte. A member that starts from a snapshot takes part in
//! the group at once, and fetches the files from other members, newest first. It replaces a lost or
//! damaged file in the same way. Each file is verified against its hash in the list. An error with
//! these files never stops a member.

use std::collections::{BTreeSet, VecDeque};

use probity_core::{State, history};
use probity_proto::v1::*;

use crate::stretch::Stretch;

/// The interval at which the segment files are compared with the list of segments in the state.
const COMPARE_TICKS: u64 = 600;
/// How long a member waits for a segment before it asks the next member.
const PULL_TICKS: u64 = 100;
/// Maximum number of segments that are kept in memory for a retry after a failed write.
const UNWRITTEN_MAX: usize = 32;

/// Storage for the history's segment files, keyed by the hash of their content.
pub trait SegmentFiles: Send {
    /// Stores a segment so that it survives a crash. Returns false if that failed.
    fn write(&mut self, hash: u64, data: &[u8]) -> bool;
    /// Returns a segment if it exists and is whole.
    fn read(&self, hash: u64) -> Option<Vec<u8>>;
    /// Removes a segment.
    fn remove(&mut self, hash: u64);
    /// Returns the hashes of all stored segments.
    fn list(&self) -> BTreeSet<u64>;
}

/// The segment files of one member, and the pending writes, fetches and removals.
pub(crate) struct Segments {
    files: Box<dyn SegmentFiles>,
    unwritten: VecDeque<SegmentData>,
    /// Segments to fetch. The last one is the newest, and is fetched first.
    missing: Vec<u64>,
    /// Files to remove, one with each tick.
    obsolete: BTreeSet<u64>,
    /// A counter that selects the member to ask for a segment. It advances when that member does
    /// not deliver.
    turn: usize,
    /// How many members have failed to send the segment that this member is trying to fetch.
    failures: usize,
    /// How many more ticks this member waits for the segment that it has requested.
    waiting_ticks: u64,
    ticks_to_compare: u64,
}

impl Segments {
    pub(crate) fn new(files: Box<dyn SegmentFiles>) -> Segments {
        Segments {
            files,
            unwritten: VecDeque::new(),
            missing: Vec::new(),
            obsolete: BTreeSet::new(),
            turn: 0,
            failures: 0,
            waiting_ticks: 0,
            ticks_to_compare: 0,
        }
    }

    pub(crate) fn store(&mut self, segment: SegmentData) {
        // After a restart, replaying the log recreates segments that the stored state did not list.
        self.obsolete.remove(&segment.hash);
        if !self.files.write(segment.hash, &segment.data) && self.unwritten.len() < UNWRITTEN_MAX {
            self.unwritten.push_back(segment);
        }
    }

    /// Makes the next tick compare the segment files with the list of segments in the state. This
    /// is needed after a snapshot has replaced the state.
    pub(crate) fn compare_soon(&mut self) {
        self.ticks_to_compare = 0;
    }

    /// Does one tick's work on the segment files: compares them with the list in the state, removes
    /// an obsolete file, and fetches a missing one. If a fetch is due, returns the id of the member
    /// to ask and the request to send.
    pub(crate) fn tick(
        &mut self,
        state: &State,
        own_id: u64,
        stretch: Stretch,
    ) -> Option<(u64, SegmentPull)> {
        if self.ticks_to_compare == 0 {
            self.compare(state);
        }
        self.ticks_to_compare -= 1;
        if let Some(hash) = self.obsolete.pop_first() {
            self.files.remove(hash);
        }
        if self.waiting_ticks > 0 {
            self.waiting_ticks -= 1;
            if self.waiting_ticks == 0 {
                self.turn_to_next_member();
            }
            return None;
        }
        let hash = *self.missing.last()?;
        let others: Vec<u64> =
            state.members.iter().map(|member| member.id).filter(|id| *id != own_id).collect();
        if self.failures >= others.len() {
            self.end_fetch();
            return None;
        }
        self.waiting_ticks = stretch.count(PULL_TICKS);
        Some((others[self.turn % others.len()], SegmentPull { hash }))
    }

    fn compare(&mut self, state: &State) {
        self.ticks_to_compare = COMPARE_TICKS;
        std::mem::take(&mut self.unwritten).into_iter().for_each(|segment| self.store(segment));
        let stored = self.files.list();
        let listed = state.history_segments.iter().map(|segment| segment.hash).collect();
        self.obsolete = stored.difference(&listed).copied().collect();
        // Refill `missing` only when it is empty. Otherwise, new segments that no member has would
        // be tried again and again, and block the older ones.
        if self.missing.is_empty() {
            let mut missing: Vec<&HistorySegmentRecord> =
                state.history_segments.iter().filter(|s| !stored.contains(&s.hash)).collect();
            missing.sort_by_key(|segment| segment.until_us);
            self.missing = missing.into_iter().map(|segment| segment.hash).collect();
        }
    }

    pub(crate) fn answer(&self, pull: SegmentPull) -> SegmentData {
        SegmentData { hash: pull.hash, data: self.files.read(pull.hash).unwrap_or_default() }
    }

    /// Handles a segment that another member has sent. It is ignored unless it answers the current
    /// request.
    pub(crate) fn on_data(&mut self, segment: SegmentData) {
        if self.missing.last() != Some(&segment.hash) {
            return;
        }
        self.waiting_ticks = 0;
        if history::hash_segment(&segment.data) == segment.hash {
            self.files.write(segment.hash, &segment.data);
            self.end_fetch();
        } else {
            self.turn_to_next_member();
        }
    }

    fn turn_to_next_member(&mut self) {
        self.turn = self.turn.wrapping_add(1);
        self.failures += 1;
    }

    fn end_fetch(&mut self) {
        self.missing.pop();
        self.failures = 0;
    }
}
