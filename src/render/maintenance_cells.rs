//! Formats a maintenance for the command line's tables. Each function returns the text of one table
//! cell: the timing, the selected probes and SLOs, or the effects.

use std::collections::BTreeMap;

use jiff::Timestamp;
use probity_api::{
    Maintenance, MaintenanceBudget, MaintenanceNotifications, MaintenancePhase, MaintenanceProbing,
    Object,
};
use probity_coordinator::maintenance::{describe_window, rough};
use probity_proto::v1::TimeWindow;
use serde::Deserialize;
use serde_json::Value;

use crate::render::cells::{cell, optional, pairs, written};

/// The `spec` as its author wrote it, so a text can also be a number, and a list a single value.
#[derive(Deserialize)]
struct Spec {
    selector: Selector,
    schedule: Schedule,
    notifications: Option<MaintenanceNotifications>,
    budget: Option<MaintenanceBudget>,
    probing: Option<MaintenanceProbing>,
    reason: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Selector {
    names: Option<Value>,
    match_labels: Option<BTreeMap<String, Value>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Schedule {
    time_zone: Option<String>,
}

fn spec(maintenance: &Object<Maintenance>) -> Option<Spec> {
    Spec::deserialize(maintenance.spec.as_ref()?).ok()
}

/// The position of a maintenance in a list: the running ones, the planned ones, and then those that
/// are over. In each group, the one that is nearest to now comes first.
pub(crate) fn rank(status: &Maintenance) -> (u8, i64) {
    let [start, end] = [status.start, status.end].map(|t| t.map_or(0, |time| time.as_second()));
    match status.phase {
        MaintenancePhase::Running => (0, end),
        MaintenancePhase::Planned => (1, start),
        MaintenancePhase::Over | MaintenancePhase::Other(_) => (2, -end),
    }
}

/// Formats the timing of a maintenance for a table:
///
/// - `in 20 min: START to END` if it starts in 20 minutes
/// - `for 20 min: START to END` if it is running and has 20 minutes left
/// - `20 min ago` if it ended 20 minutes ago
pub(crate) fn when(maintenance: &Object<Maintenance>) -> String {
    let Maintenance { phase, start: Some(start), end: Some(end), .. } = &maintenance.status else {
        return "-".to_owned();
    };
    let zone = spec(maintenance).and_then(|spec| spec.schedule.time_zone).unwrap_or_default();
    let window = TimeWindow { start_us: start.as_microsecond(), end_us: end.as_microsecond() };
    let window = describe_window(window, &zone);
    let now = Timestamp::now();
    let from_now = |time: Timestamp| rough(now.duration_since(time).as_secs().unsigned_abs());
    match phase {
        MaintenancePhase::Running => format!("for {}: {window}", from_now(*end)),
        MaintenancePhase::Planned => format!("in {}: {window}", from_now(*start)),
        MaintenancePhase::Over => format!("{} ago", from_now(*end)),
        MaintenancePhase::Other(_) => window,
    }
}

/// Returns the names and labels by which a maintenance selects its probes and SLOs, as text for a
/// table.
pub(crate) fn selects(maintenance: &Object<Maintenance>) -> String {
    let Some(Spec { selector, .. }) = spec(maintenance) else { return "-".to_owned() };
    let names = match &selector.names {
        Some(Value::Array(names)) => names.iter().map(written).collect::<Vec<_>>().join(","),
        one => one.as_ref().map(written).unwrap_or_default(),
    };
    let labels = selector.match_labels.unwrap_or_default();
    let text = pairs(labels.iter().map(|(name, value)| (name, written(value))));
    match (names.is_empty(), labels.is_empty()) {
        (false, false) => format!("{names} with {text}"),
        (false, true) => names,
        (true, _) => text,
    }
}

pub(crate) fn reason(maintenance: &Object<Maintenance>) -> String {
    optional(&spec(maintenance).and_then(|spec| spec.reason).as_ref().map(written))
}

pub(crate) fn effect(maintenance: &Object<Maintenance>) -> String {
    optional(&spec(maintenance).map(|spec| {
        effects(
            &spec.notifications.unwrap_or(MaintenanceNotifications::Suppress),
            &spec.budget.unwrap_or(MaintenanceBudget::Count),
            &spec.probing.unwrap_or(MaintenanceProbing::Continue),
        )
    }))
}

/// What a maintenance does: `no notifications, budget not charged, no probing`.
pub(crate) fn effects(
    notifications: &MaintenanceNotifications,
    budget: &MaintenanceBudget,
    probing: &MaintenanceProbing,
) -> String {
    let effects = [
        (*notifications == MaintenanceNotifications::Suppress).then_some("no notifications"),
        (*budget == MaintenanceBudget::Exclude).then_some("budget not charged"),
        (*probing == MaintenanceProbing::Pause).then_some("no probing"),
    ];
    cell(effects.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn spec_is_shown_in_each_spelling_that_the_parser_takes() {
        for (selector, shown) in [
            (json!({"names": ["web", "db"]}), "web,db"),
            (json!({"names": "web", "matchLabels": null}), "web"),
            (json!({"names": [404], "matchLabels": {"tier": 1}}), "404 with tier=1"),
            (json!({"matchLabels": {"app": "shop"}}), "app=shop"),
        ] {
            let spec =
                json!({"selector": selector, "schedule": {}, "probing": "pause", "reason": 7});
            let maintenance = Object { spec: Some(spec), ..Object::default() };

            assert_eq!(selects(&maintenance), shown);
            assert_eq!(effect(&maintenance), "no notifications, no probing");
            assert_eq!(reason(&maintenance), "7");
        }
    }
}
