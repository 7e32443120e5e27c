//! Judges the expectations that something does not happen. Each needs runs as evidence, because
//! nothing happens to a probe that does not run.
//!
//! So a line is unknown if a target had no run during a fault, missed most of its runs, or was
//! temporarily without data. The runs of an unhealthy prober count as missed, including those from
//! before its problem was detected.

use std::collections::BTreeMap;

use probity_proto::units::format_duration;
use probity_proto::v1::*;
use probity_proto::verdict_line::VerdictLine;
use probity_proto::{key, percent};

use super::case::{Case, Line};
use crate::alerting::alerts::named::named;
use crate::alerting::{AlertSource, HasSource};
use crate::gameday::faults::ramps;
use crate::gameday::measure::conditions;
use crate::gameday::measure::pages;
use crate::gameday::measure::step_runs::SHARE_RUNS_MIN;
use crate::gameday::readings;
use crate::gameday::readings::external;
use crate::slo;
use crate::state::Rule;

/// An alert is evaluated shortly after its last bad run, so it is watched this long after the undo.
const AFTERMATH_US: i64 = 2 * 1_000_000;

/// The runs of a step in words.
pub(super) fn counts(case: &Case<'_>) -> String {
    if case.probe.is_none() {
        return String::new();
    }
    // The members of a parallel step count the same runs, so only the levels of a ramp add up.
    let mut members: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for entry in case.clock.entries.clone() {
        let (bad, all) = case.errors_in(entry);
        let sums = members.entry(&case.plan.steps[entry].name).or_default();
        *sums = (sums.0 + all - bad, sums.1 + bad);
    }
    let describe = |(name, (good, bad)): (&&str, &(u64, u64))| {
        let fault = if members.len() == 1 { "the fault" } else { name };
        format!("during {fault}: {good} good, {bad} bad")
    };
    format!("runs {}", Vec::from_iter(members.iter().map(describe)).join("; "))
}

/// Like [`counts`], with the share of failures that good runs miss one time in twenty.
pub(super) fn sample(case: &Case<'_>) -> String {
    let good =
        case.clock.entries.clone().map(|entry| case.errors_in(entry)).map(|(bad, all)| all - bad);
    let percent = 300u64.div_ceil(good.min().unwrap_or(0).max(3));
    format!("{}; error rates up to {percent}% may go undetected", counts(case))
}

/// Judges `maxErrors` beside `outageAtMost`.
pub(super) fn errors(case: &Case<'_>, max_ppm: u32) -> Line {
    let mut line = case.verdict_line(VerdictLine::ShareOfErrors);
    line.measured.limit = errors_text(max_ppm.into());
    if let Some(doubt) = case.doubt() {
        return line.unknown(doubt);
    }
    let worst_ppm = case.clock.entries.clone().map(|entry| share_ppm(case.errors_in(entry))).max();
    let text = errors_text(worst_ppm.unwrap_or(0) / 100 * 100);
    limit_errors(case, line.judged(true, &text, counts(case)), max_ppm)
}

fn share_ppm((bad, all): (u64, u64)) -> u64 {
    (bad * 1_000_000).div_ceil(all.max(1))
}

/// Changes a line that is met, unless each fault had enough runs, and few enough bad ones.
pub(super) fn limit_errors(case: &Case<'_>, line: Line, max_ppm: u32) -> Line {
    let entries = case.clock.entries.clone().map(|entry| (entry, case.errors_in(entry)));
    if let Some((entry, (bad, all))) = entries.clone().find(|(_, e)| share_ppm(*e) > max_ppm.into())
    {
        let level = ramps::describe(case.plan, &case.plan.steps[entry]);
        let note = format!(
            "{bad} of {all} runs were bad during {}",
            level.as_deref().unwrap_or("the fault")
        );
        let rate = errors_text(share_ppm((bad, all)).next_multiple_of(100));
        return line.judged(false, &rate, note).with_miss(Miss::ErrorRate);
    }
    let runs = entries.map(|(_, (_, all))| all).min().unwrap_or(0);
    if runs < SHARE_RUNS_MIN && case.state.follows(Rule::Proof) {
        let probe = case.subject;
        return line.unknown(format!(
            "maxErrors needs {SHARE_RUNS_MIN} runs during a fault, and {probe} had {runs}"
        ));
    }
    line
}

/// Notes the bad runs that a met expectation has allowed, as a caveat of the result.
pub(super) fn note_bad_runs(case: &Case<'_>, line: &mut Line) {
    // The members of a parallel step count the same runs, so the worst fault stands for all.
    let (bad, all) =
        case.clock.entries.clone().map(|i| case.errors_in(i)).max().unwrap_or_default();
    line.measured.bad_runs = bad;
    line.measured.runs = all;
}

pub(super) fn errors_text(ppm: u64) -> String {
    format!("{} errors", percent::exact(ppm))
}

