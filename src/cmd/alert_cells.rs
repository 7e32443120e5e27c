//! Cells of the tables about alerts: the answer of each receiver, the acknowledgement of an alert,
//! and the holds on its notifications.

use serde_json::Value;

use crate::output::{ago, at, cell, date_time, list, remaining};

/// The time of the next attempt to send a notification.
pub(super) fn next_attempt(item: &Value) -> String {
    if at(item, "status.givenUp") == true {
        return "after `probity receiver test`".to_owned();
    }
    date_time(item, "status.nextAttemptAt")
}

/// The receivers of an alert, and what each one answered.
pub(super) fn deliveries(item: &Value) -> String {
    if !at(item, "status.receivers").is_array() {
        return "-".to_owned();
    }
    let all: Vec<String> = list(item, "status.receivers")
        .map(|r| {
            let answer = match (&r["suppressed"], &r["delivered"]) {
                (Value::Bool(true), _) => "held back".to_owned(),
                (_, Value::Bool(true)) => cell(r, "lastStatus"),
                _ => "not yet".to_owned(),
            };
            format!("{} ({answer})", cell(r, "receiver"))
        })
        .collect();
    match (all.is_empty(), at(item, "status.state") == "pending") {
        // A pending alert has not notified any receiver yet.
        (true, true) => "-".to_owned(),
        (true, false) => "none".to_owned(),
        (false, _) => all.join(", "),
    }
}

/// The person who acknowledged an alert, and how long ago.
pub(super) fn acknowledged(item: &Value) -> String {
    let acknowledged = at(item, "status.acknowledged");
    if acknowledged.is_null() {
        return "-".to_owned();
    }
    format!("{}, {}", cell(acknowledged, "by"), ago(acknowledged, "at"))
}

/// The holds on the notifications of an alert, and when each one ends.
pub(super) fn held_by(alert: &Value) -> String {
    let hold = |hold: &Value| match hold["until"].is_null() {
        true => cell(hold, "what"),
        false => format!("{} (ends in {})", cell(hold, "what"), remaining(hold, "until")),
    };
    let all: Vec<String> = list(alert, "heldBy").map(hold).collect();
    if all.is_empty() { "-".to_owned() } else { all.join("; ") }
}
