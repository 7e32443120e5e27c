//! Converts the schedule of a maintenance to Unix timestamps, and describes its windows in readable
//! text.
//!
//! The state machine knows neither time zones nor cron, so it must get timestamps in its commands.
//! A one-off window is converted once. For a recurring schedule, the leader keeps computing the
//! next windows (`leader/maintenance.rs`). `probity validate` also uses this module, without a
//! cluster.
//!
//! A local time that daylight saving time skips or repeats is read as `cron.rs` describes.

use std::ops::Range;

use croner::Cron;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use probity_proto::last_release::loose_cron;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{MaintenanceSpec, TimeWindow};
use probity_resources::Parsed;

use crate::calendar::cron::{self, SEARCHED_YEARS};

/// Maximum number of occurrences of a cron pattern that are examined. If that many windows follow
/// each other without a pause, the maintenance counts as endless.
const OCCURRENCES_MAX: usize = 400;
/// The same for a review. A pattern that matches each minute of a tenth of the year still fits.
const PERIOD_OCCURRENCES_MAX: usize = 60_000;
/// Validation of maintenance schedules stops when the parsed files have this many problems.
const PROBLEMS_MAX: usize = 100;
/// The most windows that may begin within a day.
const WINDOWS_PER_DAY_MAX: usize = 24;
/// The maximum length of a one-off maintenance window that has an end time: 31 days. A window with
/// a `duration` has the same limit, but the parser enforces that one.
const WINDOW_MAX: SignedDuration = SignedDuration::from_hours(31 * 24);

/// An error in a schedule, with the path of its field.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ValidationError {
    path: &'static str,
    message: String,
    hint: &'static str,
}

fn error(path: &'static str, message: impl Into<String>, hint: &'static str) -> ValidationError {
    ValidationError { path, message: message.into(), hint }
}

/// Validates the schedule of each maintenance in `parsed`, and adds any errors to
/// `parsed.problems`. If a schedule does not recur, also converts its start and end from text to
/// timestamps.
pub fn resolve_all(parsed: &mut Parsed, now: Timestamp) {
    for resource in &mut parsed.resources {
        if parsed.problems.len() >= PROBLEMS_MAX {
            return;
        }
        let Some(Spec::Maintenance(spec)) = &mut resource.resource.spec else { continue };
        if let Err(ValidationError { path, message, hint }) = resolve(spec, now) {
            parsed.problems.push(resource.problem(path, message, hint));
        }
    }
}

/// Validates the schedule in `spec`. If the schedule does not recur, also converts its start and
/// end from text to timestamps, and stores them in `spec`.
fn resolve(spec: &mut MaintenanceSpec, now: Timestamp) -> Result<(), ValidationError> {
    if !spec.cron.is_empty() {
        return Recurring::of(spec, spec.cron.clone())?.check(now);
    }
    let zone = zone_of(spec)?;
    let start = match spec.start.as_str() {
        "" => None,
        text => Some(time(text, zone.as_ref(), "spec.schedule.start")?),
    };
    let end = match spec.end.as_str() {
        "" => None,
        text => Some(time(text, zone.as_ref(), "spec.schedule.end")?),
    };
    if let Some(end) = end {
        let length = end.duration_since(start.unwrap_or(now.min(end)));
        if start.is_some_and(|start| end <= start) {
            return Err(error("spec.schedule.end", "the end is not after the start", ""));
        }
        if length > WINDOW_MAX {
            return Err(error("spec.schedule.end", "the window is longer than 31d", ""));
        }
    }
    spec.start_us = start.map_or(0, Timestamp::as_microsecond);
    spec.end_us = end.map_or(0, Timestamp::as_microsecond);
    Ok(())
}

/// The time zone of a schedule, if it names one.
fn zone_of(spec: &MaintenanceSpec) -> Result<Option<TimeZone>, ValidationError> {
    let name = &spec.time_zone;
    if name.is_empty() {
        return Ok(None);
    }
    cron::zone(name).map(Some).map_err(|why| error("spec.schedule.timeZone", why, cron::ZONE_HINT))
}

