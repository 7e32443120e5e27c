//! Computes how long a service was down on each of the last 90 days, from the history of its
//! probes.
//!
//! A service is down while any of its probes is. Estimates have no exact times, so of those only
//! the worst counts in each hour. Failures during a game day count as bad runs. Failures that are
//! excused by a maintenance do not.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use probity_api::History;
use probity_coordinator_api::history::{HistoryOf, Period};
use probity_coordinator_api::{GameDaySearch, histories};
use probity_coordinator_node::dates;
use probity_coordinator_node::{Node, ProposeError};
use probity_core::checks;
use probity_core::history::archive::Names;
use probity_pages::Downtime;
use probity_pages::public::{Day, ServiceOutage};
use probity_proto::v1::{GameDayRecord, ProbeAccount, PublicService};

use super::config::probes;
use super::outages;

const DAYS: i64 = 90;
const HOUR_S: i64 = 3_600;
/// The page marks this many archived game days of a service: one in each hour.
const GAME_DAYS_MAX: usize = DAYS as usize * 24;

/// The last 90 days of a service.
pub(super) struct Past {
    /// The downtime on each day, oldest first.
    pub(super) days: Vec<Day>,
    pub(super) uptime: Option<f64>,
    pub(super) outages: Vec<ServiceOutage>,
}

pub(super) async fn read(
    node: &Node,
    service: &PublicService,
    zone: &TimeZone,
) -> Result<Past, ProposeError> {
    let of = probes(service).map(|(namespace, probe)| HistoryOf {
        namespace: namespace.to_owned(),
        probe: probe.to_owned(),
        target: Some(service.target.clone()).filter(|key| !key.is_empty()),
    });
    let found = histories(node, of.collect(), Period::newest(DAYS * 24 * HOUR_S, HOUR_S)).await?;
    let service = service.clone();
    let look = node.query(move |state, _| {
        let mut names = Names::default();
        for (namespace, probe) in probes(&service) {
            names.add(state, namespace, &format!("Probe/{probe}"));
        }
        let recent = Vec::from_iter(state.game_days.iter().filter_map(|d| felt_time(d, &names)));
        let since_us = state.now() - DAYS * 24 * HOUR_S * 1_000_000;
        let archived = GameDaySearch::new(state, &names, since_us..i64::MAX);
        let own = probes(&service).filter_map(|(namespace, probe)| {
            checks::records_of_probe(state, namespace, probe).next()
        });
        let interval_us = own.map(|check| check.interval_us).max().unwrap_or(0);
        (state.now(), interval_us, names, recent, archived)
    });
    let (now_us, interval_us, names, mut game_days, archived) = look.await?;
    let convert = move |day: &GameDayRecord| felt_time(day, &names);
    game_days.extend(archived.find(node, GAME_DAYS_MAX, convert).await?);
    let now = dates::timestamp(now_us);
    let (mut days, uptime) = sum_days(&found, now, zone);
    let mut outages = outages::of_service(&found, interval_us as i64);
    for (at_us, ended_us) in game_days {
        let start = dates::timestamp(at_us);
        let end = if ended_us == 0 { now } else { dates::timestamp(ended_us) };
        for outage in &mut outages {
            outage.had_game_day |= outage.start <= end && start <= outage.end;
        }
        if let Some(day) = day_of(&days, dates::date_us(at_us) / 1_000_000) {
            days[day].had_game_day = true;
        }
    }
    Ok(Past { days, uptime, outages })
}

/// The start and the end of a game day, if runs of one of the named probes failed in it.
fn felt_time(day: &GameDayRecord, names: &Names) -> Option<(i64, i64)> {
    let namespace = &day.plan.as_ref()?.namespace;
    let was_felt = day.accounts.iter().any(|ProbeAccount { probe, start, end, .. }| {
        let has_failed = end.as_ref().map(|end| end.bad) > start.as_ref().map(|start| start.bad);
        has_failed && names.had_at(namespace, &format!("Probe/{probe}"), day.started_at_us)
    });
    was_felt.then_some((day.injected_at_us, day.ended_at_us))
}

