//! The result and the report of a game day: whether its faults tested what was planned, what they
//! cost, and what [`super::judge`] says about the expectations.

use std::collections::BTreeSet;

use probity_proto::shortfall;
use probity_proto::units::SECOND_US;
use probity_proto::v1::*;

use super::failure_words::describe_failures;
use super::{judge, version_1};
use crate::alerting::conditions::watched;
use crate::checks::account;
use crate::gameday::faults::ended_early;
use crate::gameday::faults::helpers;
use crate::gameday::measure::sightings::SIGHTINGS_MAX;
use crate::gameday::measure::{down_time, partial_errors, rate_limits};
use crate::gameday::{clocks, faults};
use crate::slo;
use crate::state::State;

/// When faults end early, the game day's report describes at most this many of them. It sums up the
/// rest, as in "2 more faults ended early".
const EARLY_NAMED_MAX: usize = 3;
/// The reason of a game day whose report has no line.
const NOTHING_MEASURED: &str = "nothing was measured: name a probe in steadyState or expect";

/// Returns the current account of a probe: its numbers of planned, good, bad and missed runs.
/// `planned` includes slots whose outcomes are not known yet. `measure::late` adds these
/// outcomes when they arrive.
fn account_of(state: &State, namespace: &str, probe: &str) -> Account {
    let view = account::of_probe(state, namespace, probe, state.now());
    Account {
        planned: view.planned,
        good: view.good,
        bad: view.bad,
        missed: view.missed,
        extra: view.extra,
        ..Account::default()
    }
}

pub(crate) fn accounts_at_start(state: &State, plan: &GameDayPlan) -> Vec<ProbeAccount> {
    let account = |probe: String| ProbeAccount {
        start: Some(account_of(state, &plan.namespace, &probe)),
        probe,
        ..ProbeAccount::default()
    };
    watched::probes(state, plan).into_iter().map(account).collect()
}

pub(crate) fn budgets_at_start(state: &State, plan: &GameDayPlan) -> Vec<BudgetSpent> {
    watched::slos(plan)
        .into_iter()
        .filter(|name| slo::find(state, &plan.namespace, name).is_some())
        .map(|name| BudgetSpent {
            start_ppm: slo::budget_burnt_ppm(state, &plan.namespace, &name).unwrap_or(0),
            bad_start: slo::window_counts(state, &plan.namespace, &name).map_or(0, |w| w.bad),
            slo: name,
            ..BudgetSpent::default()
        })
        .collect()
}

/// Describes a fault that ended early. The text begins like "proxy.reset on p1 was in force for
/// 1m44s of 5m (35%)", and ends with the reason.
fn describe_early_end(fault: &FaultRecord) -> String {
    let kind = faults::kind_of(fault);
    // Whole seconds are easier to read. Short times keep one decimal.
    let time = |us: u64| {
        let step = if us < 10 * SECOND_US { SECOND_US / 10 } else { SECOND_US };
        probity_proto::units::format_duration(us / step * step)
    };
    // Rounded, but at most 99 %: "100 %" would contradict the message.
    let (held, planned) = (u128::from(fault.in_force_us), u128::from(fault.hold_us.max(1)));
    let percent = ((held * 100 + planned / 2) / planned).min(99);
    format!(
        "{kind} on {} was active for {} of {} ({percent}%): {}",
        fault.prober,
        time(fault.in_force_us),
        time(fault.hold_us),
        fault.detail
    )
}

/// Returns how long `faults` were active, as a share of their planned duration, in parts per
/// million. Only faults that have ended count. Returns `None` if none has ended yet.
pub fn tested_ppm<'f>(faults: impl Iterator<Item = &'f FaultRecord>) -> Option<u32> {
    let (mut planned, mut tested) = (0u128, 0u128);
    for fault in faults.filter(|f| f.ended_at_us != 0) {
        planned += u128::from(fault.hold_us);
        tested += u128::from(fault.in_force_us.min(fault.hold_us));
    }
    (tested * 1_000_000).checked_div(planned).and_then(|ppm| u32::try_from(ppm).ok())
}

/// Decides the result of a game day, by comparing what happened with what its plan expected.
/// Returns the result and the reason for it. The reason is empty if the game day passed.
///
/// The result is inconclusive if the undo of a fault was not verified. It is also inconclusive if a
/// fault ended early, had no effect or missed a host, because the game day then tested too little.
/// Otherwise one missed expectation fails it, and one without evidence makes it inconclusive.
pub(crate) fn result(
    state: &State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
) -> (GameDayResult, String) {
    compare_accounts(state, day, plan);
    day.measured = measure(state, day, plan);
    let doubts = doubts(state, day);
    if !doubts.is_empty() {
        return (GameDayResult::Inconclusive, doubts.join("; "));
    }
    let failed = describe_failures(state, &day.measured, is_missed);
    if !failed.is_empty() {
        return (GameDayResult::Failed, failed.join("; "));
    }
    if let Some(bypass) = faults::services::bypasses(plan).pop_first() {
        return (GameDayResult::Inconclusive, bypass);
    }
    if let Some(crash) = helpers::load_crash(state, plan) {
        return (GameDayResult::Inconclusive, crash);
    }
    if let Some(doubt) = super::own_traffic::doubt(state, day) {
        return (GameDayResult::Inconclusive, doubt);
    }
    let unknown: BTreeSet<&str> =
        day.measured.iter().filter(|m| m.unknown).map(|m| m.note.as_str()).collect();
    if !unknown.is_empty() {
        return (GameDayResult::Inconclusive, Vec::from_iter(unknown).join("; "));
    }
    if day.measured.is_empty() && day.evidence.is_some() {
        return (GameDayResult::Inconclusive, NOTHING_MEASURED.to_owned());
    }
    if let Some(doubt) = rate_limits::doubt_about_pass(day) {
        return (GameDayResult::Inconclusive, doubt);
    }
    (GameDayResult::Passed, String::new())
}

