//! Reads the latest runs and failing periods of a check and its zones, for the read API and charts.

use std::collections::BTreeSet;

pub use probity_evaluator::Outcome;
pub use probity_evaluator::series::{Origin, Run};
pub use probity_evaluator::timeline::Period;
use probity_evaluator::timeline::{ProberTimeline, ZoneTimeline, failing_periods};
use probity_proto::v1::{AssignmentRecord, BadRuns, CheckRecord, Verdict};

use super::zones::record;
use super::{assign, failures, series, verdict};
use crate::pair_key;
use crate::state::State;

/// The recent past of a check in one zone.
#[derive(Debug, Clone)]
pub struct ZoneRuns<'a> {
    /// The name of the zone. It is empty for a job, and for probers without a zone.
    pub zone: &'a str,
    /// The latest runs of its current probers, oldest first, each with the name of its prober.
    pub runs: Vec<(&'a str, Run)>,
    /// When the zone failed, oldest first.
    pub failing_periods: Vec<Period>,
}

/// When a check was down, oldest first.
pub fn of_check(state: &State, check: &CheckRecord) -> Vec<Period> {
    let past = failures::find(state, &check.check, &(0..i64::MAX));
    let ended = past.iter().map(|failure| (failure.since_us, failure.runs.first_good_us));
    let since_us = known(check.failing_since_us).unwrap_or(check.verdict_since_us);
    failing_periods(ended, (check.verdict() == Verdict::Down).then_some(since_us))
}

/// The zones that run a check, or did so until they stopped reporting, sorted by name.
pub fn of_zones<'a>(state: &'a State, check: &'a CheckRecord) -> Vec<ZoneRuns<'a>> {
    let open = || assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    let placed = record::all(check).iter().filter(|zone| zone.is_placed);
    let mut names: BTreeSet<&str> = placed.map(|zone| zone.name.as_str()).collect();
    names.extend(open().map(|a| record::zone_of(state, &a.prober)));
    let streaks = failures::streaks_of(state, &check.check, &verdict::rule(state, &check.check));
    let mut zones = Vec::new();
    for zone in names {
        let own = Vec::from_iter(open().filter(|a| record::zone_of(state, &a.prober) == zone));
        let probers = Vec::from_iter(own.iter().map(|a| of_prober(state, a, &streaks)));
        let since_us = record::find(check, zone).and_then(|zone| known(zone.failing_since_us));
        let timeline = ZoneTimeline::of(&probers, since_us);
        let mut runs = Vec::new();
        for (position, run) in timeline.runs {
            let a: &'a AssignmentRecord = own[position];
            runs.push((a.prober.as_str(), run));
        }
        zones.push(ZoneRuns { zone, runs, failing_periods: timeline.failing_periods });
    }
    zones
}

fn of_prober(state: &State, a: &AssignmentRecord, streaks: &[(&str, BadRuns)]) -> ProberTimeline {
    let voter = state.voters.get(&pair_key(&a.check, &a.prober));
    let mut runs = voter.map(|voter| series::read(a, voter)).unwrap_or_default();
    // A failed self-check also applies to runs that were reported before it (rule R10).
    if let Some(prober) = state.probers.get(&a.prober).filter(|p| p.sick_since_us != 0) {
        let until_us = if prober.sick { i64::MAX } else { prober.sick_until_us };
        let sick_us = prober.sick_since_us..until_us;
        for run in runs.iter_mut().filter(|run| sick_us.contains(&run.at_us)) {
            run.outcome = Outcome::Missed;
            run.duration_us = None;
        }
    }
    let own = streaks.iter().filter(|(prober, _)| *prober == a.prober);
    let failures =
        own.map(|(_, s)| Period { start_us: s.first_us, end_us: known(s.first_good_us) });
    let is_deciding = verdict::deciding(state, &a.check).any(|other| other.id == a.id);
    let since_us = runs.first().map_or(a.from_us, |run| run.at_us.min(a.from_us));
    ProberTimeline { since_us: is_deciding.then_some(since_us), runs, failures: failures.collect() }
}

/// Records store an unknown time as 0.
fn known(at_us: i64) -> Option<i64> {
    (at_us != 0).then_some(at_us)
}
