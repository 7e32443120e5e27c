//! Cells of the tables about alerts: the answer of each receiver, the acknowledgement of an alert,
//! and the holds on its notifications.

use probity_api::{Alert, AlertState, Delivery, Hold, Outage, Undelivered};

use crate::render::cells::{ago, cell, date_time, duration, joined, optional, remaining};

/// The length of an outage: `2m35s`, `at least 2m35s`, or `3m in 2 outages`.
pub(crate) fn outage_length(outage: &Outage) -> String {
    let least = if outage.end_unseen { "at least " } else { "" };
    let length = duration(outage.seconds.floor().max(1.0));
    match outage.relapses {
        0 => format!("{least}{length}"),
        relapses => format!("{least}{length} in {} outages", relapses + 1),
    }
}

/// The time of the next attempt to send a notification.
pub(crate) fn next_attempt(notification: &Undelivered) -> String {
    if notification.given_up && notification.next_attempt_at.is_none() {
        return "after `probity receiver test`".to_owned();
    }
    date_time(notification.next_attempt_at)
}

/// The receivers of an alert, and what each one answered.
pub(crate) fn deliveries(alert: &Alert) -> String {
    // A pending alert has not notified any receiver yet.
    if alert.receivers.is_empty() && alert.state != AlertState::Pending {
        return "none".to_owned();
    }
    let answer = |delivery: &Delivery| match (delivery.suppressed, delivery.delivered) {
        (true, _) if delivery.grouped_by.is_some() && alert.held_by.is_empty() => {
            "waits for its group".to_owned()
        }
        (false, true) if delivery.covered => "knows of the incident".to_owned(),
        (true, _) => "held back".to_owned(),
        (false, true) => cell(delivery.last_status),
        (false, false) => "not yet".to_owned(),
    };
    joined(alert.receivers.iter().map(|d| format!("{} ({})", d.receiver, answer(d))), ", ")
}

/// The person who acknowledged an alert, and how long ago.
pub(crate) fn acknowledged(alert: &Alert) -> String {
    optional(&alert.acknowledged.as_ref().map(|a| format!("{}, {}", cell(&a.by), ago(a.at))))
}

/// The holds on the notifications of an alert, and when each one ends.
pub(crate) fn held_by(holds: &[Hold]) -> String {
    let hold = |hold: &Hold| match hold.until {
        Some(until) => format!("{} (ends in {})", hold.what, remaining(until)),
        None => hold.what.clone(),
    };
    joined(holds.iter().map(hold), "; ")
}
