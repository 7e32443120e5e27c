//! Tells the reader of a plan how long each guard lets an outage last. A guard on scheduled runs
//! or on an alert can take minutes.

use probity_proto::times::measured;
use probity_proto::units::SECOND_US;
use probity_proto::v1::*;
use probity_proto::{footprint, percent};

use super::precision;
use crate::checks::{self, verdict};
use crate::gameday::readings::external::QUERY_SHOWN_BYTES;
use crate::gameday::result::judge;
use crate::shortening::shortened;
use crate::slo;
use crate::state::State;

/// The time for a report to reach the leader, and for the order to undo to reach a prober.
const MESSAGES_US: u64 = SECOND_US;

/// One line for each guard.
pub(super) fn notes(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let note = |guard| Some(format!("guard: aborts {}", describe(state, plan, guard)?));
    plan.abort_if.iter().filter_map(note).collect()
}

fn time(us: u64) -> String {
    measured(us.div_ceil(SECOND_US) as f64)
}

fn describe(state: &State, plan: &GameDayPlan, guard: &Condition) -> Option<String> {
    let Condition { probe, alert, .. } = guard;
    if let Some(promql) = &guard.promql {
        let query = shortened(&promql.query, QUERY_SHOWN_BYTES);
        return Some(format!("1 s after {query} crosses its limit, plus the scrape interval"));
    }
    if !guard.chosen_pods.is_empty() {
        return Some("1 s after a chosen pod loses its labels".to_owned());
    }
    if guard.unexpected_page {
        return Some("when an unexpected page fires, so only after that alert's delay".to_owned());
    }
    if !probe.is_empty() {
        return of_probe(state, plan, guard);
    }
    if alert.is_empty() {
        return of_budget(state, plan, guard);
    }
    if footprint::external(&plan.alert_sources, alert).is_some() {
        return Some(format!("1 s after {alert} changes in Alertmanager, plus its rule's delay"));
    }
    if guard.not_firing {
        return Some(format!("when {alert} stops firing"));
    }
    Some(match judge::predicted_us(state, &plan.namespace, alert) {
        Some(us) => format!("when {alert} fires, about {} into a full outage", time(us)),
        None => format!("when {alert} fires, so only after that alert's delay"),
    })
}

fn of_probe(state: &State, plan: &GameDayPlan, guard: &Condition) -> Option<String> {
    let probe = &guard.probe;
    let check = checks::records_of_probe(state, &plan.namespace, probe).next()?;
    if checks::push_spec(check).is_some() {
        return Some(format!("when the verdict of {probe} changes, which depends on its job"));
    }
    if guard.down_for_us > 0 {
        let step_us = precision::step_us(state, plan, probe)?;
        let delay = time(guard.down_for_us + step_us + MESSAGES_US);
        return Some(format!("at most {delay} into an outage of {probe}"));
    }
    let rule = verdict::rule(state, &check.check);
    let timeout_us = check.spec.as_ref().map_or(0, CheckSpec::longest_us);
    let delay = |runs: u32| time(u64::from(runs) * check.interval_us + timeout_us + MESSAGES_US);
    Some(match guard.verdict() {
        Verdict::Down => {
            format!("up to {} into an outage of {probe}; downFor is faster", delay(rule.down_after))
        }
        Verdict::Up => format!("up to {} after {probe} recovers", delay(rule.recover_after)),
        Verdict::Unknown => format!("when {probe} has no data, after {} or more", delay(1)),
    })
}

fn of_budget(state: &State, plan: &GameDayPlan, guard: &Condition) -> Option<String> {
    let (namespace, name) = (&plan.namespace, &guard.slo);
    let spent = slo::budget_spent_for_gate(state, namespace, name)?;
    let left_ppm = 1_000_000u64.saturating_sub(spent.ppm);
    let allowed_ppm = match (guard.budget_spent_ppm, guard.budget_below_ppm) {
        (Some(ppm), _) => u64::from(ppm),
        (None, Some(ppm)) => left_ppm.saturating_sub(ppm.into()),
        (None, None) => return Some(format!("immediately while {name} has that much budget left")),
    };
    let whole_us = u128::from(slo::budget_us(state, namespace, name)?);
    let (_, spec) = slo::find(state, namespace, name)?;
    let spent_us = (whole_us * u128::from(allowed_ppm) / 1_000_000) as u64;
    let delay = time(spent_us + slo::delay_us(state, namespace, name, spec) + MESSAGES_US);
    let share = percent::exact(allowed_ppm / 1_000 * 1_000);
    Some(format!("at {share} of the budget of {name}, about {delay} into a full outage"))
}
