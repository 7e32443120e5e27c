//! Formats a maintenance for the command line's tables. Each function returns the text of one table
//! cell: the timing, the selected probes and SLOs, or the effects.

use jiff::Timestamp;
use probity_coordinator::maintenance::{describe_window, rough};
use probity_proto::v1::TimeWindow;
use serde_json::Value;

use crate::output::{at, pairs, texts, time_at};

/// Formats the timing of a maintenance for a table:
///
/// - `in 20 min: START to END` if it starts in 20 minutes
/// - `for 20 min: START to END` if it is running and has 20 minutes left
/// - `20 min ago` if it ended 20 minutes ago
pub(super) fn when(item: &Value) -> String {
    let zone = at(item, "spec.schedule.timeZone").as_str().unwrap_or_default();
    let (Some(start), Some(end)) = (time_at(item, "status.start"), time_at(item, "status.end"))
    else {
        return "-".to_owned();
    };
    let window = TimeWindow { start_us: start.as_microsecond(), end_us: end.as_microsecond() };
    let window = describe_window(window, zone);
    let now = Timestamp::now();
    let from_now = |time: Timestamp| rough(now.duration_since(time).as_secs().unsigned_abs());
    match at(item, "status.phase").as_str() {
        Some("running") => format!("for {}: {window}", from_now(end)),
        Some("planned") => format!("in {}: {window}", from_now(start)),
        _ => format!("{} ago", from_now(end)),
    }
}

/// Returns the names and labels by which a maintenance selects its probes and SLOs, as text for a
/// table.
pub(super) fn selects(item: &Value) -> String {
    let names = texts(item, "spec.selector.names").join(",");
    let labels = pairs(item, "spec.selector.matchLabels");
    match (names.is_empty(), labels == "-") {
        (false, false) => format!("{names} with {labels}"),
        (false, true) => names,
        (true, _) => labels,
    }
}

/// What a maintenance does: `no notifications, budget not charged, no probing`.
pub(super) fn effects(item: &Value) -> String {
    let is = |path: &str, word: &str| at(item, path) == word;
    let mut effects = Vec::new();
    if !is("spec.notifications", "deliver") {
        effects.push("no notifications");
    }
    if is("spec.budget", "exclude") {
        effects.push("budget not charged");
    }
    if is("spec.probing", "pause") {
        effects.push("no probing");
    }
    effects.join(", ")
}
