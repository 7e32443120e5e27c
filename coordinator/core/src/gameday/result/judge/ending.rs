//! Judges whether the service is back after the last step.
//!
//! The conditions of `steadyState` must hold again. So must each other probe of the scenario that
//! was up before the first fault, because a page in time says nothing about a recovery.

use std::ops::Range;

use probity_proto::footprint;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use super::case::Line;
use crate::gameday::measure::{conditions, sightings};
use crate::gameday::readings::external;
use crate::gameday::readings::external::QUERY_SHOWN_BYTES;
use crate::gameday::readings::metrics::{self, Metric};
use crate::gameday::{clocks, readings};
use crate::shortening::shortened;
use crate::state::State;

/// The lines about the end of a game day. `earlier` are the lines about its steps.
pub(super) fn lines(
    state: &State,
    day: &GameDayRecord,
    plan: &GameDayPlan,
    earlier: &[Line],
) -> Vec<Line> {
    let mut lines: Vec<Line> =
        plan.steady_state.iter().filter_map(|c| restored(state, day, c)).collect();
    let steps = clocks::of_step(state, plan, "");
    let (Some(first), Some(last)) = (steps.first(), steps.last()) else { return lines };
    let has_doubt = earlier.iter().any(|line| line.measured.unknown && !line.is_open);
    for condition in implied(day, plan, first.ordered_us) {
        let Some(line) = restored(state, day, &condition) else { continue };
        let says_it = |other: &Line| {
            other.measured.subject == line.measured.subject
                && match other.measured.kind() {
                    MeasuredKind::SteadyState => true,
                    // The recovery of an earlier step is not watched until the end.
                    kind => {
                        [MeasuredKind::Recovery, MeasuredKind::Resolution].contains(&kind)
                            && last.entries.contains(&other.position)
                    }
                }
        };
        // A second line without evidence would not change the result.
        let is_repeat = has_doubt && line.measured.unknown;
        if !is_repeat && !earlier.iter().chain(&lines).any(says_it) {
            lines.push(line);
        }
    }
    let of_metric = |metric: &Metric<'_>| is_back(metric, first.ordered_us..last.undone.at_us);
    let of_metrics = metrics::all(state, plan).iter().map(of_metric).collect::<Vec<_>>();
    lines.extend(of_metrics.into_iter().filter(|line| !(has_doubt && line.measured.unknown)));
    lines
}

/// Judges an SLO without a probe by its newest events.
fn is_back(metric: &Metric<'_>, faults: Range<i64>) -> Line {
    let name = metric.name();
    let line = Line::new(MeasuredKind::SteadyState, name, "steady at the end".to_owned());
    match metric.is_back(faults) {
        Some(true) => line.judged(true, "yes", format!("slo {name} has its usual errors")),
        Some(false) => line.judged(false, "no", format!("slo {name} is failing")).open_if(true),
        None => line.unknown(format!("slo {name} counted no event after the undo")).open_if(true),
    }
}

/// The conditions for the end that follow from the names in a scenario. Without a probe, only the
/// expected alerts of other systems show a recovery: a burn alert outlasts it by its short window.
fn implied(day: &GameDayRecord, plan: &GameDayPlan, began_us: i64) -> Vec<Condition> {
    let is_up = |probe: &String| Condition {
        probe: probe.clone(),
        verdict: Verdict::Up.into(),
        ..Condition::default()
    };
    let is_over = |expectation: &Expectation| match expectation.expect.as_ref()? {
        Expect::Alert(e) if !e.never => {
            footprint::external(&plan.alert_sources, &e.alert)?;
            Some(Condition { alert: e.alert.clone(), not_firing: true, ..Condition::default() })
        }
        Expect::Alert(_)
        | Expect::Verdict(_)
        | Expect::Budget(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    };
    let probes = day.accounts.iter().map(|account| &account.probe);
    let up = probes.filter(|probe| sightings::reading_at(day, probe, began_us) == Reading::Good);
    let conditions: Vec<Condition> = up.map(is_up).collect();
    if conditions.is_empty() {
        return plan.expect.iter().filter_map(is_over).collect();
    }
    conditions
}

/// Judges a condition of the steady state after the last step. A game day spends budget on purpose,
/// so a condition about a budget holds only for the start.
fn restored(state: &State, day: &GameDayRecord, condition: &Condition) -> Option<Line> {
    let query = condition.promql.as_ref().map(|c| shortened(&c.query, QUERY_SHOWN_BYTES));
    let mut subjects = [&condition.probe, &condition.alert].into_iter().chain(&query);
    let subject = subjects.find(|name| !name.is_empty())?;
    let line = Line::new(MeasuredKind::SteadyState, subject, "steady at the end".to_owned());
    let (mut holds, mut what) = conditions::read(state, day, condition);
    if holds == Some(true) && !condition.probe.is_empty() && condition.verdict() == Verdict::Up {
        // The verdict can be older than the fault.
        let namespace = readings::namespace_of(day);
        match readings::newest_runs(state, namespace, subject, day.undone_at_us) {
            Reading::Good => {}
            Reading::Bad => (holds, what) = (Some(false), format!("probe {subject} is failing")),
            Reading::Unknown => {
                (holds, what) = (None, format!("{subject} had too few runs after the undo"));
            }
        }
    }
    let is_quiet = holds == Some(true) && condition.not_firing;
    if let Some(doubt) = external::doubt_about_name(state, day, subject).filter(|_| is_quiet) {
        return Some(line.unknown(doubt));
    }
    Some(match holds {
        Some(ok) => line.judged(ok, if ok { "yes" } else { "no" }, what).open_if(!ok),
        None => line.unknown(what).open_if(true),
    })
}
