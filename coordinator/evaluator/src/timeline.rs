//! The recent past of a check: the runs of each zone, and the periods in which it failed.
//!
//! Periods come from the probers' failures and not from their series, because an outage can be
//! longer than a series. Only the current state decides whether a period is still open.

use crate::series::Run;
use crate::zone::probers_needed;

/// A time in which a prober, a zone or a check failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// The time of the bad run that began it.
    pub start_us: i64,
    /// The time of the good run that ended it. `None` while it lasts.
    pub end_us: Option<i64>,
}

impl Period {
    fn contains(&self, at_us: i64) -> bool {
        self.start_us <= at_us && self.end_us.is_none_or(|end_us| at_us < end_us)
    }
}

/// What one prober has observed.
#[derive(Debug, Clone)]
pub struct ProberTimeline {
    /// When the prober got the check. `None` if it does not report, and so outvotes no other.
    pub since_us: Option<i64>,
    /// Its latest runs, oldest first.
    pub runs: Vec<Run>,
    /// Its failures that lasted for `downAfter` runs.
    pub failures: Vec<Period>,
}

/// What the probers of one zone have observed together.
#[derive(Debug, Clone)]
pub struct ZoneTimeline {
    /// The runs, oldest first, each with the position of its prober.
    pub runs: Vec<(usize, Run)>,
    /// When the zone failed, oldest first.
    pub failing_periods: Vec<Period>,
}

impl ZoneTimeline {
    /// Combines the probers of a zone. `failing_since_us` is set if the zone fails now.
    pub fn of(probers: &[ProberTimeline], failing_since_us: Option<i64>) -> ZoneTimeline {
        let mut runs = Vec::new();
        for (position, prober) in probers.iter().enumerate() {
            runs.extend(prober.runs.iter().map(|run| (position, *run)));
        }
        runs.sort_by_key(|(_, run)| run.at_us);
        let failures = probers.iter().flat_map(|prober| &prober.failures);
        let edges = failures.flat_map(|failure| [Some(failure.start_us), failure.end_us]);
        let mut edges: Vec<i64> = edges.flatten().collect();
        edges.sort_unstable();
        let failing = edges.windows(2).filter(|pair| zone_fails(probers, pair[0]));
        let ended = failing.filter(|pair| pair[0] < pair[1]).map(|pair| (pair[0], pair[1]));
        ZoneTimeline { runs, failing_periods: failing_periods(ended, failing_since_us) }
    }
}

fn zone_fails(probers: &[ProberTimeline], at_us: i64) -> bool {
    let fails = |prober: &&ProberTimeline| prober.failures.iter().any(|f| f.contains(at_us));
    let present = probers
        .iter()
        .filter(|prober| prober.since_us.is_some_and(|us| us <= at_us) || fails(prober));
    probers.iter().filter(fails).count() >= probers_needed(present.count())
}

/// Joins the starts and ends of past failures, and the current one, into separate periods.
pub fn failing_periods(
    ended: impl IntoIterator<Item = (i64, i64)>,
    failing_since_us: Option<i64>,
) -> Vec<Period> {
    let ended =
        ended.into_iter().map(|(start_us, end_us)| Period { start_us, end_us: Some(end_us) });
    let current = failing_since_us.map(|start_us| Period { start_us, end_us: None });
    let mut parts: Vec<Period> = ended.chain(current).collect();
    parts.sort_by_key(|part| part.start_us);
    let mut joined: Vec<Period> = Vec::new();
    for part in parts {
        match joined.last_mut() {
            Some(last) if last.end_us.is_none_or(|end_us| part.start_us <= end_us) => {
                last.end_us = last.end_us.zip(part.end_us).map(|(a, b)| a.max(b));
            }
            Some(_) | None => joined.push(part),
        }
    }
    joined
}
