//! Evaluates the conditions of `steadyState` and `abortIf` against the present state.

use probity_proto::percent;
use probity_proto::v1::*;

use super::{fast_guards, pages, step_runs};
use crate::gameday::readings;
use crate::gameday::readings::external;
use crate::gameday::readings::metrics::Metric;
use crate::slo;
use crate::state::State;

/// Returns the worst verdict among a probe's checks, or unknown if it has none.
pub(crate) fn verdict_of_probe(state: &State, namespace: &str, probe: &str) -> Verdict {
    let verdicts: Vec<Verdict> = crate::checks::of_probe(state, namespace, probe)
        .iter()
        .filter_map(|c| state.checks.get(c))
        .map(|c| c.verdict())
        .collect();
    [Verdict::Down, Verdict::Unknown]
        .into_iter()
        .find(|v| verdicts.contains(v))
        .unwrap_or(if verdicts.is_empty() { Verdict::Unknown } else { Verdict::Up })
}

/// Returns whether a condition holds, and a text that describes the present value. The answer is
/// `None` without evidence.
pub(in crate::gameday) fn read(
    state: &State,
    day: &GameDayRecord,
    condition: &Condition,
) -> (Option<bool>, String) {
    let namespace = readings::namespace_of(day);
    let Condition { probe, alert, slo: name, .. } = condition;
    if let Some(promql) = &condition.promql {
        return external::read_promql(state, day, promql);
    }
    if !condition.chosen_pods.is_empty() {
        return external::read_pod_labels(state, day);
    }
    if condition.unexpected_page {
        return match pages::unexpected(day).next().map(|page| page.alert.as_str()) {
            Some("") => (Some(true), "unexpected page in another namespace".to_owned()),
            Some(alert) => (Some(true), format!("unexpected page {alert}")),
            None => match super::unnamed_alerts::silent_source(state, day) {
                Some(why) => (None, why),
                None => (Some(false), "no unexpected page".to_owned()),
            },
        };
    }
    let is_fast = condition.down_for_us > 0;
    if is_fast && let Some((holds, what)) = fast_guards::read(state, day, condition) {
        return (Some(holds), what);
    }
    if !probe.is_empty() {
        let now = readings::probe(state, namespace, probe);
        let wanted = if is_fast { Verdict::Down } else { condition.verdict() };
        let holds = now == readings::of_verdict(wanted);
        let what = format!("probe {probe} is {}", readings::word(now));
        return ((holds || now != Reading::Unknown).then_some(holds), what);
    }
    if !alert.is_empty() {
        return match readings::alert(state, day, alert) {
            Reading::Bad => (Some(!condition.not_firing), format!("alert {alert} is firing")),
            Reading::Unknown => (None, external::no_data(state, day, alert)),
            Reading::Good => (Some(condition.not_firing), format!("alert {alert} is not firing")),
        };
    }
    if !readings::is_slo_known(state, namespace, name) {
        return (None, format!("slo {name} has no data"));
    }
    if let Some(left) = condition.budget_left_ppm.or(condition.budget_below_ppm) {
        let spent = slo::budget_spent_for_gate(state, namespace, name);
        let now = 1_000_000u64.saturating_sub(spent.map_or(0, |spent| spent.ppm));
        let bound = if spent.is_some_and(|spent| spent.is_estimated) { "at least " } else { "" };
        let what = format!("slo {name} has {bound}{} of its budget left", percent::exact(now));
        let is_below = now < u64::from(left);
        return (Some(is_below == condition.budget_below_ppm.is_some()), what);
    }
    let here = spent_ppm(state, day, name);
    let what = format!("slo {name} spent {} of its budget in this game day", percent::exact(here));
    (Some(here >= u64::from(condition.budget_spent_ppm.unwrap_or(0))), what)
}

/// How much of an SLO's budget a game day has spent. Bad runs count even if they are excluded from
/// the budget, because users notice them.
pub(in crate::gameday) fn spent_ppm(state: &State, day: &GameDayRecord, name: &str) -> u64 {
    let namespace = readings::namespace_of(day);
    // Before the steps, the game day has no budgets, and all that the SLO has spent counts.
    if let Some(metric) = Metric::of(state, namespace, name).filter(|_| !day.budgets.is_empty()) {
        return metric.spent_ppm(Some(day.started_at_us).filter(|at| *at != 0).unwrap_or(i64::MAX));
    }
    let before = day.budgets.iter().find(|b| b.slo == name).map_or(0, |b| b.start_ppm);
    let growth = slo::budget_burnt_ppm(state, namespace, name).unwrap_or(0).saturating_sub(before);
    // An old outage that leaves the SLO's window hides this growth, but not the runs of a step.
    let probe = slo::find(state, namespace, name).map_or("", |(_, spec)| &spec.probe);
    let bad_in = |i| step_runs::of_probe(day, probe, i..i + 1).map(|runs| runs.bad).sum::<u64>();
    let bad = (0..day.plan.as_ref().map_or(0, |plan| plan.steps.len())).map(bad_in).max();
    growth.max(slo::share_of_budget_ppm(state, namespace, name, bad.unwrap_or(0)).unwrap_or(0))
}
