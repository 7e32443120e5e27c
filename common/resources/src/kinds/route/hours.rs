//! Defines `hours:` of a route. The coordinators check the time zone.

use probity_proto::v1::RouteHours;

use crate::define::*;

const DAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
const ALL_DAYS: u32 = 0b111_1111;
const DAY_MINUTES: u32 = 24 * 60;

fields! {
    struct HoursFields {
        /// The days on which the route opens, such as mon-fri or sat. Without it, each day.
        days: Vec<u32> = list_of(1..=7, "days", string(days, "mon-fri")),
        /// When the route opens, such as "08:00". Without it, at midnight.
        from: u32 = string(start_minute, "08:00"),
        /// When the route closes. If this time is not later than `from`, it is on the next day.
        /// Without it, at midnight.
        until: u32 = string(minute, "18:00"),
        /// The time zone, such as Europe/Berlin or UTC.
        time_zone: String = text_like("Europe/Berlin").required(),
    }
    rules [Rule::any_of(&["days", "from", "until"], "needs days, from or until")]
}

pub(crate) fn hours() -> Type<RouteHours> {
    object(|f: HoursFields, _| RouteHours {
        days: f.days.into_iter().reduce(|all, more| all | more).unwrap_or(ALL_DAYS),
        from_minute: f.from,
        until_minute: f.until,
        time_zone: f.time_zone,
    })
}

/// Reads a day or a range of days, as bits. A range can pass the end of the week.
fn days(text: &str) -> Result<u32, String> {
    let day = |name: &str| {
        let name = name.trim().to_ascii_lowercase();
        let found = DAYS.iter().position(|day| name.len() >= 3 && day.starts_with(&name));
        found.ok_or_else(|| format!("invalid day {text:?}: expected for example sat or mon-fri"))
    };
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first = day(first)?;
    let more = (day(last)? + 7 - first) % 7;
    Ok((first..=first + more).map(|day| 1u32 << (day % 7)).sum())
}

fn minute(text: &str) -> Result<u32, String> {
    let read = || {
        let (hour, minute) = text.split_once(':').filter(|(_, minute)| minute.len() == 2)?;
        let minute = minute.parse::<u32>().ok().filter(|minute| *minute < 60)?;
        Some(u32::from(hour.parse::<u8>().ok()?) * 60 + minute).filter(|all| *all <= DAY_MINUTES)
    };
    read().ok_or_else(|| format!("invalid time {text:?}: expected 00:00 to 24:00"))
}

fn start_minute(text: &str) -> Result<u32, String> {
    match minute(text)? {
        DAY_MINUTES => Err("a route cannot open at 24:00: write 00:00".to_owned()),
        minute => Ok(minute),
    }
}
