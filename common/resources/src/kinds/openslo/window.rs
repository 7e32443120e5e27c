//! Defines the time window of an SLO, and reads OpenSLO's durations.

use std::ops::RangeInclusive;

use jiff::civil::DateTime;
use probity_proto::units;
use probity_proto::units::DAY_US;
use probity_proto::v1::Calendar;

use crate::define::shape::{Format, Shape, TextShape};
use crate::define::*;

/// OpenSLO's units that are longer than a week, with their months and their usual days.
const LONG_UNITS: [(char, u64, u64); 3] = [('M', 1, 30), ('Q', 3, 90), ('Y', 12, 365)];
/// The years in which a calendar can start. Earlier zone data is not reliable.
const YEARS: RangeInclusive<i16> = 1970..=2999;

#[derive(Clone)]
pub(super) struct Window {
    /// With a calendar, the usual length of a period.
    pub(super) length_us: u64,
    pub(super) calendar: Option<Calendar>,
}

/// A duration in OpenSLO's units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Length {
    /// A month counts as 30 days, a quarter as 90 and a year as 365.
    pub(super) us: u64,
    /// 0 unless the unit is M, Q or Y.
    months: u64,
}

/// A duration between two others. Besides the usual units, it can use M, Q and Y.
pub(super) fn length_in(min: &str, max: &str, example: &'static str) -> Type<Length> {
    let range = format!("{min} to {max}");
    let range_us = duration().value_of(min)..=duration().value_of(max);
    let shape =
        TextShape { format: Format::String, example, range: range.clone(), ..TextShape::default() };
    scalar(Shape::Text(shape), move |text| {
        let length = Some(length(text)?).filter(|length| range_us.contains(&length.us));
        length.ok_or_else(|| format!("{text} is out of range (expected {range})"))
    })
}

fn length(text: &str) -> Result<Length, String> {
    let long = LONG_UNITS.iter().find_map(|(unit, months, days)| {
        let count: u64 = text.strip_suffix(*unit)?.parse().ok()?;
        Some(Length { us: count.checked_mul(days * DAY_US)?, months: count * months })
    });
    match long {
        Some(length) => Ok(length),
        None => Ok(Length { us: units::parse_duration(text)?, months: 0 }),
    }
}

fields! {
    struct WindowFields {
        /// The length, such as 28d. It can also use M, Q and Y. In a rolling window, these are 30,
        /// 90 and 365 days; with calendar, they are months, quarters and years.
        duration: Option<Length> = length_in("1h", "400d", "28d").required(),
        /// Whether the window always ends now.
        _is_rolling: bool = flag().by_default("true, unless calendar is given"),
        /// Makes the window calendar-aligned: it restarts with a full budget after each duration.
        calendar: Option<CalendarFields> = object(as_written::<CalendarFields>),
    }
    rules [
        Rule::any_of(&["isRolling: true", "calendar"], "is missing")
            .with("isRolling")
            .at("calendar")
            .hint("a window that is not rolling needs calendar: {startTime, timeZone}"),
        Rule::excludes("calendar", &["isRolling: true"])
            .hint("a window with a calendar is not rolling: keep one"),
    ]
}

fields! {
    struct CalendarFields {
        /// The start of any one period in timeZone, such as 2026-01-01 00:00:00. The time of day
        /// must be a multiple of 15 minutes.
        start_time: String = string(start_time, "2026-01-01 00:00:00").required(),
        /// The time zone, such as Europe/Berlin or UTC.
        time_zone: String = text_like("UTC").required(),
    }
}

pub(super) fn window() -> Type<Window> {
    object(lower).flatten()
}

fn lower(f: WindowFields, errors: &mut ValidationErrors) -> Option<Window> {
    let Length { us, months } = f.duration.filter(|_| f.here.keeps_rules)?;
    if f.calendar.is_some() && us % DAY_US != 0 {
        let message = format!("{} is not a whole number of days", units::format_duration(us));
        let hint = "with calendar, expected for example 1d, 1w, 1M, 1Q or 1Y";
        f.here.reject(errors, "duration", message, hint);
    }
    let calendar = f.calendar.map(|calendar| Calendar {
        start: calendar.start_time,
        time_zone: calendar.time_zone,
        months: months as u32,
        days: if months == 0 { (us / DAY_US) as u32 } else { 0 },
    });
    Some(Window { length_us: us, calendar })
}

/// Reads a local time, and returns it in OpenSLO's spelling.
fn start_time(text: &str) -> Result<String, String> {
    let spaced = text.trim().replacen('T', " ", 1);
    let formats = ["%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%d"];
    let time = formats.into_iter().find_map(|format| DateTime::strptime(format, &spaced).ok());
    let Some(time) = time.filter(|time| YEARS.contains(&time.year())) else {
        return Err(format!(
            "invalid time {text:?}: expected for example 2026-01-01 00:00:00, without an offset \
             and not before {}",
            YEARS.start()
        ));
    };
    if time.minute() % 15 != 0 || time.second() != 0 {
        return Err(format!(
            "a period cannot begin at {}: expected a multiple of 15 minutes, such as 00:00:00 or \
             12:30:00",
            time.time()
        ));
    }
    Ok(time.strftime(formats[0]).to_string())
}
