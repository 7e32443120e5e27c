//! The time zone in which a receiver gets its texts.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use probity_proto::v1::resource::Spec;
use probity_resources::Parsed;

use crate::calendar::cron;

/// Adds a problem for each receiver with an unknown time zone.
pub fn check_time_zones(parsed: &mut Parsed) {
    for resource in &parsed.resources {
        if let Some(Spec::Receiver(receiver)) = &resource.resource.spec
            && !receiver.time_zone.is_empty()
            && let Err(message) = cron::zone(&receiver.time_zone)
        {
            parsed.problems.push(resource.problem("spec.timeZone", message, cron::ZONE_HINT));
        }
    }
}

/// The function for a `LocalTime`. A zone that this host does not know is UTC, and is named so.
pub(crate) fn offsets(name: &str) -> impl Fn(i64) -> (i32, String) + use<> {
    let zone =
        if name.is_empty() { TimeZone::UTC } else { cron::zone(name).unwrap_or(TimeZone::UTC) };
    move |at_us| {
        let found = zone.to_offset_info(Timestamp::from_microsecond(at_us).unwrap_or_default());
        (found.offset().seconds(), found.abbreviation().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::times::LocalTime;

    use super::*;

    #[test]
    fn time_has_the_offset_and_the_date_of_its_zone() {
        for (zone, time, text) in [
            ("Asia/Kolkata", "2026-12-31T20:00Z", "1 Jan 01:30 IST"),
            ("Europe/Berlin", "2026-10-25T00:30Z", "25 Oct 02:30 CEST"),
            ("Europe/Berlin", "2026-10-25T01:30Z", "25 Oct 02:30 CET"),
            ("", "2026-12-31T20:00Z", "31 Dec 20:00 UTC"),
        ] {
            let at_us = time.parse::<Timestamp>().expect("a time").as_microsecond();

            assert_eq!(LocalTime(&offsets(zone)).moment(at_us, 0), text);
        }
    }
}
