//! Computes whether a route with hours is open, and until when.

use jiff::civil::{Date, DateTime};
use jiff::{Timestamp, ToSpan};
use probity_proto::v1::RouteHours;
use probity_proto::v1::resource::Spec;
use probity_resources::Parsed;

use super::cron;

/// From yesterday until the opening after the next, because summer time can skip one.
const SEARCHED_DAYS: usize = 16;

/// Adds a problem for each route whose hours have an unknown time zone.
pub fn check_time_zones(parsed: &mut Parsed) {
    for resource in &parsed.resources {
        if let Some(Spec::Route(route)) = &resource.resource.spec
            && let Some(hours) = &route.hours
            && let Err(message) = cron::zone(&hours.time_zone)
        {
            parsed.problems.push(resource.problem("spec.hours.timeZone", message, cron::ZONE_HINT));
        }
    }
}

/// Returns whether the route is open at `now`, and when these hours end or the next ones begin.
/// Returns `None` if this host does not know the time zone.
pub(crate) fn state_at(hours: &RouteHours, now: Timestamp) -> Option<(bool, Timestamp)> {
    let zone = cron::zone(&hours.time_zone).ok()?;
    let at = |date: Date, minute: u32| {
        let local = DateTime::from(date).checked_add(i64::from(minute).minutes()).ok()?;
        zone.to_timestamp(local).ok()
    };
    let overnight = if hours.until_minute <= hours.from_minute { 24 * 60 } else { 0 };
    let dates = zone.to_datetime(now).date().yesterday().ok()?.series(1.day()).take(SEARCHED_DAYS);
    for date in dates.filter(|d| hours.days & (1 << d.weekday().to_monday_zero_offset()) != 0) {
        let from = at(date, hours.from_minute)?;
        let until = at(date, hours.until_minute + overnight)?;
        if now.max(from) < until {
            return Some(if now < from { (false, from) } else { (true, until) });
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use probity_resources::SourceFile;

    use super::*;

    fn parse(hours: &str) -> Parsed {
        let text = format!(
            "apiVersion: probity/v1\nkind: Route\nmetadata: {{name: a}}\n\
             spec: {{receivers: [a], hours: {{{hours}}}}}"
        );
        let mut parsed =
            probity_resources::parse(&[SourceFile { name: "a.yaml".to_owned(), text }], "default");
        check_time_zones(&mut parsed);
        parsed
    }

    /// The 26th is a Friday, and summer time begins on the 28th.
    #[test]
    fn hours_follow_the_local_calendar() {
        let at = |text: &str| format!("2027-03-{text}Z").parse::<Timestamp>().expect("a time");
        let office = "days: [mon-fri], from: 8:00, until: 18:00";
        for (hours, now, is_open, until) in [
            (office, "26T06:59", false, "26T07:00"),
            (office, "26T07:00", true, "26T17:00"),
            (office, "26T17:00", false, "29T06:00"),
            ("days: [Saturday], from: 22:00, until: 06:00", "28T03:00", true, "28T04:00"),
            ("days: [sat-mon]", "29T12:00", true, "29T22:00"),
            ("from: 02:15, until: 03:00", "28T00:00", false, "29T00:15"),
            ("from: 20:00, until: 24:00", "26T20:00", true, "26T23:00"),
        ] {
            let parsed = parse(&format!("{hours}, timeZone: Europe/Berlin"));
            let Some(Spec::Route(route)) = &parsed.resources[0].resource.spec else { panic!() };
            let found = state_at(route.hours.as_ref().expect("hours"), at(now));
            assert_eq!(found, Some((is_open, at(until))), "{hours} at {now}");
        }
    }

    #[test]
    fn mistake_names_its_field() {
        for (hours, path) in [
            ("from: 8:00", ".timeZone"),
            ("from: 8:00, timeZone: Mars", ".timeZone"),
            ("from: 24:00, timeZone: UTC", ".from"),
            ("until: 8:60, timeZone: UTC", ".until"),
            ("days: [mo], timeZone: UTC", ".days[0]"),
            ("timeZone: UTC", ""),
        ] {
            let paths: Vec<String> = parse(hours).problems.into_iter().map(|p| p.path).collect();
            assert_eq!(paths, [format!("spec.hours{path}")], "{hours}");
        }
    }
}
