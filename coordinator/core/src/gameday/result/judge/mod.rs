//! Judges the expectations of a game day, for each step on its own clock.
//!
//! A line of the report is met, missed or unknown (rule R15). While evidence can still arrive, it
//! is also *open*: the next step and the end of the game day wait for it, up to a deadline.

mod case;
mod checks;
mod ending;
mod explored;
mod failover;
mod moved;
mod older_stores;
mod queried;
mod receivers;
mod recovery;
mod rehearsed;
mod siblings;
mod stays_up;
mod steady;
mod timed;

use std::borrow::Cow;
use std::collections::BTreeSet;

use probity_proto::last_release::sentences;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::checks::zones::evaluation::Evaluation;
use crate::checks::zones::excuses;
use crate::gameday::faults::commands;
use crate::gameday::measure::{extra_runs, rate_limits, sightings, streaks};
use crate::gameday::readings::{external, metrics, names};
use crate::gameday::{clocks, readings};
use crate::slo::fault_periods::rejoin_us;
use crate::state::{Rule, State};
use case::{Case, Line, MARGIN_US};
pub(in crate::gameday) use timed::{predicted_note, predicted_us};

/// The shortest time for which a game day waits for a service to come back.
const PATIENCE_MIN_US: i64 = 30 * 1_000_000;

/// Whether an expectation says that a probe goes down, or that an alert fires.
pub(in crate::gameday) fn expects_outage(expectation: &Expectation) -> bool {
    match &expectation.expect {
        Some(Expect::Alert(e)) => !e.never,
        Some(Expect::Verdict(e)) => {
            e.recovers_within_us > 0 || e.within_us > 0 && e.verdict() == Verdict::Down
        }
        Some(Expect::Budget(_) | Expect::Move(_) | Expect::Ready(_) | Expect::Promql(_)) | None => {
            false
        }
    }
}

/// The probe whose runs decide an expectation. An alert of another system has none.
pub(in crate::gameday) fn probe_of<'a>(
    state: &'a State,
    plan: &GameDayPlan,
    expectation: &'a Expectation,
) -> Option<&'a str> {
    match sightings::subject_of(state, &plan.namespace, expectation)? {
        Cow::Borrowed(probe) if !readings::is_alert(probe) => Some(probe),
        alert => names::probe_of_alert(state, &plan.namespace, &alert),
    }
}