/// Reads a time with an offset, or a local time in `zone`.
fn time(
    text: &str,
    zone: Option<&TimeZone>,
    path: &'static str,
) -> Result<Timestamp, ValidationError> {
    if let Ok(time) = text.parse::<Timestamp>() {
        return Ok(time);
    }
    let Ok(local) = text.parse::<DateTime>() else {
        let hint = "expected for example 2026-12-27T02:00:00+01:00, or 2026-12-27 02:00 with \
                    timeZone";
        return Err(error(path, format!("invalid time {text:?}"), hint));
    };
    let Some(zone) = zone else {
        let message = format!("the time {text:?} has no offset");
        let hint = "add timeZone: Europe/Berlin, or an offset such as +01:00";
        return Err(error(path, message, hint));
    };
    let found = zone.to_ambiguous_timestamp(local);
    let time = match found.offset() {
        // The clocks skip this time. `earlier` is before the change, so take the next change.
        AmbiguousOffset::Gap { .. } => found.earlier().ok().and_then(|before| {
            let change = zone.following(before).next()?;
            Some(change.timestamp())
        }),
        AmbiguousOffset::Unambiguous { .. } | AmbiguousOffset::Fold { .. } => found.earlier().ok(),
    };
    time.ok_or_else(|| error(path, format!("the time {text:?} is out of range"), ""))
}

/// A schedule with recurring windows.
struct Recurring {
    text: String,
    cron: Cron,
    zone: TimeZone,
    length: SignedDuration,
}

impl Recurring {
    fn of(spec: &MaintenanceSpec, text: String) -> Result<Recurring, ValidationError> {
        let cron =
            cron::parse(&text).map_err(|why| error("spec.schedule.cron", why, cron::HINT))?;
        let zone = zone_of(spec)?.unwrap_or(TimeZone::UTC);
        let length_us = i64::try_from(spec.duration_us).unwrap_or(i64::MAX);
        Ok(Recurring { text, cron, zone, length: SignedDuration::from_micros(length_us) })
    }

    /// Returns up to `max` windows that end after `from`. Windows that overlap or touch are merged.
    /// The second value is `false` if the search stopped at `OCCURRENCES_MAX`, so the last window
    /// may be incomplete.
    fn windows(&self, from: Timestamp, max: usize) -> (Vec<TimeWindow>, bool) {
        let mut found: Vec<TimeWindow> = Vec::new();
        let first = from.checked_sub(self.length).unwrap_or(from);
        let mut starts = cron::times_after(&self.cron, first.to_zoned_datetime(self.zone.clone()));
        for _ in 0..OCCURRENCES_MAX {
            let Some(start) = starts.next() else { return (found, true) };
            let start_us = start.as_microsecond();
            let end_us = start_us.saturating_add(self.length.as_micros() as i64);
            let is_full = found.len() == max;
            match found.last_mut() {
                _ if end_us <= from.as_microsecond() => {}
                Some(before) if start_us <= before.end_us => before.end_us = end_us,
                Some(_) if is_full => return (found, true),
                _ => found.push(TimeWindow { start_us, end_us }),
            }
        }
        (found, false)
    }

    fn check(&self, now: Timestamp) -> Result<(), ValidationError> {
        let text = &self.text;
        let (windows, complete) = self.windows(now, WINDOWS_PER_DAY_MAX + 2);
        if windows.is_empty() {
            let message =
                format!("the time {text:?} does not occur in the next {SEARCHED_YEARS} years");
            return Err(error("spec.schedule.cron", message, ""));
        }
        if windows.len() == 1 && !complete {
            let message = "each window begins before the last one has ended: the maintenance would \
                           never end";
            let hint = "expected less than the time between two windows";
            return Err(error("spec.schedule.duration", message, hint));
        }
        let within = |later: &TimeWindow, first: &TimeWindow| {
            later.start_us - first.start_us < SignedDuration::from_hours(24).as_micros() as i64
        };
        // Skip the first window: its real start may be earlier, if it overlaps past windows.
        let rest = windows.get(1..).unwrap_or_default();
        if rest.get(WINDOWS_PER_DAY_MAX).is_some_and(|later| within(later, &rest[0])) {
            let message = format!("more than {WINDOWS_PER_DAY_MAX} windows begin within a day");
            return Err(error("spec.schedule.cron", message, "use fewer, longer windows"));
        }
        Ok(())
    }
}