/// One missed line for each unexpected page of the namespace since the first fault.
pub(super) fn unexpected_pages(day: &GameDayRecord) -> impl Iterator<Item = Line> {
    let own = pages::unexpected(day).filter(|page| !page.alert.is_empty() && !page.step.is_empty());
    own.map(|GameDayPage { alert, .. }| {
        let line = Line::new(MeasuredKind::NeverFires, alert, format!("{alert} never fires"));
        line.judged(false, "fired", "an unexpected page".to_owned())
    })
}

/// Judges a verdict other than "up" that has no time limit: the probe has it at the undo.
pub(super) fn ends_as(case: &Case<'_>, verdict: Verdict) -> Line {
    let expected = readings::of_verdict(verdict);
    let line = case.verdict_line(VerdictLine::Stays(verdict));
    let found = case.reading_at(case.clock.undone.at_us);
    match case.doubt().filter(|_| expected != Reading::Unknown) {
        Some(doubt) => line.unknown(doubt),
        None => line.judged(found == expected, readings::word(found), counts(case)),
    }
}

pub(super) fn never_fires(case: &Case<'_>) -> Line {
    let (state, namespace) = (case.state, &case.plan.namespace);
    let line = case.line(MeasuredKind::NeverFires, format!("{} never fires", case.subject));
    if case.was(Reading::Bad) {
        return line.judged(false, "fired", String::new());
    }
    if let Some(doubt) = case.doubt() {
        return line.unknown(doubt);
    }
    if case.state.follows(Rule::Proof) && was_due_late(case) {
        return line.unknown("runs that were reported too late would have fired it".to_owned());
    }
    let is_last = case.is_current() && case.day.phase() != GameDayPhase::Steps;
    let failing = case.probe.filter(|p| readings::probe(state, namespace, p) == Reading::Bad);
    if let Some(probe) = failing.filter(|_| is_last) {
        return line.unknown(format!("{probe} is still down, so it may yet fire")).open_if(true);
    }
    let is_pending = |alert: &&AlertRecord| alert.state() == AlertState::Pending;
    let may_fire = is_last || named(state, namespace, case.subject).iter().any(is_pending);
    let is_early = case.is_current() && state.now() < case.clock.undone.at_us + AFTERMATH_US;
    let line = match external::doubt_about_name(state, case.day, case.subject) {
        Some(doubt) => line.unknown(doubt),
        None => line.judged(true, "did not fire", counts(case)),
    };
    line.open_if(may_fire && is_early)
}

/// Whether the alert has an outage during the step that was over when its runs were reported.
fn was_due_late(case: &Case<'_>) -> bool {
    let Some((source, rule)) = case.subject.rsplit_once('/') else { return false };
    let is_named = |episode: &EpisodeRecord| {
        let is_of_probe =
            matches!(episode.source(), AlertSource::Probe { probe, .. } if probe == source);
        episode.rule == rule && (is_of_probe || episode.slo == source)
    };
    let is_during = |runs: BadRuns| {
        runs.last_us >= case.clock.injected.at_us && runs.first_us < case.clock.until_us
    };
    let mut own = case.state.episodes.prefix(&key::prefix(&[&case.plan.namespace]));
    own.any(|e| e.reported_late && is_named(e) && e.outage.is_some_and(is_during))
}

pub(super) fn undisturbed(case: &Case<'_>) -> Line {
    let line = case.line(MeasuredKind::Undisturbed, format!("{} if disturbed", case.subject));
    let note = format!("{}; to demand an outage, add step: {}", counts(case), case.clock.name);
    line.judged(true, "not disturbed", note)
}

/// Judges the cost of all steps together.
pub(super) fn budget(cases: &[Case<'_>], e: &BudgetExpectation) -> Option<Line> {
    let Case { state, day, plan, .. } = cases.first()?;
    let mut line = Line::new(MeasuredKind::Budget, &e.slo, "budget spent".to_owned());
    line.measured.limit = percent::exact(u64::from(e.at_most_ppm));
    let Some((_, spec)) = slo::find(state, &plan.namespace, &e.slo) else {
        return Some(line.unknown(format!("SLO {} does not exist", e.slo)));
    };
    let ppm = conditions::spent_ppm(state, day, &e.slo);
    let ok = ppm <= u64::from(e.at_most_ppm);
    if let Some(doubt) = cases.iter().find_map(Case::doubt).filter(|_| ok) {
        return Some(line.unknown(doubt));
    }
    let whole_us = slo::budget::full_outage_us(spec);
    let spent_us = (u128::from(whole_us) * u128::from(ppm) / 1_000_000) as u64;
    let spent = format_duration(spent_us / 100_000 * 100_000);
    let shown_ppm = if ok && ppm >= 1_000 { ppm / 1_000 * 1_000 } else { ppm };
    // Events and the parts of a composite are not evenly spread over time.
    let note = match spec.probe.is_empty() {
        true => String::new(),
        false => format!("{spent} of {}", format_duration(whole_us)),
    };
    Some(line.judged(ok, &percent::exact(shown_ppm), note))
}
