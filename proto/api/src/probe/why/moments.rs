//! Writes the times and durations of an explanation.

use jiff::{Timestamp, ZonedDateTime};
use probity_proto::times;

/// A time of day with its zone, and with its date unless that is today.
pub(super) fn moment(at: Timestamp, now: &ZonedDateTime) -> String {
    let at = at.to_zoned_datetime(now.time_zone().clone());
    let format = if at.date() == now.date() { "%H:%M:%S %Z" } else { "%Y-%m-%d %H:%M:%S %Z" };
    at.strftime(format).to_string()
}

pub(super) fn age(at: Timestamp, now: &ZonedDateTime) -> String {
    between(at, now.timestamp())
}

pub(super) fn between(from: Timestamp, to: Timestamp) -> String {
    times::duration(to.duration_since(from).as_secs().max(1).unsigned_abs() * 1_000_000)
}
