//! Keeps the response times and the errors of a game day's probes, for its report. No result
//! depends on them.
//!
//! A row has one histogram for all its good runs, so these count at the time of the newest one.

use probity_proto::reason::Class;
use probity_proto::v1::*;

use crate::checks::assign::{self, SlotSpan};
use crate::gameday::clocks;
use crate::shortening::shortened;
use crate::state::State;
use crate::{history, pair_key};

/// As many probes as the chart shows.
const PROBES_MAX: usize = 8;
/// Limits for the different errors of a probe. A text can have a time or an id, so one reason must
/// not take all places.
const ERRORS_MAX: usize = 8;
const ERRORS_OF_REASON_MAX: usize = 3;
const TEXT_BYTES_MAX: usize = 256;
const TRACE_ID_BYTES: usize = 32;

/// Begins with the newest run of each prober, because the first fault can follow at once.
pub(in crate::gameday) fn at_start(
    state: &State,
    plan: &GameDayPlan,
    accounts: &[ProbeAccount],
) -> Vec<ProbeResponses> {
    let of_probe = |ProbeAccount { probe, .. }: &ProbeAccount| {
        let mut responses = ProbeResponses { probe: probe.clone(), ..ProbeResponses::default() };
        let all = assign::of_probe(state, &plan.namespace, probe);
        for voter in all.filter_map(|a| state.voters.get(&pair_key(&a.check, &a.prober))) {
            if voter.last_reason() == Reason::Good && voter.last_duration_us > 0 {
                let code = history::code_of(voter.last_duration_us as i64);
                *responses.before.entry(code as u32).or_default() += 1;
            }
        }
        responses
    };
    accounts.iter().take(PROBES_MAX).map(of_probe).collect()
}

pub(in crate::gameday) fn add(
    state: &mut State,
    key: &str,
    probe: &str,
    span: &SlotSpan<'_>,
    row: &ReportRow,
) {
    let slots = span.first_n..span.first_n + span.count;
    let due_us = span.last_us();
    let Some(plan) = state.game_days.get(key).and_then(|day| day.plan.as_ref()) else { return };
    let mut begun = clocks::faults_of(state, &plan.steps).filter(|f| f.created_at_us <= due_us);
    let has_begun = begun.clone().next().is_some();
    let is_in_force = begun.any(|fault| fault.ended_at_us == 0 || due_us < fault.ended_at_us);
    drop(begun);
    let evidence = state.game_days.get_mut(key).and_then(|day| day.evidence.as_mut());
    let Some(own) = evidence.and_then(|e| e.responses.iter_mut().find(|r| r.probe == probe)) else {
        return;
    };
    let newest_good = row.details.iter().rfind(|run| run.reason == Reason::Good as i32);
    match span.reason.class() {
        Class::Good if newest_good.is_some_and(|run| slots.contains(&run.n)) => {
            let counts = match (has_begun, is_in_force) {
                (false, _) => &mut own.before,
                (true, true) => &mut own.during,
                (true, false) => &mut own.after,
            };
            for (code, count) in row.latency.iter().flat_map(|s| s.index.iter().zip(&s.count)) {
                if history::duration_us((*code).into()).is_some() {
                    let sum = counts.entry(*code).or_default();
                    *sum = sum.saturating_add(*count);
                }
            }
        }
        Class::Bad if has_begun => {
            for run in row.details.iter().filter(|run| slots.contains(&run.n)) {
                add_error(&mut own.errors, &row.prober, run);
            }
        }
        Class::Good | Class::Bad | Class::Missed => {}
    }
}

/// Like [`add`], for an extra run.
pub(in crate::gameday) fn add_extra(
    state: &mut State,
    key: &str,
    probe: &str,
    span: &SlotSpan<'_>,
    run: &RunDetail,
) {
    let index = vec![history::code_of(run.duration_us.max(1) as i64) as u32];
    let row = ReportRow {
        prober: span.assignment.prober.clone(),
        latency: Some(LatencySketch { index, count: vec![1] }),
        details: vec![run.clone()],
        ..ReportRow::default()
    };
    add(state, key, probe, span, &row);
}

fn add_error(errors: &mut Vec<FirstError>, prober: &str, run: &RunDetail) {
    let message = shortened(&run.message, TEXT_BYTES_MAX);
    let body_excerpt = shortened(&run.body_excerpt, TEXT_BYTES_MAX);
    let mut alike = errors.iter().filter(|error| error.reason == run.reason);
    if errors.len() < ERRORS_MAX
        && alike.clone().count() < ERRORS_OF_REASON_MAX
        && !alike.any(|error| error.message == message && error.body_excerpt == body_excerpt)
    {
        errors.push(FirstError {
            at_us: run.started_at_us,
            prober: prober.to_owned(),
            reason: run.reason,
            message,
            body_excerpt,
            duration_us: run.duration_us,
            trace_id: run.trace_id.get(..TRACE_ID_BYTES).unwrap_or_default().to_owned(),
        });
    }
}

/// Removes the errors of one prober, from the first slot of `span` on.
pub(in crate::gameday) fn forget_since(
    evidence: &mut GameDayEvidence,
    probe: &str,
    span: &SlotSpan<'_>,
) {
    let since_us = assign::schedule(span.assignment).due(span.first_n);
    for responses in evidence.responses.iter_mut().filter(|one| one.probe == probe) {
        responses.errors.retain(|e| e.prober != span.assignment.prober || e.at_us < since_us);
    }
}
