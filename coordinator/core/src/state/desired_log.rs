//! The recent changes of the desired sets ([`crate::desired`]).
//!
//! The log is not part of the replicated state: it is derived, bounded and never stored. If it does
//! not reach back far enough, the prober gets the whole set.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of assignment changes that are remembered per prober. A prober that missed more
/// gets the whole set, which is then about as large as the list of changes.
pub const CHANGES_KEPT: usize = 1_024;

/// The recent changes to each prober's desired set.
#[derive(Debug, Clone, Default)]
pub(crate) struct Log {
    /// Changes up to this revision are forgotten.
    pub(super) floor: u64,
    /// The revision at which all desired sets last changed together. This happens when a new leader
    /// starts, when a halt begins or ends, and when a game day's faults change.
    pub(super) everybody: u64,
    probers: BTreeMap<String, Changes>,
    /// The newest change of any deleted prober.
    pub(super) forgotten: u64,
    /// One (revision, prober name) pair per prober. The revision says when that prober's
    /// assignments last changed.
    pub(super) newest: BTreeSet<(u64, String)>,
}

#[derive(Debug, Clone, Default)]
struct Changes {
    floor: u64,
    newest: u64,
    /// The recent changes to one prober's assignments, oldest first. Each entry holds the revision
    /// of the change and the id of the assignment.
    assignments: VecDeque<(u64, u64)>,
}

impl Log {
    /// Creates an empty history of changes, for a state that was just loaded. `floor` is the
    /// revision of the desired sets in that state. Earlier changes are unknown.
    pub(crate) fn from_revision(floor: u64) -> Log {
        Log { floor, everybody: floor, ..Log::default() }
    }

    pub(super) fn note(&mut self, revision: u64, prober: &str, assignment: u64) {
        let changes = self.probers.entry(prober.to_owned()).or_default();
        self.newest.remove(&(changes.newest, prober.to_owned()));
        self.newest.insert((revision, prober.to_owned()));
        changes.newest = revision;
        changes.assignments.push_back((revision, assignment));
        if changes.assignments.len() > CHANGES_KEPT
            && let Some((dropped, _)) = changes.assignments.pop_front()
        {
            changes.floor = dropped;
        }
    }

    /// Drops the changes of a deleted prober.
    pub(crate) fn forget(&mut self, prober: &str) {
        if let Some((name, changes)) = self.probers.remove_entry(prober) {
            self.newest.remove(&(changes.newest, name));
            self.forgotten = self.forgotten.max(changes.newest);
        }
    }

    /// Notes a new prober. It may be a deleted one that returns, and then needs the whole set.
    pub(super) fn admit(&mut self, prober: &str) {
        let changes = self.probers.entry(prober.to_owned()).or_default();
        changes.floor = changes.floor.max(self.forgotten);
    }

    /// Returns the ids of the prober's assignments that have changed since version `revision` of
    /// its desired set. Returns `None` if some of those changes are already forgotten.
    pub(super) fn since(&self, prober: &str, revision: u64) -> Option<BTreeSet<u64>> {
        let changes = self.probers.get(prober);
        if revision < self.floor.max(changes.map_or(0, |c| c.floor)) {
            return None;
        }
        let newer = changes
            .into_iter()
            .flat_map(|c| c.assignments.iter().rev().take_while(|(r, _)| *r > revision));
        Some(newer.map(|(_, id)| *id).collect())
    }
}