/// The reasons why a game day has tested less than planned.
fn doubts(state: &State, day: &GameDayRecord) -> Vec<String> {
    let mut faults: Vec<&FaultRecord> =
        faults::of_game_day(state, &crate::gameday::record::key(day)).collect();
    let mut doubts = Vec::from_iter(day.plan.as_ref().and_then(|p| helpers::load_doubt(state, p)));
    if faults.iter().any(|f| f.state() == FaultState::Unknown) {
        doubts.push("an undo was not verified: check the host".to_owned());
    }
    faults.retain(|fault| !helpers::is_helper(fault));
    let early: Vec<&&FaultRecord> = faults.iter().filter(|f| ended_early(f)).collect();
    doubts.extend(early.iter().take(EARLY_NAMED_MAX).map(|f| describe_early_end(f)));
    if early.len() > EARLY_NAMED_MAX {
        doubts.push(format!("{} more faults ended early", early.len() - EARLY_NAMED_MAX));
    }
    let steps = || day.plan.iter().flat_map(|plan| &plan.steps);
    let is_idle = |f: &FaultRecord| steps().any(|step| faults::is_idle(state, step, f));
    let mut unseen = faults.iter().filter(|f| f.seen_at_us == 0 && !ended_early(f) && !is_idle(f));
    if let Some(first) = unseen.next() {
        let (kind, prober, detail) = (faults::kind_of(first), &first.prober, &first.detail);
        doubts.push(format!("{kind} on {prober} had no effect, so it tested nothing: {detail}"));
        if let more @ 1.. = unseen.count() {
            doubts.push(format!("{more} more faults had no effect"));
        }
    }
    let all = steps().chain(day.plan.iter().flat_map(|plan| &plan.load));
    doubts.extend(BTreeSet::from_iter(all.flat_map(|step| shortfall::describe(step, "reached"))));
    if day.evidence.as_ref().is_some_and(|evidence| evidence.sightings_dropped > 0) {
        doubts.push(format!("probes and alerts changed more than {SIGHTINGS_MAX} times"));
    }
    doubts
}

/// Completes the report, also if the game day was aborted.
pub(crate) fn close(state: &State, day: &mut GameDayRecord) {
    let Some(plan) = day.plan.clone() else { return };
    compare_accounts(state, day, &plan);
    let has_checked = plan.steps.iter().any(|step| helpers::of_step(state, step).next().is_some());
    if day.measured.is_empty() && (day.injected_at_us != 0 || has_checked) {
        day.measured = measure(state, day, &plan);
    }
    super::moves::close(state, day, &plan);
    down_time::close(state, day, &plan);
    // An earlier step has missed an expectation, whatever kept a later step from beginning.
    let was_blocked = day.waiting_since_us != 0 && day.result() == GameDayResult::Inconclusive;
    let is_beyond_doubt = was_blocked && doubts(state, day).is_empty();
    let failed =
        describe_failures(state, &day.measured, |m| m.proved || is_beyond_doubt && is_missed(m));
    if day.result() == GameDayResult::Inconclusive && !failed.is_empty() {
        for line in day.measured.iter_mut().filter(|m| is_missed(m) && !m.proved) {
            line.unknown = !is_beyond_doubt;
        }
        day.result = GameDayResult::Failed as i32;
        day.result_reason = format!("{}; {}", failed.join("; "), day.result_reason);
    }
}

fn compare_accounts(state: &State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    for entry in &mut day.accounts {
        entry.end = Some(account_of(state, &plan.namespace, &entry.probe));
    }
    for entry in &mut day.budgets {
        entry.end_ppm = slo::budget_burnt_ppm(state, &plan.namespace, &entry.slo).unwrap_or(0);
        entry.bad_end = slo::window_counts(state, &plan.namespace, &entry.slo).map_or(0, |w| w.bad);
    }
}

fn measure(state: &State, day: &GameDayRecord, plan: &GameDayPlan) -> Vec<Measured> {
    let mut lines = match day.evidence {
        Some(_) => judge::measure(state, day, plan),
        None => version_1::measure(state, day, plan),
    };
    for line in lines.iter_mut().filter(|line| line.kind() == MeasuredKind::Outage) {
        let clock = clocks::of_step(state, plan, &line.step).pop();
        let Some(clock) = clock else { continue };
        line.partial_errors = partial_errors::of_step(day, &line.subject, &clock);
        let time = down_time::of_step(state, day, &line.subject, &clock);
        line.set_delay(time.map_or(Delay::None, |time| time.delay));
    }
    lines
}

fn is_missed(line: &Measured) -> bool {
    !line.ok && !line.unknown
}
