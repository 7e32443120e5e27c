//! Reads the stored streaks of a check as the evaluator's `RunHistory`.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_evaluator::periods::{RunHistory, union};
use probity_proto::check::CheckName;
use probity_proto::v1::{CheckRecord, Verdict};

use super::streaks::{self, Latest, Outcome, Streak};
use crate::checks::assign::JOB;
use crate::checks::verdict::{self, Unit};
use crate::checks::zones::record;
use crate::state::State;

/// A burn alert reads the runs of at most this many targets. The limit keeps reads short.
const CHECKS_MAX: usize = 100;

/// Which runs a reader counts as failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failing {
    Bad,
    /// Those that took longer than this limit. Bad runs count for nothing.
    Slow(u64),
    BadOrSlow(u64),
}

impl Failing {
    fn includes(self, outcome: Outcome) -> bool {
        match (outcome, self) {
            (Outcome::Bad | Outcome::Excused | Outcome::Planned(_), _) => true,
            (Outcome::Good, _) | (Outcome::Slow(_), Failing::Bad) => false,
            (
                Outcome::Slow(exceeded_us),
                Failing::Slow(limit_us) | Failing::BadOrSlow(limit_us),
            ) => exceeded_us >= limit_us,
        }
    }
}

/// What happened to a check in some time.
pub(crate) struct Recorded {
    pub(crate) run_history: RunHistory,
    /// For each streak of the history: whether its runs are bad only because they were slow.
    pub(crate) are_slow: Vec<bool>,
    /// The names of the history's zones.
    pub(crate) zones: Vec<String>,
    /// Whether the runs are the reports of a job.
    pub(crate) is_job: bool,
    /// The times of the failures that are maintenance.
    pub(crate) planned_us: Vec<Range<i64>>,
    /// Streaks that ended before this time are missing, or have no counts.
    pub(crate) complete_from_us: i64,
}

pub(super) fn all_streaks<'a>(
    state: &'a State,
    check: &str,
) -> impl Iterator<Item = Streak<'a>> + use<'a> {
    let past = state.past_runs.get(check).map_or(&[][..], |record| &record.streaks);
    let latest = state.open_history.get(check).map(|record| Latest::read(&record.timeline));
    streaks::read(past).chain(latest.unwrap_or_default().streaks)
}

/// Reads the streaks that reach into a time, without the runs after it.
pub(crate) fn read(
    state: &State,
    check: &str,
    time_us: &Range<i64>,
    failing: Failing,
    interval_us: u64,
) -> Recorded {
    let mut all = Vec::from_iter(all_streaks(state, check));
    all.retain(|streak| streak.until_us > time_us.start && streak.from_us < time_us.end);
    if matches!(failing, Failing::Slow(_)) {
        all.retain(|streak| {
            !matches!(streak.outcome, Outcome::Bad | Outcome::Excused | Outcome::Planned(_))
        });
    }
    let uncounted = all.iter().filter(|streak| streak.runs == 0).map(|streak| streak.until_us);
    let lost = state.past_runs.get(check).into_iter().flat_map(|record| &record.lost);
    let lost_until_us = lost.filter(|time| time.from_us < time_us.end).map(|time| time.until_us);
    let (converted, zones) =
        streaks::for_builder(&all, |outcome| failing.includes(outcome), Streak::is_outage);
    let kept = converted.iter().zip(&all).filter_map(|(own, stored)| {
        Some((own.before(time_us.end)?, own.is_bad && matches!(stored.outcome, Outcome::Slow(_))))
    });
    let (kept, are_slow): (Vec<_>, Vec<_>) = kept.unzip();
    Recorded {
        run_history: RunHistory::of(kept, interval_us),
        are_slow,
        zones: zones.into_iter().map(|zone| String::from_utf8_lossy(zone).into_owned()).collect(),
        is_job: all.iter().any(|streak| streak.prober == JOB.as_bytes()),
        planned_us: union(all.iter().filter_map(Streak::planned_us)),
        complete_from_us: uncounted.chain(lost_until_us).fold(0, i64::max),
    }
}

/// The checks whose streaks a burn alert reads: those of its probe, including removed targets.
/// `None` if they are too many.
pub(crate) fn checks_of_budget<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> Option<Vec<&'a str>> {
    let probe = &CheckName { namespace, probe, target: "" }.to_string();
    let targets = format!("{probe}/");
    let latest =
        state.open_history.get(probe).into_iter().chain(state.open_history.prefix(&targets));
    let past = state.past_runs.get(probe).into_iter().chain(state.past_runs.prefix(&targets));
    let deleted = past.map(|record| record.check.as_str()).filter(|c| !state.open_history.holds(c));
    let all = latest.map(|record| record.check.as_str()).chain(deleted);
    let checks = Vec::from_iter(all.take(CHECKS_MAX + 1));
    (checks.len() <= CHECKS_MAX).then_some(checks)
}