/// How long a game day waits for evidence that has no time limit in the scenario.
pub(in crate::gameday) fn patience_us(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> i64 {
    let lags = day.accounts.iter().map(|a| readings::lag_us(state, &plan.namespace, &a.probe));
    let lags = lags.chain(metrics::all(state, plan).into_iter().map(|metric| metric.lag_us()));
    lags.max().unwrap_or(0).min(plan.max_duration_us as i64).max(PATIENCE_MIN_US)
}

/// How long after its undo a step waits for its expectations.
fn wait_us(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    last: &clocks::Clock<'_>,
) -> i64 {
    let limit_us = |e: &Expectation| match &e.expect {
        Some(Expect::Alert(e)) => e.fires_within_us.max(e.resolves_within_us),
        // The outage can begin after the undo, and its runs take time to arrive.
        Some(Expect::Verdict(e)) if e.outage_max_us > 0 => {
            rejoin_us(e.outage_max_us) + e.outage_max_us + patience_us(state, day, plan) as u64
        }
        // Good runs must follow a recovery at the limit.
        Some(Expect::Verdict(e)) if state.follows(Rule::Proof) && !e.explores => {
            e.within_us.max(e.recovers_within_us) + patience_us(state, day, plan) as u64
        }
        Some(Expect::Verdict(e)) => e.within_us.max(e.recovers_within_us),
        Some(Expect::Move(e)) => e.within_us + patience_us(state, day, plan) as u64,
        Some(Expect::Ready(e)) => e.within_us + patience_us(state, day, plan) as u64,
        Some(Expect::Budget(_) | Expect::Promql(_)) | None => 0,
    };
    let own = plan.expect.iter().filter(|e| clocks::select(plan, &last.entries, &e.step).is_some());
    own.map(|e| limit_us(e) as i64).fold(patience_us(state, day, plan), i64::max)
}

/// When a game day that has finished its steps stops waiting for a recovery.
pub(in crate::gameday) fn deadline_us(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> Option<i64> {
    if day.phase() != GameDayPhase::Settling {
        return None;
    }
    let last = clocks::of_step(state, plan, "").pop()?;
    Some(last.undone.at_us.saturating_add(wait_us(state, day, plan, &last)))
}

/// Whether the steps so far are judged, or have had all their time.
pub(in crate::gameday) fn is_settled(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> bool {
    let Some(last) = clocks::of_step(state, plan, "").pop() else { return true };
    if crate::gameday::measure::explore::is_open(day, plan, last.entries.start)
        || rate_limits::is_testing(day)
    {
        return false;
    }
    let longest_us = wait_us(state, day, plan, &last);
    let is_reported = |account: &ProbeAccount| {
        readings::is_reported(state, &plan.namespace, &account.probe, last.undone.at_us)
    };
    let has_streaks = |probe| {
        !state.follows(Rule::Proof) || extra_runs::is_reported(state, day, probe, last.undone.at_us)
    };
    state.now() > last.undone.at_us.saturating_add(longest_us).saturating_add(MARGIN_US)
        || day.accounts.iter().all(is_reported)
            && streaks::probes(plan).into_iter().all(has_streaks)
            && metrics::all(state, plan).iter().all(|metric| metric.is_read(last.undone.at_us))
            && external::is_read_after(state, plan, last.undone.at_us + MARGIN_US)
            && !rate_limits::is_suspected(state, day, plan)
            && !lines(state, day, plan).iter().any(|l| l.is_open)
}

/// The lines of the report. An aborted game day leaves out what still had time to happen.
pub(in crate::gameday) fn measure(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
) -> Vec<Measured> {
    let mut lines = lines(state, day, plan);
    lines.retain(|line| !(day.abort_asked && line.is_open && line.measured.unknown));
    if let Some(doubt) = rate_limits::doubt(day) {
        let is_doubted = |m: &Measured| !m.ok && m.kind() != MeasuredKind::Check;
        // The test concerns the last step. An earlier step that has failed stays failed.
        let last = clocks::of_step(state, plan, "").pop();
        let first = last.map_or(0, |clock| clock.entries.start);
        let mark = |line: Line| {
            if is_doubted(&line.measured) && line.position >= first {
                line.unknown(doubt.clone())
            } else {
                line
            }
        };
        lines = lines.into_iter().map(mark).collect();
    }
    lines.sort_by_key(|line| (line.position, line.measured.kind));
    let is_complete = day.evidence.as_ref().is_some_and(|evidence| evidence.sightings_dropped == 0);
    if is_complete && !day.cut_by_upgrade {
        for Line { measured, stands_alone, is_open, .. } in &mut lines {
            // An outage can only get longer.
            let is_final = !*is_open || measured.kind() == MeasuredKind::Outage;
            measured.proved = *stands_alone && is_final && !measured.ok && !measured.unknown;
        }
    }
    let mut lines = Vec::from_iter(lines.into_iter().map(|line| line.measured));
    if !state.follows(Rule::TypedFacts) {
        lines.iter_mut().for_each(sentences::untype_line);
    }
    lines
}

fn lines(state: &State, day: &GameDayRecord, plan: &GameDayPlan) -> Vec<Line> {
    let of_each = plan.expect.iter().flat_map(|e| of_expectation(state, day, plan, e));
    let mut lines: Vec<Line> = of_each.chain(explored::lines(day, plan)).collect();
    lines.extend(checks::lines(state, day, plan));
    if clocks::faults_of(state, &plan.steps).any(commands::is_observed) {
        for page in steady::unexpected_pages(day) {
            if !lines.iter().any(|line| line.measured.subject == page.measured.subject) {
                lines.push(page);
            }
        }
    }
    if day.phase() != GameDayPhase::Steps && !day.abort_asked {
        lines.extend(ending::lines(state, day, plan, &lines));
    }
    lines
}

fn of_expectation(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    expectation: &Expectation,
) -> Vec<Line> {
    let mut lines = Vec::new();
    let is_over = day.phase() != GameDayPhase::Steps;
    let names_step = !expectation.step.is_empty();
    let subject = sightings::subject_of(state, &plan.namespace, expectation).unwrap_or_default();
    let subject = &*subject;
    let probe = probe_of(state, plan, expectation);
    let is_about_runs = matches!(expectation.expect, Some(Expect::Verdict(_)));
    let expects_up = expects_up(expectation);
    let case = |clock| Case { state, day, plan, clock, subject, probe, is_about_runs, expects_up };
    let cases: Vec<Case<'_>> =
        clocks::of_step(state, plan, &expectation.step).into_iter().map(case).collect();
    // Without `step`, an outage is expected of the steps that disturb the probe, if any does.
    let may_skip = !names_step
        && expects_outage(expectation)
        && (!is_over || !cases.iter().all(Case::is_undisturbed));
    match &expectation.expect {
        Some(Expect::Verdict(e)) if e.explores => {}
        Some(Expect::Verdict(e)) if e.outage_max_us > 0 => {
            lines.extend(cases.iter().flat_map(|case| of_short_outage(case, e)));
        }
        Some(Expect::Move(e)) => lines.extend(cases.iter().flat_map(|c| moved::lines(c, e))),
        Some(Expect::Ready(e)) => {
            lines.extend(cases.iter().flat_map(|c| queried::ready(c, expectation, e.within_us)))
        }
        Some(Expect::Promql(e)) => {
            lines.extend(cases.iter().map(|case| queried::promql(case, expectation, e)))
        }
        Some(Expect::Budget(e)) => lines.extend(steady::budget(&cases, e)),
        Some(Expect::Verdict(e)) if e.within_us == 0 && e.recovers_within_us == 0 => {
            match (e.verdict(), cases.last()) {
                (Verdict::Up, _) => {
                    lines.extend(cases.iter().map(|case| stays_up::line(case, e.errors_max_ppm)))
                }
                (other, Some(last)) if is_over || names_step => {
                    let line = steady::ends_as(last, other);
                    lines.push(Line { stands_alone: line.stands_alone && names_step, ..line });
                }
                (Verdict::Down | Verdict::Unknown, _) => {}
            }
        }
        Some(Expect::Alert(e)) if e.never => lines.extend(cases.iter().map(steady::never_fires)),
        Some(expect) => {
            for case in &cases {
                if may_skip && case.is_undisturbed() {
                    lines.push(steady::undisturbed(case));
                    continue;
                }
                for mut line in timed::lines(case, expect) {
                    // The outage may have been meant for a step that did not run.
                    line.stands_alone &= names_step || !case.is_undisturbed();
                    lines.push(line);
                }
            }
        }
        None => {}
    }
    cases.iter().for_each(|case| note_breaking_level(case, &mut lines));
    cases.iter().for_each(|case| note_zones_inside(case, &mut lines));
    lines
}

/// Whether an expectation is that the service works throughout.
fn expects_up(expectation: &Expectation) -> bool {
    matches!(&expectation.expect, Some(Expect::Verdict(e)) if e.verdict() == Verdict::Up)
        && !expects_outage(expectation)
}

/// The lines of an expectation that limits the length of an outage.
fn of_short_outage(case: &Case<'_>, limits: &VerdictExpectation) -> Vec<Line> {
    let is_current = case.state.follows(Rule::Proof);
    let outage = if is_current { failover::outage } else { older_stores::outage };
    let mut lines = vec![outage(case, limits.outage_max_us)];
    lines.extend(limits.errors_max_ppm.map(|max_ppm| steady::errors(case, max_ppm)));
    lines
}

/// Names the level at which a ramp broke the service, in the first line about that step.
fn note_breaking_level(case: &Case<'_>, lines: &mut [Line]) {
    let first = lines.iter_mut().find(|line| line.position == case.clock.entries.start);
    if let Some(Line { measured, .. }) = first.filter(|line| !line.measured.unknown)
        && let Some(level) = case.breaking_level()
    {
        let separator = if measured.note.is_empty() { "" } else { "; " };
        measured.note = format!("broke at {level}{separator}{}", measured.note);
    }
}

/// Names the zones whose failures alone could not fail a step, because they stood inside its fault.
fn note_zones_inside(case: &Case<'_>, lines: &mut [Line]) {
    let Case { state, plan, probe: Some(probe), .. } = *case else { return };
    let faults = Vec::from_iter(clocks::faults_of(state, &plan.steps[case.clock.entries.clone()]));
    let all = crate::checks::records_of_probe(state, &plan.namespace, probe);
    let zones: BTreeSet<&str> =
        all.flat_map(|check| zones_inside(state, plan, &faults, check)).collect();
    let first = lines.iter_mut().find(|line| line.position == case.clock.entries.start);
    if !zones.is_empty()
        && let Some(Line { measured, .. }) = first.filter(|line| !line.measured.unknown)
    {
        let separator = if measured.note.is_empty() { "" } else { "; " };
        let zones = Vec::from_iter(zones).join(", ");
        measured.note +=
            &format!("{separator}zone {zones} stood inside the fault, and raised no alert alone");
    }
}

fn zones_inside<'a>(
    state: &'a State,
    plan: &GameDayPlan,
    faults: &[&FaultRecord],
    check: &CheckRecord,
) -> Vec<&'a str> {
    let evaluation = Evaluation::of(state, &check.check);
    if !evaluation.counts_zones() || excuses::expects_failure(state, plan, check) {
        return Vec::new();
    }
    let inside = evaluation.counted_zones.iter().filter(|counted| {
        counted
            .voters
            .iter()
            .any(|a| faults.iter().any(|f| excuses::is_inside(state, f, &a.prober)))
    });
    inside.map(|counted| probity_proto::zone::shown(&counted.zone.name)).collect()
}
