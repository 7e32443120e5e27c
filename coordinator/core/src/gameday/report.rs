//! The report of a game day: each expectation, its time limit and the measured value. Durations are
//! computed from the times at which a prober or the leader saw the events (rule R14).

use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use super::conditions::{percent, verdict_of_probe};
use super::faults;
use super::timeline::{self, Event};
use crate::alerting::{probe_alerts, reach, watched};
use crate::checks::account;
use crate::checks::verdict::verdict_label;
use crate::slo;
use crate::state::State;
use crate::state::facts::Moment;

const SECOND_US: u64 = 1_000_000;
/// A fault may end this much earlier than planned and still count as complete. The prober's clock
/// error is allowed on top, because the prober's clock may differ from the leader's.
const EARLY_TOLERANCE_US: u64 = SECOND_US / 2;
/// When faults end early, the game day's report describes at most this many of them. It sums up the
/// rest, as in "2 more faults ended early".
const EARLY_NAMED_MAX: usize = 3;

/// Returns the current account of a probe: its numbers of planned, good, bad and missed runs.
/// `planned` includes slots whose outcomes are not known yet. [`super::late`] adds these outcomes
/// when they arrive.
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
        end: None,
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

/// Returns the deadline for the recovery after a game day's faults are undone. The plan's
/// expectations set time limits for an alert to fire or resolve, and for a probe to be up again.
/// The deadline is the time of the undo plus the longest of these limits.
pub(crate) fn settle_by(day: &GameDayRecord, plan: &GameDayPlan) -> i64 {
    let within = |e: &Expectation| match &e.expect {
        Some(Expect::Alert(e)) => e.resolves_within_us.max(e.fires_within_us),
        Some(Expect::Verdict(e)) => e.recovers_within_us,
        Some(Expect::Budget(_)) | None => 0,
    };
    day.undone_at_us + plan.expect.iter().map(within).max().unwrap_or(0) as i64
}

/// How long a game day keeps waiting after an expectation's time limit has passed. An event may
/// have happened in time, while the prober's message about it is still on its way.
const MARGIN_US: i64 = 1_000_000;

/// Whether the game day can stop waiting: each expected event has happened, or its time limit has
/// passed.
pub(crate) fn settled(state: &State, day: &GameDayRecord, plan: &GameDayPlan, now: i64) -> bool {
    // If the alert did not fire within its time after the injection, the expectation has failed. Do
    // not wait for the events that should have followed.
    let too_late = |fired_at_us: i64, within_us: u64| {
        within_us > 0 && fired_at_us == 0 && now > day.injected_at_us + within_us as i64 + MARGIN_US
    };
    let decided = |e: &Expectation, p: &ExpectationProgress| match &e.expect {
        // Only the end of the game day shows that the alert never fired.
        Some(Expect::Alert(e)) if e.never => false,
        Some(Expect::Alert(e)) => {
            let happened = (e.fires_within_us == 0 || p.fired_at_us != 0)
                && (e.resolves_within_us == 0 || p.recovered_at_us != 0);
            happened || too_late(p.fired_at_us, e.fires_within_us)
        }
        Some(Expect::Verdict(e)) => {
            let recovered = || {
                p.recovered_at_us != 0
                    && verdict_of_probe(state, &plan.namespace, &e.probe) == Verdict::Up
            };
            let happened = (e.within_us == 0 || p.fired_at_us != 0)
                && (e.recovers_within_us == 0 || recovered());
            happened || too_late(p.fired_at_us, e.within_us)
        }
        Some(Expect::Budget(_)) | None => true,
    };
    plan.expect.iter().zip(&day.progress).all(|(e, p)| decided(e, p))
        || now >= day.deadline_us + MARGIN_US
}

