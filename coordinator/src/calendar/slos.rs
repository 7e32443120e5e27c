//! Checks the calendars of SLOs. The parser cannot do that, because time zones are files of a host.

use probity_proto::v1::resource::Spec;
use probity_resources::Parsed;

use crate::calendar::cron;

/// Adds a problem for each SLO whose calendar has an unknown time zone.
pub fn check_time_zones(parsed: &mut Parsed) {
    for resource in &parsed.resources {
        if let Some(Spec::Slo(slo)) = &resource.resource.spec
            && let Some(calendar) = &slo.calendar
            && let Err(message) = cron::zone(&calendar.time_zone)
        {
            let path = "spec.timeWindow[0].calendar.timeZone";
            parsed.problems.push(resource.problem(path, message, cron::ZONE_HINT));
        }
    }
}
