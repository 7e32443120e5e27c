//! Evaluates the guard `{probe, downFor}` from the latest runs, extra runs included.
//!
//! A request that hangs fails only at its timeout, which can be longer than `downFor`. So the guard
//! does not wait for bad runs: a target is down from the time at which its next good run was due.
//! That needs all of its probers, or all of one zone if a run has failed there, so a prober that
//! dies aborts nothing. As for `verdict: up`, a prober inside a fault does not count, nor does a
//! zone that has been failing since before the game day.
//!
//! Before the first fault, and for a push check, the verdict decides.

use std::collections::BTreeMap;

use probity_proto::reason::Class;
use probity_proto::times::exact;
use probity_proto::v1::*;
use probity_proto::zone;

use super::extra_runs;
use crate::checks::zones::excuses;
use crate::checks::zones::record::{self, zone_of};
use crate::checks::{self, assign, verdict};
use crate::gameday::{clocks, readings};
use crate::state::State;

/// Notes for the game day `key` that a run of this class has ended.
pub(in crate::gameday) fn add_run(
    state: &mut State,
    key: &str,
    probe: &str,
    a: &AssignmentRecord,
    class: Class,
    ended_us: i64,
) {
    let Some(day) = state.game_days.get(key).filter(|day| extra_runs::is_guarded(day, probe))
    else {
        return;
    };
    let step_us = extra_runs::step_us(state, day, probe, a);
    let ended_us = ended_us.min(state.now());
    let Some(evidence) = state.game_days.get_mut(key).and_then(|day| day.evidence.as_mut()) else {
        return;
    };
    let runs = evidence.guarded.entry(a.id).or_default();
    match class {
        Class::Good if ended_us > runs.good_at_us => {
            runs.good_at_us = ended_us;
            runs.step_us = step_us;
        }
        Class::Bad => runs.bad_at_us = runs.bad_at_us.max(ended_us),
        Class::Good | Class::Missed => {}
    }
}

/// The time since which some probers lack a good run. It is in the future while all is well.
#[derive(Clone, Copy)]
struct Lapse<'a> {
    since_us: i64,
    has_errors: bool,
    /// Until when bad runs show the outage. Extra runs can pause after a bad one.
    failed_until_us: i64,
    check: &'a CheckRecord,
    /// `None`: all zones.
    zone: Option<&'a str>,
}

impl<'a> Lapse<'a> {
    fn join(self, other: Lapse<'a>) -> Lapse<'a> {
        Lapse {
            since_us: self.since_us.max(other.since_us),
            has_errors: self.has_errors || other.has_errors,
            failed_until_us: self.failed_until_us.max(other.failed_until_us),
            ..self
        }
    }

    fn describe(&self, down_for_us: u64) -> String {
        let CheckRecord { probe, target_key, .. } = self.check;
        let target = if target_key.is_empty() { String::new() } else { format!(" ({target_key})") };
        let zone = self.zone.map(|name| format!(" in zone {}", zone::shown(name)));
        let extent = format!("for {}{}", exact(down_for_us), zone.unwrap_or_default());
        let until_us = self.since_us.saturating_add_unsigned(down_for_us);
        if self.has_errors && self.failed_until_us >= until_us {
            return format!("{probe}{target} was down {extent}");
        }
        // Requests may hang, but the reports may also be late, for example during an election.
        format!("no good run of {probe}{target} was reported {extent}")
    }
}

/// The earliest lapse of a probe's targets. `None` if the verdict decides.
fn earliest<'a>(state: &'a State, day: &GameDayRecord, probe: &str) -> Option<Lapse<'a>> {
    let plan = day.plan.as_ref()?;
    let began_us = clocks::ordered_at_us(state, &plan.steps)?;
    let faults = clocks::faults_of(state, &plan.steps);
    let faults = Vec::from_iter(faults.filter(|f| f.spec.iter().any(excuses::covers_host)));
    // Until when each prober was inside a fault.
    let mut inside_until_us = BTreeMap::new();
    for a in assign::of_probe(state, &plan.namespace, probe) {
        inside_until_us.entry(a.prober.as_str()).or_insert_with(|| {
            let own = faults.iter().filter(|fault| excuses::is_inside(state, fault, &a.prober));
            own.map(|f| if f.ended_at_us == 0 { i64::MAX } else { f.ended_at_us })
                .max()
                .unwrap_or(0)
        });
    }
    let all = checks::records_of_probe(state, &plan.namespace, probe);
    let lapses = all.flat_map(|check| of_check(state, day, check, began_us, &inside_until_us));
    lapses.min_by_key(|lapse| lapse.since_us)
}

