//! Reads the alerts of other systems, which a scenario names as `SOURCE/NAME`, and the values of
//! its queries: those in PromQL, and the numbers of ready pods.
//!
//! The leader asks each source, and commits its answer (`external_answers.rs`). Without a recent
//! answer, an alert is unknown (rule R15).

use probity_proto::footprint;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::shortening::shortened;
use crate::state::State;
use crate::table::{number_key, path_key};

/// An answer counts for this long, which covers the election of a leader.
pub(in crate::gameday) const FRESH_US: i64 = 10 * 1_000_000;

/// How much of a query the timeline and the report quote.
pub(in crate::gameday) const QUERY_SHOWN_BYTES: usize = 200;

/// The name under which the answer about the labels of a plan's pods is stored. Each game day has
/// its own, so an answer from before its approval does not count.
pub fn pod_labels_source(plan: &GameDayPlan) -> String {
    format!("pods:{}", plan.name)
}

pub(in crate::gameday) fn record<'a>(
    state: &'a State,
    plan: &GameDayPlan,
    source: &str,
) -> Option<&'a ExternalAlertsRecord> {
    let generation = number_key(plan.scenario_generation);
    state.external_alerts.get(&path_key([&plan.namespace, &plan.scenario, &generation, source]))
}

/// Whether an alert fires, or why that is unknown. `None` for an alert of Probity.
fn fires<'a>(state: &'a State, day: &GameDayRecord, alert: &str) -> Option<Result<bool, &'a str>> {
    let plan = day.plan.as_ref()?;
    let (source, name) = footprint::external(&plan.alert_sources, alert)?;
    let is_fresh = |answer: &&ExternalAlertsRecord| state.now() - answer.read_at_us <= FRESH_US;
    Some(match record(state, plan, &source.name).filter(is_fresh) {
        None => Err("no leader has asked its source recently"),
        Some(answer) if !answer.error.is_empty() => Err(&answer.error),
        Some(answer) => Ok(answer.firing.iter().any(|firing| firing.name == name)),
    })
}

/// Reads an alert of another system. A silenced or inhibited alert fires too.
pub(in crate::gameday) fn reading(
    state: &State,
    day: &GameDayRecord,
    alert: &str,
) -> Option<Reading> {
    Some(match fires(state, day, alert)? {
        Ok(true) => Reading::Bad,
        Ok(false) => Reading::Good,
        Err(_) => Reading::Unknown,
    })
}

/// Says that an alert is unknown. For an alert of another system, also says why.
pub(in crate::gameday) fn no_data(state: &State, day: &GameDayRecord, alert: &str) -> String {
    match fires(state, day, alert) {
        Some(Err(why)) => format!("alert {alert} has no data ({why})"),
        Some(Ok(_)) | None => format!("alert {alert} has no data"),
    }
}

/// The PromQL conditions of a plan, each with the name under which its answer is stored.
pub fn promql_conditions(plan: &GameDayPlan) -> impl Iterator<Item = (String, &PromqlCondition)> {
    let all = plan.steady_state.iter().chain(&plan.abort_if).filter_map(|c| c.promql.as_ref());
    let expected = plan.expect.iter().filter_map(|expectation| {
        let Some(Expect::Promql(promql)) = &expectation.expect else { return None };
        Some(promql)
    });
    all.chain(expected).enumerate().map(|(i, promql)| (format!("promql:{i}"), promql))
}

/// The groups of `readyWithin`, each with the name under which its answer is stored. A parameter
/// can change a group, so an answer for another game day does not count.
pub fn ready_groups(plan: &GameDayPlan) -> impl Iterator<Item = (String, &PodTargets)> {
    plan.expect.iter().enumerate().filter_map(|(i, expectation)| {
        let Some(Expect::Ready(ready)) = &expectation.expect else { return None };
        Some((format!("ready:{}:{i}", plan.name), ready.pods.as_ref()?))
    })
}

/// The result of a query, with the log time at which the leader reported it.
pub(in crate::gameday) enum QueryResult<'a> {
    ReadyPods(i64, u32),
    Promql(i64, &'a PromqlAnswer),
    /// Why there is no recent result.
    Missing(&'a str),
}

/// The latest result for an expectation. `None` if it has neither `readyWithin` nor `promql`.
pub(in crate::gameday) fn query_result<'a>(
    state: &'a State,
    plan: &GameDayPlan,
    expectation: &Expectation,
) -> Option<QueryResult<'a>> {
    let name = match expectation.expect.as_ref()? {
        Expect::Ready(e) => ready_groups(plan).find(|(_, own)| e.pods.as_ref() == Some(own))?.0,
        Expect::Promql(e) => promql_conditions(plan).find(|(_, own)| *own == e)?.0,
        Expect::Alert(_) | Expect::Verdict(_) | Expect::Budget(_) | Expect::Move(_) => return None,
    };
    let is_fresh = |answer: &&ExternalAlertsRecord| state.now() - answer.read_at_us <= FRESH_US;
    let Some(answer) = record(state, plan, &name).filter(is_fresh) else {
        return Some(QueryResult::Missing("no leader has asked its source recently"));
    };
    Some(match (answer.ready_pods, &answer.promql) {
        (Some(count), _) => QueryResult::ReadyPods(answer.read_at_us, count),
        (None, Some(value)) => QueryResult::Promql(answer.read_at_us, value),
        (None, None) => QueryResult::Missing(&answer.error),
    })
}

