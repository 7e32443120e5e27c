//! Stores the answer of an alert source, and tells the game day of its scenario what has changed.
//!
//! Other game days learn nothing, because the same name can mean another source for them.

use probity_proto::v1::*;

use crate::gameday::measure::observe::observe_in;
use crate::gameday::readings::external::FRESH_US;
use crate::state::State;
use crate::state::facts::Fact;
use crate::table::{Key, Record};

/// An answer that is not renewed is deleted after this time.
const KEPT_US: i64 = 6 * FRESH_US;
/// The status of each answer that lists alerts.
const STATUS_OK: u32 = 200;

pub(crate) fn on_external_alerts(state: &mut State, answer: &ExternalAlertsRecord) {
    let now = state.now();
    let outdated = state.external_alerts.iter().filter(|old| now - old.read_at_us > KEPT_US);
    for key in outdated.map(Record::key).collect::<Vec<_>>() {
        state.external_alerts.remove(&key);
    }
    let before = state.external_alerts.get(&answer.key()).map_or(&[][..], |old| &old.firing);
    let mut answer = ExternalAlertsRecord { read_at_us: now, ..answer.clone() };
    if !answer.error.is_empty() {
        answer.firing = before.to_vec();
    }
    for alert in &mut answer.firing {
        alert.since_us = find(before, &alert.name).map_or(now, |known| known.since_us);
    }
    let facts = changes(before, &answer);
    state.external_alerts.put(answer.clone());
    let is_own = |plan: &GameDayPlan| {
        (&plan.namespace, &plan.scenario, plan.scenario_generation)
            == (&answer.namespace, &answer.scenario, answer.generation)
    };
    observe_in(state, &facts, &is_own);
    crate::gameday::measure::unnamed_alerts::record(state, &answer, &is_own);
}

fn find<'a>(all: &'a [ExternalAlert], name: &str) -> Option<&'a ExternalAlert> {
    all.iter().find(|alert| alert.name == name)
}

fn changes(before: &[ExternalAlert], answer: &ExternalAlertsRecord) -> Vec<Fact> {
    let namespace = || answer.namespace.clone();
    let name = |alert: &ExternalAlert| Key::from(&format!("{}/{}", answer.source, alert.name));
    let mut facts = Vec::new();
    for gone in before.iter().filter(|known| find(&answer.firing, &known.name).is_none()) {
        facts.push(Fact::AlertResolved { namespace: namespace(), alert: name(gone) });
    }
    for alert in &answer.firing {
        let known = find(before, &alert.name);
        if known.is_none() {
            facts.push(Fact::AlertFired { namespace: namespace(), alert: name(alert) });
        }
        if alert.routed && !known.is_some_and(|known| known.routed) {
            facts.push(Fact::Notified {
                covered_at_us: None,
                namespace: namespace(),
                alert: name(alert),
                receiver: format!("Alertmanager's route for {}", alert.receiver),
                status: STATUS_OK,
                resolved: false,
                at_us: answer.read_at_us,
                fired_at_us: alert.since_us,
            });
        }
    }
    facts
}
