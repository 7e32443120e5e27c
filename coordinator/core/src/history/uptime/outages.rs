//! Selects the evaluator's failures that are outages for the uptime.

use std::ops::Range;

use probity_evaluator::periods::{Errors, Extent, RunHistory, difference, intersection, union};

/// The times in which at least one zone failed as a whole, or had recurring errors.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// Those with results, oldest first.
    pub(super) times_us: Vec<Range<i64>>,
    /// The times without results between them.
    pub(super) gaps_us: Vec<Range<i64>>,
    /// The ends that no good run has followed in time.
    pub(super) unseen_ends_us: Vec<i64>,
    /// Whether a further bad run would continue the last one.
    pub(super) is_ongoing: bool,
    /// The recurring errors among them, in the parts that have results up to the latest run.
    pub(super) errors: Vec<Errors>,
}

impl Outages {
    /// `watched_us` has the times with results.
    pub(super) fn of(
        run_history: &RunHistory,
        errors: &[Errors],
        watched_us: &[Range<i64>],
    ) -> Outages {
        let whole = || run_history.failures().iter().filter(|f| f.extent == Extent::Zone);
        let errors_us = Vec::from_iter(errors.iter().map(|errors| errors.time_us.clone()));
        let failed_us = whole().map(|failure| failure.time_us.clone());
        let times_us = union(failed_us.chain(intersection(&errors_us, watched_us)));
        let with_gaps = union(run_history.outages_of_zones(1).into_iter().chain(errors_us));
        let unseen = with_gaps.iter().filter(|time| !run_history.period(time).is_end_seen);
        let latest_us = run_history.latest_run_us().unwrap_or(0);
        let mut parts = Vec::new();
        for one in errors {
            let known_us = one.time_us.start..one.time_us.end.min(latest_us);
            for time_us in intersection(&[known_us], watched_us) {
                parts.push(Errors { time_us, ..one.clone() });
            }
        }
        Outages {
            unseen_ends_us: unseen.map(|time| time.end).collect(),
            gaps_us: difference(&with_gaps, &times_us),
            is_ongoing: times_us.last().is_some_and(|last| {
                whole().any(|f| f.time_us.end > last.start && run_history.is_ongoing(f))
                    || errors.iter().any(|one| one.time_us.end > last.start && one.is_ongoing)
            }),
            errors: parts,
            times_us,
        }
    }

    /// The outage that contains a time.
    pub(super) fn find(&self, at_us: i64) -> Option<&Range<i64>> {
        let position = self.times_us.partition_point(|time| time.end <= at_us);
        self.times_us.get(position).filter(|time| time.start <= at_us)
    }
}
