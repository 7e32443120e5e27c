//! Reads the latest runs of a check in each of its zones, for the read API and charts.

use std::collections::BTreeSet;

pub use probity_evaluator::Outcome;
pub use probity_evaluator::series::{Origin, Run};
use probity_proto::v1::{AssignmentRecord, CheckRecord};

use super::zones::record;
use super::{assign, series};
use crate::pair_key;
use crate::state::State;

/// The latest runs of a check in one zone.
#[derive(Debug, Clone)]
pub struct ZoneRuns<'a> {
    /// The name of the zone. It is empty for a job, and for probers without a zone.
    pub zone: &'a str,
    /// The latest runs of its current probers, oldest first, each with the name of its prober.
    pub runs: Vec<(&'a str, Run)>,
}

/// The zones that run a check, or did so until they stopped reporting, sorted by name.
pub fn of_zones<'a>(state: &'a State, check: &'a CheckRecord) -> Vec<ZoneRuns<'a>> {
    let open = || assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    let placed = record::all(check).iter().filter(|zone| zone.is_placed);
    let mut names: BTreeSet<&str> = placed.map(|zone| zone.name.as_str()).collect();
    names.extend(open().map(|a| record::zone_of(state, &a.prober)));
    let mut zones = Vec::new();
    for zone in names {
        let mut runs = Vec::new();
        for a in open().filter(|a| record::zone_of(state, &a.prober) == zone) {
            runs.extend(of_prober(state, a).into_iter().map(|run| (a.prober.as_str(), run)));
        }
        runs.sort_by_key(|(_, run)| run.at_us);
        zones.push(ZoneRuns { zone, runs });
    }
    zones
}

fn of_prober(state: &State, a: &AssignmentRecord) -> Vec<Run> {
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
    runs
}
