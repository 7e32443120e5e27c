//! Collects the timers of routes while a command examines them.

use probity_proto::v1::EpisodeRecord;

use crate::alerting::outage::{self, Status};
use crate::state::State;

/// How often a recovered service is examined while a reminder or an escalation is due.
const RECOVERED_RECHECK_US: i64 = 10 * 1_000_000;

/// The earliest of the timers that are not due yet.
pub(super) struct Timers {
    pub(super) now: i64,
    pub(super) next: Option<i64>,
}

impl Timers {
    /// Whether `delay_us` have passed since `since_us`. If not, that time becomes a timer.
    pub(super) fn has_passed(&mut self, since_us: i64, delay_us: u64) -> bool {
        let due = since_us.saturating_add_unsigned(delay_us);
        if due > self.now {
            self.next = Some(self.next.map_or(due, |next| next.min(due)));
        }
        due <= self.now
    }

    /// Whether an alert still calls for a person. A burn-rate alert fires long after the repair,
    /// and that must not wake anybody. The service may fail again, so a timer looks again.
    pub(super) fn needs_person(&mut self, state: &State, episode: &EpisodeRecord) -> bool {
        let is_fine = has_recovered(state, episode) || outage::is_blip(state, episode);
        if is_fine {
            self.look_again();
        }
        !is_fine
    }

    /// Sets a timer for a decision that depends on the newest runs.
    pub(super) fn look_again(&mut self) {
        let last_check = self.now - self.now.rem_euclid(RECOVERED_RECHECK_US);
        self.has_passed(last_check, RECOVERED_RECHECK_US as u64);
    }
}

/// Whether the runs behind an open alert are good again.
pub(super) fn has_recovered(state: &State, episode: &EpisodeRecord) -> bool {
    outage::newest(state, episode).is_some_and(|outage| match outage.status {
        Status::Recovered { .. } => true,
        // Missing runs after a recovery have their own alerts.
        Status::Unknown => outage.is_end_seen,
        Status::Failing | Status::Ended => false,
    })
}
