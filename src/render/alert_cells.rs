//! Cells of the tables about alerts: the answer of each receiver, the acknowledgement of an alert,
//! and the holds on its notifications.

use probity_api::{Alert, AlertState, Delivery, Hold, Outage, OutageState, Undelivered};

use crate::render::cells::{ago, cell, date_time, duration, joined, optional, remaining};

/// The length of an outage: `2m35s`, `at least 2m35s`, `6m, on and off`, or `ongoing`.
pub(crate) fn outage_length(outage: &Outage) -> String {
    match outage.has_length() {
        true => outage.describe_length(&outage_span(outage)),
        false if outage.state == OutageState::Failing => "ongoing".to_owned(),
        false => "unknown".to_owned(),
    }
}

/// The time from the start of an outage to its end, or to its latest bad run.
pub(crate) fn outage_span(outage: &Outage) -> String {
    duration(outage.ended_at.duration_since(outage.started_at).as_secs_f64().floor().max(1.0))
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
        (true, _) if delivery.resolved && delivery.delivered_at.is_some() => {
            cell(delivery.last_status)
        }
        (true, _) if delivery.resolved => match &delivery.unsent_because {
            Some(why) => format!("not sent: {why}"),
            None => "not sent".to_owned(),
        },
        (true, _) if delivery.grouped_by.is_some() && alert.held_by.is_empty() => {
            delivery.unsent_because.as_deref().unwrap_or("waits for its group").to_owned()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_of_one_failed_run_has_no_length_yet() {
        let outage = Outage { state: OutageState::Failing, bad_runs: 1, ..Outage::default() };

        assert_eq!(outage_length(&outage), "ongoing");
    }
}