/// How many zones must fail for the verdict "down".
pub(crate) fn zones_needed(state: &State, check: &str) -> usize {
    let explanation = verdict::explain(state, check);
    match explanation.unit {
        Unit::Zones => explanation.needed,
        Unit::Probers => {
            let all = state.checks.get(check).map_or(&[][..], record::all);
            let zones = all.iter().filter(|zone| zone.is_placed).count().max(1);
            let probers_per_zone = explanation.counted.div_ceil(zones).max(1);
            explanation.needed.div_ceil(probers_per_zone)
        }
    }
}

/// The recent times in which probers had failed for `downAfter` runs. A time ends at `i64::MAX`
/// until the votes have confirmed the recovery.
#[derive(Debug, Clone)]
pub struct DownTimes {
    /// Those of enough zones for the verdict "down".
    pub check: Vec<Range<i64>>,
    /// Those of each zone, by its name.
    pub zones: BTreeMap<String, Vec<Range<i64>>>,
}

/// Reads when a check and its zones were down.
pub fn down_times(state: &State, check: &CheckRecord) -> DownTimes {
    let runs_min = u64::from(verdict::rule(state, &check.check).down_after);
    let all = Vec::from_iter(all_streaks(state, &check.check));
    let (converted, names) = streaks::for_builder(
        &all,
        |outcome| Failing::Bad.includes(outcome),
        |streak| streak.runs_or_slots(check.interval_us) >= runs_min,
    );
    let run_history = RunHistory::of(converted, check.interval_us);
    let until_now = |time: &Range<i64>| time.start..time.end.min(state.now()).max(time.start + 1);
    let mut zones: BTreeMap<String, Vec<Range<i64>>> = BTreeMap::new();
    for failure in run_history.failures().iter().filter(|failure| failure.is_of_zone()) {
        let name = String::from_utf8_lossy(names[failure.zone]).into_owned();
        zones.entry(name).or_default().push(until_now(&failure.time_us));
    }
    for zone in record::all(check).iter().filter(|zone| zone.failing_since_us != 0) {
        zones.entry(zone.name.clone()).or_default().push(zone.failing_since_us..i64::MAX);
    }
    let mut times = Vec::new();
    if !run_history.failures().is_empty() {
        let outages = run_history.outages_of_zones(zones_needed(state, &check.check));
        times.extend(outages.iter().map(until_now));
    }
    times.extend(down_since_us(check).map(|since_us| since_us..i64::MAX));
    let zones = zones.into_iter().map(|(name, times)| (name, union(times))).collect();
    DownTimes { check: union(times), zones }
}

/// Whether the run at `at_us` is older than all streaks. Releases up to 0.4.0 stored none.
pub(crate) fn predates_streaks(state: &State, check: &str, at_us: i64) -> bool {
    let interval_us = state.checks.get(check).map_or(0, |check| check.interval_us);
    let next_slot_us = at_us.saturating_add_unsigned(interval_us.max(1));
    all_streaks(state, check).all(|streak| streak.from_us >= next_slot_us)
}

/// The latest stored bad run of a check, also if its prober has restarted or left since.
pub fn last_bad_us(state: &State, check: &str) -> Option<i64> {
    let bad = all_streaks(state, check).filter(|streak| Failing::Bad.includes(streak.outcome));
    bad.map(|streak| streak.last_us).max()
}

/// The latest time in which enough zones failed without a good run, until the last bad run.
pub(crate) fn latest_outage_us(state: &State, check: &CheckRecord) -> Option<Range<i64>> {
    let last_us = last_bad_us(state, &check.check)?;
    let recorded = read(state, &check.check, &(0..i64::MAX), Failing::Bad, check.interval_us);
    Some(recorded.run_history.start_of_outage(last_us, zones_needed(state, &check.check))..last_us)
}

/// The time of a zone's latest stored run, if that run was good.
pub fn last_run_if_good_us(state: &State, check: &str, zone: &str) -> Option<i64> {
    let own = all_streaks(state, check).filter(|streak| streak.zone == zone.as_bytes());
    let latest = own.max_by_key(|streak| streak.last_us)?;
    (!Failing::Bad.includes(latest.outcome)).then_some(latest.last_us)
}

/// Whether good runs have followed the latest failure of a check, wherever it has failed.
pub fn works_again(state: &State, check: &CheckRecord) -> bool {
    let recorded = read(state, &check.check, &(0..i64::MAX), Failing::Bad, check.interval_us);
    recorded.run_history.periods().last().is_some_and(|period| period.good_us.is_some())
}

/// A time at which a check that is down had begun to fail, according to its votes.
pub(crate) fn down_since_us(check: &CheckRecord) -> Option<i64> {
    let since_us =
        if check.failing_since_us == 0 { check.verdict_since_us } else { check.failing_since_us };
    (check.verdict() == Verdict::Down).then_some(since_us)
}