/// Returns up to `max` windows of a recurring maintenance. Only windows that end after the time
/// `from` are included.
pub(crate) fn windows(spec: &MaintenanceSpec, from: Timestamp, max: usize) -> Vec<TimeWindow> {
    Recurring::of(spec, loose_cron::strict(&spec.cron))
        .map_or_else(|_| Vec::new(), |recurring| recurring.windows(from, max).0)
}

/// Returns the windows of a recurring maintenance that overlap a period. Windows that touch are
/// merged. After `PERIOD_OCCURRENCES_MAX` starts, the rest of the period counts as one window.
pub(crate) fn windows_in(spec: &MaintenanceSpec, period: Range<i64>) -> Vec<TimeWindow> {
    let Ok(recurring) = Recurring::of(spec, loose_cron::strict(&spec.cron)) else {
        return Vec::new();
    };
    let first_us = period.start.saturating_sub_unsigned(spec.duration_us);
    let Ok(first) = Timestamp::from_microsecond(first_us) else { return Vec::new() };
    let starts =
        cron::times_after(&recurring.cron, first.to_zoned_datetime(recurring.zone.clone()));
    let starts_us = starts.map(|start| start.as_microsecond()).take_while(|us| *us < period.end);
    let mut found: Vec<TimeWindow> = Vec::new();
    for (count, start_us) in starts_us.enumerate() {
        if count == PERIOD_OCCURRENCES_MAX {
            found.push(TimeWindow { start_us, end_us: period.end });
            break;
        }
        let end_us = start_us.saturating_add_unsigned(spec.duration_us);
        match found.last_mut() {
            Some(before) if start_us <= before.end_us => before.end_us = end_us,
            Some(_) | None => found.push(TimeWindow { start_us, end_us }),
        }
    }
    found
}

/// Describes the present or next window of a maintenance that is about to be created: `next: Sun
/// 2026-12-27 02:00 to 04:00 Europe/Berlin, in 4 d`.
pub fn describe(spec: &MaintenanceSpec, now: Timestamp) -> String {
    let now_us = now.as_microsecond();
    let window = if spec.cron.is_empty() {
        let start_us = if spec.start_us == 0 { now_us } else { spec.start_us };
        let end_us = match spec.end_us {
            0 => start_us.saturating_add_unsigned(spec.duration_us),
            end_us => end_us,
        };
        Some(TimeWindow { start_us, end_us })
    } else {
        windows(spec, now, 1).pop()
    };
    let Some(window) = window else { return "it has no window".to_owned() };
    let when = describe_window(window, &spec.time_zone);
    let until = |at_us: i64| rough((at_us - now_us).unsigned_abs() / 1_000_000);
    if window.end_us <= now_us {
        format!("its window ended {} ago: {when}", until(window.end_us))
    } else if window.start_us <= now_us {
        format!("now, for {}: {when}", until(window.end_us))
    } else {
        format!("next: {when}, in {}", until(window.start_us))
    }
}

/// Describes a window in a time zone: `Sun 2026-12-27 02:00 to 04:00 Europe/Berlin`.
pub fn describe_window(window: TimeWindow, zone: &str) -> String {
    let found = if zone.is_empty() { None } else { TimeZone::get(zone).ok() };
    let name = if found.is_some() { zone } else { "UTC" };
    let zone = found.unwrap_or(TimeZone::UTC);
    let local = |at_us: i64| {
        Timestamp::from_microsecond(at_us).unwrap_or_default().to_zoned_datetime(zone.clone())
    };
    let (start, end) = (local(window.start_us), local(window.end_us));
    let day = "%a %Y-%m-%d %H:%M";
    let end = end.strftime(if start.date() == end.date() { "%H:%M" } else { day });
    format!("{} to {end} {name}", start.strftime(day))
}