/// Whether a fault ended before its planned time: because its lease ended, or because its prober
/// stopped or died.
fn ended_early(fault: &FaultRecord) -> bool {
    let tolerance_us = EARLY_TOLERANCE_US.saturating_add(fault.clock_error_us);
    fault.in_force_us.saturating_add(tolerance_us) < fault.hold_us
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
        "{kind} on {} was in force for {} of {} ({percent}%): {}",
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
/// fault ended early or had no effect, because the game day then tested less than planned.
pub(crate) fn result(
    state: &State,
    day: &mut GameDayRecord,
    plan: &GameDayPlan,
) -> (GameDayResult, String) {
    compare_accounts(state, day, plan);
    day.measured = measure(state, day, plan);
    let faults: Vec<&FaultRecord> = faults::of_game_day(state, &super::key(day)).collect();
    let mut doubts = Vec::new();
    if faults.iter().any(|f| f.state() == FaultState::Unknown) {
        doubts.push("an undo was not verified: check the host".to_owned());
    }
    let early: Vec<&&FaultRecord> = faults.iter().filter(|f| ended_early(f)).collect();
    doubts.extend(early.iter().take(EARLY_NAMED_MAX).map(|f| describe_early_end(f)));
    if early.len() > EARLY_NAMED_MAX {
        doubts.push(format!("{} more faults ended early", early.len() - EARLY_NAMED_MAX));
    }
    let mut unseen = faults.iter().filter(|f| f.seen_at_us == 0 && !ended_early(f));
    if let Some(first) = unseen.next() {
        let (kind, prober, detail) = (faults::kind_of(first), &first.prober, &first.detail);
        doubts.push(format!("{kind} on {prober} had no effect, so it tested nothing: {detail}"));
        if let more @ 1.. = unseen.count() {
            doubts.push(format!("{more} more faults had no effect"));
        }
    }
    if !doubts.is_empty() {
        return (GameDayResult::Inconclusive, doubts.join("; "));
    }
    let failed: Vec<&str> =
        day.measured.iter().filter(|m| !m.ok).map(|m| m.what.as_str()).collect();
    if failed.is_empty() {
        (GameDayResult::Passed, String::new())
    } else {
        (GameDayResult::Failed, failed.join("; "))
    }
}

/// Completes the report, also if the game day was aborted.
pub(crate) fn close(state: &State, day: &mut GameDayRecord) {
    let Some(plan) = day.plan.clone() else { return };
    compare_accounts(state, day, &plan);
    if day.measured.is_empty() && day.injected_at_us != 0 {
        day.measured = measure(state, day, &plan);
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

/// The lines of a report, in the order in which they are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Line {
    Detected,
    Paged,
    Recovered,
    Resolved,
    /// Shows whether something stayed as expected: a probe kept its verdict, or an alert never
    /// fired.
    Unchanged,
    Budget,
}

fn measure(state: &State, day: &GameDayRecord, plan: &GameDayPlan) -> Vec<Measured> {
    let mut lines: Vec<(Line, Measured)> = Vec::new();
    for (expectation, progress) in plan.expect.iter().zip(&day.progress) {
        match &expectation.expect {
            Some(Expect::Verdict(e)) if e.within_us == 0 && e.recovers_within_us == 0 => {
                lines.push((Line::Unchanged, stays(state, plan, e, progress)));
            }
            Some(Expect::Verdict(e)) => lines.extend(measure_verdict(day, e, progress)),
            Some(Expect::Alert(e)) if e.never => {
                lines.push((Line::Unchanged, never_fires(e, progress)));
            }
            Some(Expect::Alert(e)) => lines.extend(measure_alert(state, day, plan, e, progress)),
            Some(Expect::Budget(e)) => lines.push((Line::Budget, budget(state, day, plan, e))),
            None => {}
        }
    }
    lines.sort_by_key(|(line, _)| *line);
    lines.into_iter().map(|(_, measured)| measured).collect()
}

/// Measures how soon a check went down, and how soon it recovered.
fn measure_verdict(
    day: &GameDayRecord,
    e: &VerdictExpectation,
    progress: &ExpectationProgress,
) -> Vec<(Line, Measured)> {
    let mut lines = Vec::new();
    if e.within_us > 0 {
        let detected = after_injection("detected after injection", e.within_us, day, progress);
        lines.extend(detected.map(|detected| (Line::Detected, detected)));
    }
    if e.recovers_within_us > 0 {
        let recovered = after_undo("recovered after undo", e.recovers_within_us, day, progress);
        lines.extend(recovered.map(|recovered| (Line::Recovered, recovered)));
    }
    lines
}

/// Measures how soon an alert fired, and how soon it resolved.
fn measure_alert(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    e: &AlertExpectation,
    progress: &ExpectationProgress,
) -> Vec<(Line, Measured)> {
    let mut lines = Vec::new();
    if e.fires_within_us > 0 {
        let paged = after_injection("paged after injection", e.fires_within_us, day, progress);
        let note = match progress.fired_at_us {
            0 => why_not_paged(state, day, plan, &e.alert),
            _ => predicted_time(state, plan, &e.alert),
        };
        lines.extend(paged.map(|paged| (Line::Paged, Measured { note, ..paged })));
    }
    if e.resolves_within_us > 0 {
        let resolved = after_undo("resolved after undo", e.resolves_within_us, day, progress);
        lines.extend(resolved.map(|resolved| (Line::Resolved, resolved)));
    }
    lines
}

/// Measures the time from the injection of faults to their detection. The time starts when all
/// faults of the game day's first step are in force. It ends with a verdict of "down" or an alert
/// notification. `within_us` is the longest acceptable time.
fn after_injection(
    what: &str,
    within_us: u64,
    day: &GameDayRecord,
    progress: &ExpectationProgress,
) -> Option<Measured> {
    let from = Moment { at_us: day.injected_at_us, clock_error_us: day.injected_error_us };
    let to = Moment { at_us: progress.fired_at_us, clock_error_us: progress.fired_error_us };
    between(what, within_us, day, from, to)
}

/// Measures the time from the end of the last fault to the recovery.
fn after_undo(
    what: &str,
    within_us: u64,
    day: &GameDayRecord,
    progress: &ExpectationProgress,
) -> Option<Measured> {
    let from = Moment { at_us: day.undone_at_us, clock_error_us: day.undone_error_us };
    let to =
        Moment { at_us: progress.recovered_at_us, clock_error_us: progress.recovered_error_us };
    between(what, within_us, day, from, to)
}

/// Measures the time between two events, and compares it with the limit `within_us` (0 means no
/// limit). The caller passes a timestamp of 0 for an event that never happened. The report then
/// shows "never". Returns `None` if the game day was aborted while the event still had time.
fn between(
    what: &str,
    within_us: u64,
    day: &GameDayRecord,
    from: Moment,
    to: Moment,
) -> Option<Measured> {
    let happened = from.at_us != 0 && to.at_us != 0;
    let had_time =
        from.at_us == 0 || day.ended_at_us < from.at_us.saturating_add_unsigned(within_us);
    if day.abort_asked && !happened && had_time {
        return None;
    }
    let measured_us = if happened { (to.at_us - from.at_us).max(0) } else { 0 };
    Some(Measured {
        what: what.to_owned(),
        within_us,
        measured_us,
        error_us: if happened { from.clock_error_us + to.clock_error_us } else { 0 },
        ok: happened && (within_us == 0 || measured_us as u64 <= within_us),
        text: if happened { String::new() } else { "never".to_owned() },
        ..Measured::default()
    })
}

fn stays(
    state: &State,
    plan: &GameDayPlan,
    e: &VerdictExpectation,
    p: &ExpectationProgress,
) -> Measured {
    let now = verdict_of_probe(state, &plan.namespace, &e.probe);
    let broke = e.verdict() == Verdict::Up && p.fired_at_us != 0;
    Measured {
        what: format!("{} stays {}", e.probe, verdict_label(e.verdict())),
        ok: !broke && now == e.verdict(),
        text: if broke { "was down".to_owned() } else { verdict_label(now).to_owned() },
        ..Measured::default()
    }
}

fn never_fires(e: &AlertExpectation, p: &ExpectationProgress) -> Measured {
    let fired = p.fired_at_us != 0;
    Measured {
        what: format!("{} never fires", e.alert),
        ok: !fired,
        text: if fired { "fired" } else { "did not fire" }.to_owned(),
        ..Measured::default()
    }
}

/// Explains why an expected alert paged no person: the alert did not fire, or its notification was
/// not delivered.
fn why_not_paged(state: &State, day: &GameDayRecord, plan: &GameDayPlan, alert: &str) -> String {
    if !timeline::entries(day, Event::Firing).any(|entry| entry.detail == alert) {
        return format!("{alert} did not fire");
    }
    let why = reach::obstacle_of(state, &plan.namespace, alert);
    let why = why.map_or("none answered in time".to_owned(), |obstacle| obstacle.to_string());
    format!("{alert} fired, but no receiver accepted it: {why}")
}

/// Predicts how long the alert takes to fire in a full outage. Returns a text such as "theory 8.6
/// s".
fn predicted_time(state: &State, plan: &GameDayPlan, alert: &str) -> String {
    let Some((name, rule)) = alert.split_once('/') else { return String::new() };
    let of_slo = || {
        let (_, spec) = slo::find(state, &plan.namespace, name)?;
        let policy = slo::policy::of(state, &plan.namespace, spec)?;
        let rule = policy.rules.iter().find(|r| r.name == rule)?;
        Some(slo::detection_time::full_outage_us(spec.target_ppm, rule))
    };
    let predicted =
        of_slo().or_else(|| probe_alerts::predicted_us(state, &plan.namespace, name, rule));
    let tenths = |us: u64| format!("theory {}.{} s", us / 1_000_000, us / 100_000 % 10);
    predicted.map_or_else(String::new, tenths)
}

fn budget(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    e: &BudgetExpectation,
) -> Measured {
    let Some(spent) = day.budgets.iter().find(|b| b.slo == e.slo) else {
        return Measured::default();
    };
    let ppm = spent.end_ppm.saturating_sub(spent.start_ppm);
    let whole_us = slo::find(state, &plan.namespace, &e.slo)
        .map_or(0, |(_, spec)| slo::budget::full_outage_us(spec));
    let spent_us = (u128::from(whole_us) * u128::from(ppm) / 1_000_000) as u64;
    Measured {
        what: "budget spent".to_owned(),
        ok: ppm <= u64::from(e.at_most_ppm),
        text: percent(ppm / 1_000 * 1_000),
        limit: percent(u64::from(e.at_most_ppm)),
        note: format!(
            "{} of {}",
            probity_proto::units::format_duration(spent_us / 100_000 * 100_000),
            probity_proto::units::format_duration(whole_us)
        ),
        ..Measured::default()
    }
}
