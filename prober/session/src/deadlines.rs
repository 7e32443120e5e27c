//! A sorted list of deadlines, such as the times when assignments must start their next runs. Each
//! assignment has at most one entry. Because the list is sorted by time, the prober finds the due
//! assignments without looking at all the others.

use std::collections::BTreeSet;

/// A set of (time, assignment id), earliest first.
#[derive(Debug, Default)]
pub(crate) struct Agenda(BTreeSet<(i64, u64)>);

/// The time when an assignment next needs attention, for example to start a run. `None` means that
/// nothing is scheduled.
pub(crate) type Deadline = Option<i64>;

impl Agenda {
    /// Changes the deadline of assignment `id`, both in this list and in the assignment itself.
    ///
    /// - `place` is the assignment's deadline field. It must still hold the old deadline, because
    ///   the list finds entries by time.
    /// - `at` is the new deadline. `None` removes the assignment from the list.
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
