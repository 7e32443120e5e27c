//! Reads the alerts of other systems, which a scenario names as `SOURCE/NAME`.
//!
//! The leader asks each source, and commits its answer (`external_answers.rs`). Without a recent
//! answer, an alert is unknown (rule R15).

use probity_proto::footprint;
use probity_proto::v1::*;

use crate::state::State;
use crate::table::{number_key, path_key};

/// An answer counts for this long, which covers the election of a leader.
pub(super) const FRESH_US: i64 = 10 * 1_000_000;

fn record<'a>(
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
pub(super) fn reading(state: &State, day: &GameDayRecord, alert: &str) -> Option<Reading> {
    Some(match fires(state, day, alert)? {
        Ok(true) => Reading::Bad,
        Ok(false) => Reading::Good,
        Err(_) => Reading::Unknown,
    })
}

/// Says that an alert is unknown. For an alert of another system, also says why.
pub(super) fn no_data(state: &State, day: &GameDayRecord, alert: &str) -> String {
    match fires(state, day, alert) {
        Some(Err(why)) => format!("alert {alert} has no data ({why})"),
        Some(Ok(_)) | None => format!("alert {alert} has no data"),
    }
}

/// Whether each source was asked after `at_us`.
pub(super) fn is_read_after(state: &State, plan: &GameDayPlan, at_us: i64) -> bool {
    let mut answers = plan.alert_sources.iter().filter_map(|s| record(state, plan, &s.name));
    answers.all(|answer| answer.read_at_us > at_us)
}

/// Says what "paged" means for an alert of another system.
pub(super) fn told_note(plan: &GameDayPlan, alert: &str) -> Option<String> {
    footprint::external(&plan.alert_sources, alert)?;
    Some("active in Alertmanager; its group_wait and delivery are not seen".to_owned())
}

/// Says why a source told nobody of an alert that fired. `None` for an alert of Probity.
pub(super) fn why_untold(plan: &GameDayPlan, alert: &str) -> Option<String> {
    footprint::external(&plan.alert_sources, alert)?;
    Some(format!("{alert} fired, but nobody was told: Alertmanager silenced or inhibited it"))
}
