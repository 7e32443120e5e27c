//! Deadlines of assignments, ordered by time. Each assignment has at most one entry, so the cost of
//! a step depends on how many assignments are due, not on how many exist.

use std::collections::BTreeSet;

/// A set of (time, assignment id), earliest first.
#[derive(Debug, Default)]
pub(crate) struct Agenda(BTreeSet<(i64, u64)>);

/// An assignment's deadline in an agenda, or `None` if the assignment has no entry there.
pub(crate) type Deadline = Option<i64>;

impl Agenda {
    /// Moves the deadline of an assignment to `at`, or removes it if `at` is `None`. `place` holds
    /// the assignment's current deadline, and is set to `at`.
    pub(crate) fn set(&mut self, id: u64, place: &mut Deadline, at: Deadline) {
        if *place == at {
            return;
        }
        if let Some(previous) = *place {
            self.0.remove(&(previous, id));
        }
        if let Some(next) = at {
            self.0.insert((next, id));
        }
        *place = at;
    }

    /// The earliest time in the set.
    pub(crate) fn first(&self) -> Option<i64> {
        self.0.first().map(|(at, _)| *at)
    }

    /// The assignments that are due, earliest first.
    pub(crate) fn due(&self, now_us: i64) -> impl Iterator<Item = u64> + '_ {
        self.0.range(..=(now_us, u64::MAX)).map(|(_, id)| *id)
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}
