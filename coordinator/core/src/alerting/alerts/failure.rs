//! The failure behind an episode, which begins and ends at other times than its alert.
//!
//! A failure begins before its alert fires. A `downFor` alert resolves before the service has
//! proved stable, and a burn alert long after. Incidents, acknowledgements and the messages to
//! people follow the failure.

use probity_proto::severity;
use probity_proto::v1::*;

/// Failures that begin within this time after an alert has fired are news together with it.
pub(crate) const TOGETHER_US: i64 = 60 * 1_000_000;

/// What an episode says about its failure.
pub trait HasFailure {
    /// When the failure began that fired the alert.
    fn onset(&self) -> i64;

    /// When the failure was over. `None` until then.
    fn over_since(&self) -> Option<i64>;

    /// Whether the alert needs a person at once.
    fn is_urgent(&self) -> bool;

    /// Whether the alert is open, and its failure is not over.
    fn is_ongoing(&self) -> bool;

    /// Whether the alert has resolved, but its outage is not over yet.
    fn awaits_outage_end(&self) -> bool;

    /// Whether the alert is open only because its windows hold a past outage.
    fn is_budget_recovering(&self) -> bool;

    /// Whether the failure is over.
    fn is_over(&self) -> bool {
        self.over_since().is_some()
    }
}

impl HasFailure for EpisodeRecord {
    fn onset(&self) -> i64 {
        match self.onset_us.max(self.began_at_us) {
            0 => self.fired_at_us,
            // The clock of a prober can be ahead.
            at_us => at_us.min(self.fired_at_us),
        }
    }

    fn over_since(&self) -> Option<i64> {
        if self.calming {
            return None;
        }
        [self.over_at_us, self.resolved_at_us].into_iter().find(|at_us| *at_us != 0)
    }

    fn is_urgent(&self) -> bool {
        severity::is_urgent(self.severity_text())
    }

    fn is_ongoing(&self) -> bool {
        self.resolved_at_us == 0 && self.over_at_us == 0
    }

    fn awaits_outage_end(&self) -> bool {
        self.calming
    }

    fn is_budget_recovering(&self) -> bool {
        self.resolved_at_us == 0 && self.over_at_us != 0
    }
}

/// The acknowledgement of an episode, unless it came when the failure was over.
pub(crate) fn acknowledged_in_time(episode: &EpisodeRecord) -> Option<&Acknowledgement> {
    let is_in_time = |a: &&Acknowledgement| episode.over_since().is_none_or(|at| a.at_us <= at);
    episode.acknowledgement.as_ref().filter(is_in_time)
}

/// Whether a maintenance or a silence has kept an episode from all receivers so far.
pub(crate) fn is_unseen(episode: &EpisodeRecord) -> bool {
    episode.routed_at_us == 0 && episode.held_by_maintenance
}

/// Whether a burn alert has fired because its outage spread to further targets.
pub(crate) fn has_spread(episode: &EpisodeRecord) -> bool {
    episode
        .outage
        .is_some_and(|runs| episode.onset_us > episode.began_at_us + 2 * runs.interval_us as i64)
}
