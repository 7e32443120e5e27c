//! Converts times, numbers and counts of runs to JSON, so that they have the same format in all API
//! responses.

use probity_core::account::AccountView;
use probity_proto::reason;
use serde_json::{Value, json};

/// A time as RFC 3339 in UTC with microseconds.
pub(crate) fn rfc3339(us: i64) -> String {
    jiff::Timestamp::from_microsecond(us).map(|t| format!("{t:.6}")).unwrap_or_default()
}

/// A time as JSON, or null for 0, which means that the event has not happened yet.
pub(super) fn time(us: i64) -> Value {
    if us == 0 { Value::Null } else { rfc3339(us).into() }
}

pub(super) fn seconds(us: i64) -> f64 {
    us as f64 / 1e6
}

pub(super) fn seconds_u(us: u64) -> f64 {
    us as f64 / 1e6
}

/// Converts thousandths to a number.
pub(super) fn milli(value: u64) -> f64 {
    value as f64 / 1e3
}

/// Text as JSON, or null if it is empty, so that `compact` drops the field.
pub(super) fn text(value: &str) -> Value {
    if value.is_empty() { Value::Null } else { value.into() }
}

/// Drops null fields: the API omits absent values instead of sending null.
pub(super) fn compact(mut value: Value) -> Value {
    match &mut value {
        Value::Object(map) => {
            map.retain(|_, v| !v.is_null());
            for v in map.values_mut() {
                *v = compact(v.take());
            }
        }
        Value::Array(items) => {
            for item in items {
                *item = compact(item.take());
            }
        }
        _ => {}
    }
    value
}

pub(super) fn account(view: &AccountView) -> Value {
    let missed: serde_json::Map<String, Value> = view
        .missed
        .iter()
        .map(|(number, count)| (reason::from_number(*number as i32).label(), (*count).into()))
        .collect();
    json!({
        "planned": view.planned, "good": view.good, "bad": view.bad, "missed": missed,
        "pending": view.pending, "extra": view.extra, "retried": view.retried,
        "unexplained": view.unexplained,
    })
}