/// The lapse of all probers, and then that of each zone with errors.
fn of_check<'a>(
    state: &'a State,
    day: &GameDayRecord,
    check: &'a CheckRecord,
    began_us: i64,
    inside_until_us: &BTreeMap<&str, i64>,
) -> Vec<Lapse<'a>> {
    let has_failed_before = |a: &AssignmentRecord| {
        let zone = record::find(check, zone_of(state, &a.prober));
        zone.is_some_and(|zone| (1..day.started_at_us).contains(&zone.failing_since_us))
    };
    let probers = verdict::counting(state, &check.check);
    let probers =
        Vec::from_iter(probers.filter(|a| a.prober != assign::JOB && !has_failed_before(a)));
    let inside_us = |a: &AssignmentRecord| inside_until_us.get(&*a.prober).copied().unwrap_or(0);
    let has_outsider = probers.iter().any(|a| inside_us(a) != i64::MAX);
    let mut zones: BTreeMap<&str, Lapse<'a>> = BTreeMap::new();
    for a in probers {
        let freed_us = if has_outsider { inside_us(a) } else { 0 };
        if freed_us == i64::MAX {
            continue;
        }
        let known = day.evidence.as_ref().and_then(|evidence| evidence.guarded.get(&a.id));
        let runs = known.copied().unwrap_or_default();
        let good_us = runs.good_at_us.max(began_us).max(a.from_us).max(freed_us);
        // Extra runs can pause and resume.
        let step_us = runs.step_us.max(extra_runs::step_us(state, day, &check.probe, a));
        let zone = zone_of(state, &a.prober);
        let own = Lapse {
            since_us: good_us.saturating_add_unsigned(step_us),
            has_errors: runs.bad_at_us > good_us,
            // The report of the next run may be on its way.
            failed_until_us: runs.bad_at_us.saturating_add_unsigned(3 * step_us),
            check,
            zone: Some(zone),
        };
        zones.entry(zone).and_modify(|others| *others = others.join(own)).or_insert(own);
    }
    let whole = zones.values().copied().reduce(Lapse::join).map(|all| Lapse { zone: None, ..all });
    // The zones of a total outage fail in turn, and the first must not be blamed alone.
    let is_total = zones.values().all(|lapse| lapse.has_errors);
    let failing = zones.into_values().filter(|lapse| lapse.has_errors);
    let failing = failing.map(|one| Lapse { zone: one.zone.filter(|_| !is_total), ..one });
    whole.into_iter().chain(failing).collect()
}

/// Returns whether a guard holds, and a text about it. `None` if the verdict decides.
pub(in crate::gameday) fn read(
    state: &State,
    day: &GameDayRecord,
    guard: &Condition,
) -> Option<(bool, String)> {
    let lapse = earliest(state, day, &guard.probe)?;
    if state.now() < lapse.since_us.saturating_add_unsigned(guard.down_for_us) {
        return Some((
            false,
            format!("probe {} is {}", guard.probe, readings::word(Reading::Good)),
        ));
    }
    Some((true, lapse.describe(guard.down_for_us)))
}

/// When a guard will hold, unless a good run is reported until then.
pub(in crate::gameday) fn deadline_us(state: &State, day: &GameDayRecord) -> Option<i64> {
    let guards = day.plan.as_ref()?.abort_if.iter().filter(|guard| guard.down_for_us > 0);
    let due_us = |guard: &Condition| {
        Some(
            earliest(state, day, &guard.probe)?.since_us.saturating_add_unsigned(guard.down_for_us),
        )
    };
    guards.filter_map(due_us).filter(|at_us| *at_us > state.now()).min()
}