/// Formats a duration, rounded to the last unit that is shown: `1 min 30 s`, `12 h`.
pub fn rough(seconds: u64) -> String {
    // A second unit is shown below 10 of the first.
    let step = [86_400, 3_600, 60].into_iter().find(|size| seconds >= 10 * size).unwrap_or(1);
    match seconds.saturating_add(step / 2) / step * step {
        0 => "0 s".to_owned(),
        rounded => probity_proto::times::duration(rounded.saturating_mul(1_000_000)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    fn recurring(cron: &str, duration_us: u64) -> MaintenanceSpec {
        MaintenanceSpec {
            cron: cron.to_owned(),
            time_zone: "Europe/Berlin".to_owned(),
            duration_us,
            ..MaintenanceSpec::default()
        }
    }

    fn single(start: &str, end: &str, zone: &str) -> MaintenanceSpec {
        MaintenanceSpec {
            start: start.to_owned(),
            end: end.to_owned(),
            time_zone: zone.to_owned(),
            ..MaintenanceSpec::default()
        }
    }

    const MINUTE_US: u64 = 60_000_000;
    const HOUR_US: u64 = 60 * MINUTE_US;

    fn shown(windows: &[TimeWindow]) -> Vec<[String; 2]> {
        let time = |at_us| Timestamp::from_microsecond(at_us).expect("in range").to_string();
        windows.iter().map(|w| [time(w.start_us), time(w.end_us)]).collect()
    }

    #[test]
    fn length_is_the_one_that_was_asked_for() {
        let said = [0, 90, 1_199, 5_400, 7_199, 36 * 3_600].map(rough);
        assert_eq!(said, ["0 s", "1 min 30 s", "20 min", "1 h 30 min", "2 h", "1 d 12 h"]);
    }

    #[test]
    fn windows_follow_the_clocks_of_their_time_zone() {
        // In Berlin, 02:30 does not exist on 2026-03-29, and occurs twice on 2026-10-25.
        for (from, expected) in [
            (
                "2026-03-27T12:00:00Z",
                [
                    ["2026-03-28T01:30:00Z", "2026-03-28T02:30:00Z"],
                    ["2026-03-29T01:00:00Z", "2026-03-29T02:00:00Z"],
                    ["2026-03-30T00:30:00Z", "2026-03-30T01:30:00Z"],
                ],
            ),
            (
                "2026-10-23T12:00:00Z",
                [
                    ["2026-10-24T00:30:00Z", "2026-10-24T01:30:00Z"],
                    ["2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"],
                    ["2026-10-26T01:30:00Z", "2026-10-26T02:30:00Z"],
                ],
            ),
        ] {
            let found = windows(&recurring("30 2 * * *", HOUR_US), at(from), 3);
            assert_eq!(shown(&found), expected.map(|window| window.map(str::to_owned)));
        }
    }

    #[test]
    fn present_window_is_included_and_overlapping_ones_are_joined() {
        let now = at("2026-12-23T12:20:00Z");

        let present = windows(&recurring("0 13 * * *", HOUR_US), now, 1);
        let joined = windows(&recurring("*/10 9 * * *", 15 * MINUTE_US), now, 1);

        assert_eq!(shown(&present), [["2026-12-23T12:00:00Z", "2026-12-23T13:00:00Z"]]);
        assert_eq!(shown(&joined), [["2026-12-24T08:00:00Z", "2026-12-24T09:05:00Z"]]);
    }

    #[test]
    fn local_times_of_a_single_window_follow_the_clocks() {
        for (start, end, zone, expected) in [
            (
                "2026-12-27T02:00:00+01:00",
                "2026-12-27T03:00Z",
                "",
                ["2026-12-27T01:00:00Z", "2026-12-27T03:00:00Z"],
            ),
            (
                "2026-12-27 02:00",
                "2026-12-27 04:00",
                "Europe/Berlin",
                ["2026-12-27T01:00:00Z", "2026-12-27T03:00:00Z"],
            ),
            (
                "2026-03-29 02:30",
                "2026-03-29 04:00",
                "Europe/Berlin",
                ["2026-03-29T01:00:00Z", "2026-03-29T02:00:00Z"],
            ),
            (
                "2026-10-25 02:30",
                "2026-10-25 04:00",
                "Europe/Berlin",
                ["2026-10-25T00:30:00Z", "2026-10-25T03:00:00Z"],
            ),
        ] {
            let mut spec = single(start, end, zone);
            assert_eq!(resolve(&mut spec, at("2026-01-01T00:00:00Z")), Ok(()), "{start}");
            let window = TimeWindow { start_us: spec.start_us, end_us: spec.end_us };
            assert_eq!(shown(&[window]), [expected.map(str::to_owned)], "{start}");
        }
    }

    #[test]
    fn impossible_schedules_are_refused_with_the_reason() {
        for (mut spec, message) in [
            (recurring("0 2 * *", HOUR_US), "invalid cron pattern"),
            (recurring("0 0 2 * * SUN", HOUR_US), "invalid cron pattern"),
            (recurring("61 2 * * *", HOUR_US), "invalid cron pattern"),
            (recurring("0 0 30 2 *", HOUR_US), "does not occur in the next 10 years"),
            (recurring(", 2 5 * FEB", HOUR_US), "a field is empty"),
            (recurring("0 * * * *", HOUR_US), "would never end"),
            (recurring("0 2 * * *", 25 * HOUR_US), "would never end"),
            (recurring("*/30 * * * *", MINUTE_US), "more than 24 windows begin within a day"),
            (single("tomorrow", "2026-12-27T03:00Z", ""), "invalid time \"tomorrow\""),
            (single("2026-12-27 02:00", "2026-12-27T03:00Z", ""), "has no offset"),
            (single("2026-12-27 02:00", "", "Europe/Berln"), "unknown time zone \"Europe/Berln\""),
            (single("2026-12-27", "2026-12-26", "UTC"), "the end is not after the start"),
            (single("2026-12-27", "2027-12-26", "UTC"), "longer than 31d"),
        ] {
            let refused = resolve(&mut spec, at("2026-12-23T12:00:00Z"));
            let reported = refused.as_ref().is_err_and(|error| error.message.contains(message));
            assert!(reported, "{spec:?}: {refused:?}");
        }
        for fine in ["0 * * * *", "0 0 * * MON-FRI", "*/30 8-12 * * *", "0 0 29 2 *"] {
            let mut spec = recurring(fine, 10 * MINUTE_US);
            assert_eq!(resolve(&mut spec, at("2026-12-23T12:00:00Z")), Ok(()), "{fine}");
        }
    }

    #[test]
    fn next_window_is_described_for_people() {
        let now = at("2026-12-23T01:00:00Z");
        let weekly = recurring("0 2 * * SUN", 2 * HOUR_US);
        let long = recurring("0 22 * * SAT", 8 * HOUR_US);
        let started = MaintenanceSpec { duration_us: 20 * MINUTE_US, ..MaintenanceSpec::default() };
        let mut past = single("2026-12-20 02:00", "2026-12-20 04:00", "Europe/Berlin");
        assert_eq!(resolve(&mut past, now), Ok(()));
        for (spec, text) in [
            (weekly, "next: Sun 2026-12-27 02:00 to 04:00 Europe/Berlin, in 4 d"),
            (long, "next: Sat 2026-12-26 22:00 to Sun 2026-12-27 06:00 Europe/Berlin, in 3 d 20 h"),
            (started, "now, for 20 min: Wed 2026-12-23 01:00 to 01:20 UTC"),
            (past, "its window ended 2 d 22 h ago: Sun 2026-12-20 02:00 to 04:00 Europe/Berlin"),
        ] {
            assert_eq!(describe(&spec, now), text);
        }
    }
}
