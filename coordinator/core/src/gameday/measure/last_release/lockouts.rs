//! Finds the probers whose runs all get an error status, as in an exhausted rate-limit window.
//!
//! An outage looks the same, and a pause of the extra runs would hide its end. So `rate_limits`
//! tests a lockout only once it exceeds what the scenario allows.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_proto::check::CheckName;
use probity_proto::times::SECOND_US;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::checks::zones::excuses;
use crate::gameday::clocks::{self, Clock};
use crate::gameday::measure::down_time;
use crate::state::State;

/// A lockout lasts at least this long, and has at least this many runs.
const LENGTH_MIN_US: i64 = 10 * SECOND_US;
const RUNS_MIN: i64 = 3;
/// The lockout of a prober that no longer reports is ignored after this time.
const STALE_US: i64 = 60 * SECOND_US;
/// Allows for clock errors, and for probers whose reports arrive later.
const MARGIN_US: i64 = 2 * SECOND_US;

/// The failures of one target since a prober's latest good run.
pub(in crate::gameday) struct Lockout {
    /// From the start of the first bad run to the start of the latest.
    time: Range<i64>,
    /// Whether the prober has had an earlier lockout in this step.
    pub(in crate::gameday) is_recurrence: bool,
}

impl Lockout {
    /// `streaks` are those of one prober and one target.
    fn of(streaks: &[&RunStreak], ordered_us: i64) -> Option<Lockout> {
        let worked_us = streaks.iter().filter(|s| !s.is_bad).map(|s| s.until_us).max()?;
        let bad = streaks.iter().filter(|s| s.is_bad && s.until_us > ordered_us);
        let current = bad.clone().filter(|s| s.until_us > worked_us);
        let from_us = current.clone().map(|s| s.from_us).min()?.max(ordered_us);
        let latest = current.max_by_key(|s| s.until_us)?;
        let step_us = latest.step_us as i64;
        let shortest_us = LENGTH_MIN_US.max(RUNS_MIN * step_us);
        if !latest.is_rejected || latest.until_us - from_us < shortest_us {
            return None;
        }
        let mut earlier = bad.filter(|s| s.until_us <= worked_us);
        let is_recurrence = earlier.any(|s| s.until_us - s.from_us >= shortest_us);
        Some(Lockout { time: from_us..latest.until_us - step_us, is_recurrence })
    }

    pub(in crate::gameday) fn outlasts(&self, undone_us: i64) -> bool {
        self.time.end >= undone_us + LENGTH_MIN_US
    }
}

/// The current lockouts of a probe, on the probers outside the faults of this step.
pub(in crate::gameday) fn find(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    probe: &str,
    clock: &Clock<'_>,
) -> Vec<Lockout> {
    let mut by_prober: BTreeMap<(&str, &str), Vec<&RunStreak>> = BTreeMap::new();
    for streak in day.evidence.iter().flat_map(|evidence| &evidence.streaks) {
        if !streak.is_wait && CheckName::parse(&streak.check).is_some_and(|n| n.probe == probe) {
            by_prober.entry((&streak.check, &streak.prober)).or_default().push(streak);
        }
    }
    let faults = clocks::faults_of(state, &plan.steps[clock.entries.clone()]);
    let mut found = Vec::new();
    for ((_, prober), streaks) in by_prober {
        if let Some(lockout) = Lockout::of(&streaks, clock.ordered_us)
            && lockout.time.end > state.now() - STALE_US
            && !faults.clone().any(|fault| excuses::is_inside(state, fault, prober))
        {
            found.push(lockout);
        }
    }
    found
}

/// Whether these lockouts already keep an expectation of the current step from passing.
pub(in crate::gameday) fn exceed_limits(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    probe: &str,
    lockouts: &[Lockout],
) -> bool {
    let Some(last_us) = lockouts.iter().map(|one| one.time.end).max() else { return false };
    let exceeds = |from_us: i64, limit_us: u64| {
        limit_us > 0 && last_us - MARGIN_US > from_us.saturating_add_unsigned(limit_us)
    };
    plan.expect.iter().any(|expectation| {
        let Some(Expect::Verdict(e)) = &expectation.expect else { return false };
        let Some(clock) = clocks::of_step(state, plan, &expectation.step).pop() else {
            return false;
        };
        if e.probe != probe || e.explores || clock.until_us != i64::MAX {
            return false;
        }
        if e.outage_max_us > 0 {
            let time = down_time::of_step(state, day, probe, &clock);
            return time.is_some_and(|time| time.least_us > e.outage_max_us);
        }
        let steps = &plan.steps[clock.entries.clone()];
        let is_up = e.verdict() == Verdict::Up;
        if is_up && e.within_us == 0 && e.recovers_within_us == 0 {
            let hold_us = clocks::faults_of(state, steps).map(|f| f.hold_us).max().unwrap_or(0);
            let allowed_us = hold_us / 1_000_000 * u64::from(e.errors_max_ppm.unwrap_or(0));
            return lockouts.iter().any(|one| one.time.end.abs_diff(one.time.start) > allowed_us);
        }
        let undone_us = clocks::relief_us(state, steps);
        is_up && exceeds(clock.injected.at_us, e.within_us)
            || undone_us.is_some_and(|at_us| exceeds(at_us, e.recovers_within_us))
    })
}