/// Returns whether a PromQL condition holds, and a text with its value or with why it is unknown.
pub(in crate::gameday) fn read_promql(
    state: &State,
    day: &GameDayRecord,
    promql: &PromqlCondition,
) -> (Option<bool>, String) {
    let answer = day.plan.as_ref().and_then(|plan| {
        let (name, _) = promql_conditions(plan).find(|(_, known)| *known == promql)?;
        record(state, plan, &name).filter(|answer| state.now() - answer.read_at_us <= FRESH_US)
    });
    let query = shortened(&promql.query, QUERY_SHOWN_BYTES);
    match answer.map(|answer| (&answer.promql, answer.error.as_str())) {
        Some((Some(found), "")) => (Some(found.holds), format!("{query} is {}", found.value)),
        Some((_, error)) => (None, format!("{query} has no data ({error})")),
        None => (None, format!("{query} has no data (no leader has asked its source recently)")),
    }
}

/// Returns whether a pod has lost the labels by which the plan chose it, and a text about it.
pub(in crate::gameday) fn read_pod_labels(
    state: &State,
    day: &GameDayRecord,
) -> (Option<bool>, String) {
    let answer = day.plan.as_ref().and_then(|plan| record(state, plan, &pod_labels_source(plan)));
    match answer.filter(|answer| state.now() - answer.read_at_us <= FRESH_US) {
        Some(ExternalAlertsRecord { promql: Some(found), .. }) => {
            (Some(found.holds), found.value.clone())
        }
        Some(answer) => (None, format!("the labels of the pods are unknown ({})", answer.error)),
        None => (None, "the labels of the pods are not confirmed".to_owned()),
    }
}

/// The way of another system's alert, if it fires and its receivers there notify nobody.
pub(in crate::gameday) fn dead_end(
    state: &State,
    plan: &GameDayPlan,
    alert: &str,
) -> Option<PageDelivery> {
    let (source, name) = footprint::external(&plan.alert_sources, alert)?;
    let mut firing = record(state, plan, &source.name)?.firing.iter();
    let found = firing.find(|found| found.name == name && found.is_dead_end)?;
    let route =
        OnwardRoute { receivers: found.receiver.clone(), is_dead_end: true, ..Default::default() };
    Some(PageDelivery {
        alert: alert.to_owned(),
        fired_at_us: found.since_us,
        receiver: source.name.clone(),
        onward: Some(OnwardQuestion { answer: Some(route), ..Default::default() }),
        ..PageDelivery::default()
    })
}

/// Says why the silence of another system's alert proves nothing, or returns `None`.
///
/// Alertmanager lists only the alerts that fire, so a misspelt name or label looks like a quiet
/// alert. A name is known once a game day of the namespace has seen it fire in an equal source.
pub(in crate::gameday) fn doubt_about_name(
    state: &State,
    day: &GameDayRecord,
    alert: &str,
) -> Option<String> {
    let plan = day.plan.as_ref()?;
    let (source, name) = footprint::external(&plan.alert_sources, alert)?;
    let has_seen_it = |other: &GameDayRecord| {
        let Some(its) = other.plan.as_ref().filter(|its| its.namespace == plan.namespace) else {
            return false;
        };
        let mut fired =
            other.pages.iter().filter_map(|p| footprint::external(&its.alert_sources, &p.alert));
        fired.any(|(known, fired)| {
            fired == name
                && known.alertmanager == source.alertmanager
                && known.match_labels == source.match_labels
        })
    };
    if state.game_days.iter().any(has_seen_it) {
        return None;
    }
    Some(format!(
        "no game day has seen {alert} fire, so its name or labels may be wrong: test it once with \
         firesWithin"
    ))
}

/// Whether each source was asked after `at_us`.
pub(in crate::gameday) fn is_read_after(state: &State, plan: &GameDayPlan, at_us: i64) -> bool {
    let answers = plan.alert_sources.iter().filter_map(|s| record(state, plan, &s.name));
    let values = promql_conditions(plan).filter_map(|(name, _)| record(state, plan, &name));
    answers.chain(values).all(|answer| answer.read_at_us > at_us)
}

/// Says what "paged" means for an alert of another system.
pub(in crate::gameday) fn reported_note(plan: &GameDayPlan, alert: &str) -> Option<String> {
    footprint::external(&plan.alert_sources, alert)?;
    Some("active in Alertmanager; its group_wait and delivery are not seen".to_owned())
}

/// Says why a source told nobody of an alert that fired. `None` for an alert of Probity.
pub(in crate::gameday) fn why_unreported(plan: &GameDayPlan, alert: &str) -> Option<String> {
    footprint::external(&plan.alert_sources, alert)?;
    Some(format!(
        "{alert} fired, but no receiver was notified: Alertmanager silenced or inhibited it"
    ))
}