/// The index of the day that contains a time.
fn day_of(days: &[Day], at_s: i64) -> Option<usize> {
    days.partition_point(|day| day.start.as_second() <= at_s).checked_sub(1)
}

fn sum_days(probes: &[History], now: Timestamp, zone: &TimeZone) -> (Vec<Day>, Option<f64>) {
    let today = zone.to_datetime(now).date();
    let dates = (0..DAYS).rev().map(|back| today.saturating_sub(back.days()));
    let starts = dates.filter_map(|date| date.to_zoned_datetime(zone.clone()).ok());
    let mut days: Vec<_> =
        starts.map(|at| Day { start: at.timestamp(), ..Day::default() }).collect();
    let Some(first) = probes.first() else { return (days, None) };
    let all = Vec::from_iter(probes);
    let mut total = Downtime::default();
    let mut sums: Vec<Option<Downtime>> = vec![None; days.len()];
    for hour in 0..first.total.watched_seconds.len() {
        let Some(down) = Downtime::of_any(&all, hour) else { continue };
        total = total.plus(down);
        let Some(day) = day_of(&days, first.from.as_second() + hour as i64 * HOUR_S) else {
            continue;
        };
        // A single bad run costs uptime, but users are not told of an outage.
        let felt = Vec::from_iter(probes.iter().filter(|probe| !Downtime::is_blip(probe, hour)));
        let shown = Downtime::of_any(&felt, hour).unwrap_or_default();
        sums[day] = Some(sums[day].unwrap_or_default().plus(shown));
    }
    for (day, sum) in days.iter_mut().zip(&sums) {
        day.down_seconds = sum.map(Downtime::whole_seconds);
        day.is_estimate = sum.is_some_and(|sum| sum.is_estimate);
    }
    (days, probity_api::uptime(total.seconds, total.watched_seconds))
}

#[cfg(test)]
mod tests {
    use probity_api::Series;

    use super::*;

    /// Three hours of a probe that runs each minute.
    fn probe(good: [u64; 3], bad: [u64; 3]) -> History {
        let total = Series {
            watched_seconds: good
                .iter()
                .zip(bad)
                .map(|(good, bad)| (60 * (good + bad)) as f64)
                .collect(),
            down_seconds: bad.map(|bad| (60 * bad) as f64).into(),
            bad: bad.into(),
            ..Series::default()
        };
        let from = "2026-12-16T21:00:00Z".parse().expect("a time");
        History { from, step_seconds: HOUR_S, total, ..History::default() }
    }

    fn newest_days(probes: &[History]) -> (Vec<Option<u64>>, Option<f64>) {
        let zone = TimeZone::fixed(jiff::tz::offset(1));
        let (days, uptime) = sum_days(probes, probes[0].from + 130.minutes(), &zone);
        (days[87..].iter().map(|day| day.down_seconds).collect(), uptime)
    }

    #[test]
    fn worst_probe_of_each_hour_counts_on_its_local_day() {
        let (days, uptime) =
            newest_days(&[probe([59, 54, 0], [1, 6, 10]), probe([60, 57, 10], [0, 3, 0])]);

        assert_eq!(days, [None, Some(360), Some(600)]);
        assert_eq!(uptime.map(|share| (share * 1e3).round()), Some(869.0), "17 of 130 minutes");
    }

    #[test]
    fn service_has_the_uptime_of_its_only_probe() {
        let probes = [probe([59, 54, 0], [1, 6, 10])];

        assert_eq!(newest_days(&probes).1, probes[0].total.uptime(3));
    }

    #[test]
    fn only_run_counts_if_it_is_bad() {
        let (days, uptime) = newest_days(&[probe([0; 3], [0, 0, 1])]);

        assert_eq!(days, [None, None, Some(60)]);
        assert_eq!(uptime, Some(0.0));
    }
}
