//! Selects the evaluator's failures that are outages for the uptime.

use std::ops::Range;

use probity_evaluator::periods::{Extent, RunHistory, overlap, union};

/// The times in which at least one zone failed as a whole.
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
    /// Whether the parts in which some runs worked are stored too.
    pub(super) marks_partial: bool,
}

impl Outages {
    pub(super) fn of(run_history: &RunHistory) -> Outages {
        let whole = || run_history.failures().iter().filter(|f| f.extent == Extent::Zone);
        let times_us = union(whole().map(|failure| failure.time_us.clone()));
        let with_gaps = run_history.outages_of_zones(1);
        let unseen = with_gaps.iter().filter(|time| !run_history.period(time).is_end_seen);
        let unseen_ends_us = unseen.map(|time| time.end).collect();
        let with_gaps = with_gaps.into_iter().map(|time| (time, 1));
        Outages {
            unseen_ends_us,
            gaps_us: overlap(with_gaps.chain(times_us.iter().map(|time| (time.clone(), -1))), 1),
            is_ongoing: times_us.last().is_some_and(|last| {
                whole().any(|f| f.time_us.end > last.start && run_history.is_ongoing(f))
            }),
            marks_partial: true,
            times_us,
        }
    }

    /// The outage that contains a time.
    pub(super) fn find(&self, at_us: i64) -> Option<&Range<i64>> {
        let position = self.times_us.partition_point(|time| time.end <= at_us);
        self.times_us.get(position).filter(|time| time.start <= at_us)
    }
}
