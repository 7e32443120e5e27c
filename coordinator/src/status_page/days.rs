//! Estimates how long a service was down on each of the last 90 days, from the history of its
//! probes.
//!
//! The estimate is made hour by hour. If 10% of a probe's runs in an hour were bad, the probe was
//! down for 6 minutes. The service gets the downtime of its worst probe in that hour. Failures
//! during a game day count as bad runs. Failures that are excused by a maintenance do not.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use probity_api::History;
use probity_core::{State, checks};
use probity_pages::public::Day;
use probity_proto::v1::{GameDayRecord, ProbeAccount};

use super::config::ServiceConfig;
use crate::api::history::{HistoryOf, Period, histories};
use crate::node::{Node, ProposeError};

const DAYS: i64 = 90;
const HOUR_S: i64 = 3_600;
/// If a probe has fewer bad runs than this in an hour, that hour shows no downtime. The value is 2
/// because, by default, a prober also needs two bad runs to vote "down".
const BAD_RUNS_MIN: u64 = 2;

/// Reads the downtime of a service for each day, oldest first.
pub(super) async fn read(
    node: &Node,
    service: &ServiceConfig,
    zone: &TimeZone,
) -> Result<Vec<Day>, ProposeError> {
    let probes = service.probes().map(|(namespace, probe)| HistoryOf {
        namespace: namespace.to_owned(),
        probe: probe.to_owned(),
        target: None,
    });
    let found =
        histories(node, probes.collect(), Period::newest(DAYS * 24 * HOUR_S, HOUR_S)).await?;
    let service = service.clone();
    let look = node.query(move |state, _| {
        let created: Vec<i64> = service.probes().map(|probe| created_s(state, probe)).collect();
        let felt = state.game_days.iter().filter(|day| was_felt(day, &service));
        (state.now(), created, felt.map(|day| day.injected_at_us).collect::<Vec<_>>())
    });
    let (now_us, created, game_days) = look.await?;
    let now = Timestamp::from_microsecond(now_us).unwrap_or_default();
    let mut days = sum_days(&found, &created, now, zone);
    for at_us in game_days {
        if let Some(day) = day_of(&mut days, at_us / 1_000_000) {
            day.had_game_day = true;
        }
    }
    Ok(days)
}

fn created_s(state: &State, (namespace, probe): (&str, &str)) -> i64 {
    let checks = checks::records_of_probe(state, namespace, probe);
    checks.map(|check| check.created_at_us / 1_000_000).min().unwrap_or_default()
}

/// Whether runs of the service failed during a game day.
fn was_felt(day: &GameDayRecord, service: &ServiceConfig) -> bool {
    let namespace = day.plan.as_ref().map_or("", |plan| &plan.namespace);
    day.accounts.iter().any(|ProbeAccount { probe, start, end, .. }| {
        let has_failed = end.as_ref().map(|end| end.bad) > start.as_ref().map(|start| start.bad);
        has_failed && service.probes().any(|own| own == (namespace, probe))
    })
}

fn day_of(days: &mut [Day], at_s: i64) -> Option<&mut Day> {
    let begun = days.partition_point(|day| day.start.as_second() <= at_s);
    days[..begun].last_mut()
}

fn sum_days(probes: &[History], created_s: &[i64], now: Timestamp, zone: &TimeZone) -> Vec<Day> {
    let today = zone.to_datetime(now).date();
    let dates = (0..DAYS).rev().map(|back| today.saturating_sub(back.days()));
    let starts = dates.filter_map(|date| date.to_zoned(zone.clone()).ok());
    let mut days: Vec<_> =
        starts.map(|at| Day { start: at.timestamp(), ..Day::default() }).collect();
    let Some(first) = probes.first() else { return days };
    for hour in 0..first.total.good.len() {
        let from_s = first.from.as_second() + hour as i64 * HOUR_S;
        let until_s = now.as_second().min(from_s + HOUR_S);
        let outages = probes.iter().zip(created_s).filter_map(|(probe, created_s)| {
            // The hour in which the probe was created, and the current hour, count only in part.
            let from_s = if (from_s..until_s).contains(created_s) { *created_s } else { from_s };
            outage_s(probe, hour, u64::try_from(until_s - from_s).ok()?)
        });
        if let (Some(worst), Some(day)) = (outages.max(), day_of(&mut days, from_s)) {
            *day.down_seconds.get_or_insert(0) += worst;
        }
    }
    days
}

/// Estimates for how many seconds a probe was down in the given hour. Returns `None` if the probe
/// had no runs.
///
/// `length_s` says how many seconds of that hour count. It is 3,600, unless the hour is still in
/// progress or the probe was created during it.
fn outage_s(probe: &History, hour: usize, length_s: u64) -> Option<u64> {
    let count = |runs: &[u64]| runs.get(hour).copied().unwrap_or(0);
    let (runs, bad) = (&probe.total, count(&probe.total.bad));
    let ran = count(&runs.good) + bad + count(&runs.excused);
    match (ran, bad) {
        (0, _) => None,
        (_, ..BAD_RUNS_MIN) => Some(0),
        _ => Some((bad * length_s).div_ceil(ran + count(&runs.missed))),
    }
}

#[cfg(test)]
mod tests {
    use probity_api::Series;

    use super::*;

    #[test]
    fn worst_probe_of_each_hour_counts_on_its_local_day() {
        let at = |text: &str| text.parse::<Timestamp>().expect("a time");
        let probe = |good: [u64; 3], bad: [u64; 3]| History {
            from: at("2026-12-16T21:00:00Z"),
            total: Series { good: good.into(), bad: bad.into(), ..Series::default() },
            ..History::default()
        };
        let probes = [probe([59, 54, 0], [1, 6, 10]), probe([60, 57, 10], [0, 3, 0])];
        let zone = TimeZone::fixed(jiff::tz::offset(1));
        let days = sum_days(&probes, &[0, 0], at("2026-12-16T23:10:00Z"), &zone);
        let newest: Vec<_> = days[87..].iter().map(|day| day.down_seconds).collect();
        assert_eq!(newest, [None, Some(360), Some(600)]);
    }
}
