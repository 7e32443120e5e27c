//! Reads the data for the chart that shows when an SLO's error budget was spent.
//!
//! The data for the current window comes from the SLO's ledger, so the chart ends at the same
//! budget that is shown everywhere else. The chart also needs hours before the current window,
//! because the budget on a past day depends on a whole window before that day. The ledger no longer
//! has those hours, so they come from the history of the probe.

use probity_api::History;
use probity_core::{State, path_key, slo};
use probity_pages::surroundings::Spending;
use probity_proto::v1::Bucket;

use super::convert::timestamp;

const HOUR_US: u64 = 3_600_000_000;

/// Returns how an SLO has spent its error budget: the bad runs per hour. The result covers the
/// SLO's current time window, for example the last 30 days.
pub(crate) fn of_slo(state: &State, namespace: &str, name: &str) -> Option<Spending> {
    let (_, spec) = slo::find(state, namespace, name)?;
    let ledger = state.ledgers.get(&path_key([namespace, name]))?;
    let hourly = ledger.series.iter().find(|series| series.width_us == HOUR_US)?;
    let excluded = ledger.excluded.as_ref().map_or(&[][..], |series| &series.buckets);
    let counted = |hour: &Bucket| {
        let place = excluded.binary_search_by_key(&hour.index, |bucket| bucket.index);
        (hour.index as i64, hour.bad.saturating_sub(place.map_or(0, |place| excluded[place].bad)))
    };
    Some(Spending {
        since: timestamp(ledger.created_at_us),
        share_of_run: slo::share_of_budget_ppm(state, namespace, name, 1_000_000)? as f64 / 1e12,
        hours: hourly.buckets.iter().map(counted).filter(|(_, bad)| *bad > 0).collect(),
        window_hours: spec.window_us.div_ceil(HOUR_US) as i64,
        limits_duration: spec.max_duration_us > 0,
    })
}

/// Extends `spending` into the past. At first, `spending` covers only the SLO's current time
/// window, such as the last 30 days. This function adds the older bad runs from `hours`, which is
/// the probe's hourly history up to now.
pub(crate) fn add_earlier(spending: &mut Spending, hours: &History) {
    let first = hours.from.as_second() / 3_600;
    let window_start = first + hours.total.bad.len() as i64 - spending.window_hours;
    let known_from = spending.hours.first().map_or(window_start, |(hour, _)| *hour);
    let wanted = spending.since.as_second() / 3_600..known_from.min(window_start);
    let all = (first..).zip(hours.total.bad.iter().copied());
    spending.hours.extend(all.filter(|(hour, bad)| *bad > 0 && wanted.contains(hour)));
}
