//! Collects the timers of routes while a command examines them.

use probity_proto::v1::EpisodeRecord;

use crate::alerting::last_release::timers as last_release;
use crate::alerting::outages::ending;
use crate::state::{Rule, State};

/// The earliest of the timers that are not due yet.
pub(crate) struct Timers {
    pub(crate) now: i64,
    pub(crate) next: Option<i64>,
}

impl Timers {
    /// Whether `delay_us` have passed since `since_us`. If not, that time becomes a timer.
    pub(crate) fn has_passed(&mut self, since_us: i64, delay_us: u64) -> bool {
        let due = since_us.saturating_add_unsigned(delay_us);
        if due > self.now {
            self.next = Some(self.next.map_or(due, |next| next.min(due)));
        }
        due <= self.now
    }

    /// Whether an alert still calls for a person. A burn alert fires long after the repair, and
    /// that must not wake anybody.
    pub(crate) fn needs_person(&mut self, state: &State, episode: &EpisodeRecord) -> bool {
        if state.follows(Rule::StoredOutages) {
            return !ending::is_recovering(state, episode);
        }
        let is_fine =
            last_release::has_recovered(state, episode) || last_release::is_blip(state, episode);
        if is_fine {
            self.has_passed(last_release::next_look_us(self.now), 0);
        }
        !is_fine
    }
}
