//! Reads the data for the chart that shows when an SLO's error budget was spent.
//!
//! The data for the current window comes from the SLO's ledger, so the chart ends at the same
//! budget that is shown everywhere else. The chart also needs hours before the current window,
//! because the budget on a past day depends on a whole window before that day. The ledger no longer
//! has those hours, so they come from the history of the probe. An SLO on metrics has no such
//! history.

use std::collections::BTreeMap;

use probity_api::History;
use probity_coordinator_node::dates;
use probity_core::{State, path_key, slo};
use probity_pages::surroundings::Spending;
use probity_proto::units::HOUR_US;

use super::status;
use crate::read::convert::timestamp;

/// Returns how an objective has spent its error budget: the bad counts per hour. The result covers
/// its current time window, for example the last 30 days.
pub fn of_slo(state: &State, namespace: &str, name: &str) -> Option<Spending> {
    let (_, spec) = slo::find(state, namespace, name)?;
    let ledger = state.ledgers.get(&path_key([namespace, name]))?;
    let explain = slo::explain(state, namespace, name)?;
    let hourly = ledger.series.iter().find(|series| series.width_us == HOUR_US)?;
    let mut hours: BTreeMap<i64, u64> =
        slo::packing::all(hourly).filter(|b| b.bad > 0).map(|b| (b.index as i64, b.bad)).collect();
    if let Some(series) = &ledger.excluded {
        for bucket in &series.buckets {
            let hour = (bucket.index * series.width_us / HOUR_US) as i64;
            hours.entry(hour).and_modify(|bad| *bad = bad.saturating_sub(bucket.bad));
        }
    }
    let mut hours: Vec<_> = hours.into_iter().collect();
    if explain.end_us.is_some() {
        // A period can begin within an hour. That hour gets what the later ones leave.
        let first = explain.start_us / HOUR_US as i64;
        hours.retain(|(hour, _)| *hour > first);
        let later: u64 = hours.iter().map(|(_, bad)| bad).sum();
        hours.insert(0, (first, explain.window.bad.saturating_sub(later)));
    }
    hours.retain(|(_, bad)| *bad > 0);
    let hours_ahead = (state.calendar().ahead_us() as u64).div_ceil(HOUR_US) as i64;
    hours.iter_mut().for_each(|(hour, _)| *hour -= hours_ahead);
    let read_from_us = ledger.feed.as_ref().map(|feed| feed.read_from_us).filter(|us| *us != 0);
    Some(Spending {
        since: timestamp(read_from_us.unwrap_or(ledger.created_at_us)),
        share_of_count: status::share_of_count(state, namespace, name).unwrap_or(0.0),
        amount_of_count: status::amount(explain.unit, 1),
        hours,
        window_hours: spec.window_us.div_ceil(HOUR_US) as i64,
        period_start: explain.end_us.map(|_| dates::of_ledger(explain.start_us)),
        limits_duration: spec.max_duration_us > 0,
    })
}

/// Extends `spending` into the past. At first, `spending` covers only the SLO's current time
/// window, such as the last 30 days. This function adds the older bad runs from `hours`, which is
/// the probe's hourly history up to now.
pub fn add_earlier(spending: &mut Spending, hours: &History) {
    let first = hours.from.as_second() / 3_600;
    let window_start = first + hours.total.bad.len() as i64 - spending.window_hours;
    let known_from = spending.hours.first().map_or(window_start, |(hour, _)| *hour);
    let wanted = spending.since.as_second() / 3_600..known_from.min(window_start);
    let all = (first..).zip(hours.total.bad.iter().copied());
    spending.hours.extend(all.filter(|(hour, bad)| *bad > 0 && wanted.contains(hour)));
}
