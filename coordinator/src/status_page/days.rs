//! Computes how long a service was down on each of the last 90 days, from the history of its
//! probes.
//!
//! A service is down while any of its probes is. Estimates have no exact times, so of those only
//! the worst counts in each hour. Failures during a game day count as bad runs. Failures that are
//! excused by a maintenance do not.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use probity_api::History;
use probity_coordinator_api::histories;
use probity_coordinator_api::history::{HistoryOf, Period};
use probity_coordinator_api::timing;
use probity_coordinator_node::dates;
use probity_coordinator_node::{Node, ProposeError};
use probity_pages::public::Day;
use probity_pages::{Downtime, Timing};
use probity_proto::v1::{GameDayRecord, ProbeAccount, PublicService};

use super::config::probes;

const DAYS: i64 = 90;
const HOUR_S: i64 = 3_600;
/// If a probe has fewer bad runs than this in an hour, and no incident, that hour shows no
/// downtime. The value is 2 because, by default, a prober also needs two bad runs to vote "down".
const BAD_RUNS_MIN: u64 = 2;

/// Reads the downtime of a service for each day, oldest first, and its uptime in all these days.
pub(super) async fn read(
    node: &Node,
    service: &PublicService,
    zone: &TimeZone,
) -> Result<(Vec<Day>, Option<f64>), ProposeError> {
    let of = probes(service).map(|(namespace, probe)| HistoryOf {
        namespace: namespace.to_owned(),
        probe: probe.to_owned(),
        target: None,
    });
    let found = histories(node, of.collect(), Period::newest(DAYS * 24 * HOUR_S, HOUR_S)).await?;
    let service = service.clone();
    let look = node.query(move |state, _| {
        let timings = probes(&service).map(|(of, probe)| timing::of_probe(state, of, probe));
        let felt = state.game_days.iter().filter(|day| was_felt(day, &service));
        let game_days: Vec<i64> = felt.map(|day| day.injected_at_us).collect();
        (state.now(), timings.collect::<Vec<_>>(), game_days)
    });
    let (now_us, timings, game_days) = look.await?;
    let now = dates::timestamp(now_us);
    let (mut days, uptime) = sum_days(&found, &timings, now, zone);
    for at_us in game_days {
        if let Some(day) = day_of(&days, dates::date_us(at_us) / 1_000_000) {
            days[day].had_game_day = true;
        }
    }
    Ok((days, uptime))
}

/// Whether runs of the service failed during a game day.
fn was_felt(day: &GameDayRecord, service: &PublicService) -> bool {
    let namespace = day.plan.as_ref().map_or("", |plan| &plan.namespace);
    day.accounts.iter().any(|ProbeAccount { probe, start, end, .. }| {
        let has_failed = end.as_ref().map(|end| end.bad) > start.as_ref().map(|start| start.bad);
        has_failed && probes(service).any(|own| own == (namespace, probe))
    })
}

/// The index of the day that contains a time.
fn day_of(days: &[Day], at_s: i64) -> Option<usize> {
    days.partition_point(|day| day.start.as_second() <= at_s).checked_sub(1)
}

fn sum_days(
    probes: &[History],
    timings: &[Timing],
    now: Timestamp,
    zone: &TimeZone,
) -> (Vec<Day>, Option<f64>) {
    let today = zone.to_datetime(now).date();
    let dates = (0..DAYS).rev().map(|back| today.saturating_sub(back.days()));
    let starts = dates.filter_map(|date| date.to_zoned(zone.clone()).ok());
    let mut days: Vec<_> =
        starts.map(|at| Day { start: at.timestamp(), ..Day::default() }).collect();
    let Some(first) = probes.first() else { return (days, None) };
    let downtimes: Vec<_> = probes.iter().zip(timings).map(|(p, t)| downtimes(p, t)).collect();
    let mut sums: Vec<Option<Downtime>> = vec![None; days.len()];
    for hour in 0..first.total.good.len() {
        let from_s = first.from.as_second() + hour as i64 * HOUR_S;
        let of_probes = downtimes.iter().map(|hours| *hours.get(hour)?).zip(timings);
        let known: Vec<_> = of_probes.filter_map(|(down, timing)| Some((down?, timing))).collect();
        if let (Some(down), Some(day)) = (of_service(&known, from_s), day_of(&days, from_s)) {
            sums[day] = Some(sums[day].unwrap_or_default().plus(down));
        }
    }
    for (day, sum) in days.iter_mut().zip(&sums) {
        day.down_seconds = sum.map(Downtime::whole_seconds);
        day.is_estimate = sum.is_some_and(|sum| sum.is_estimate);
    }
    let total = sums.into_iter().flatten().reduce(Downtime::plus);
    // The run of a daily job stands for the same day as the hours of the other probes.
    let watched = downtimes.iter().map(|of| of.iter().flatten().map(|h| h.watched_seconds).sum());
    let watched_seconds = watched.fold(0.0, f64::max);
    (days, total.map(|total| Downtime { watched_seconds, ..total }.uptime()))
}

/// The downtime of a service in the hour that begins at `from_s`, from that of its probes.
fn of_service(probes: &[(Downtime, &Timing)], from_s: i64) -> Option<Downtime> {
    let worst =
        probes.iter().map(|(down, _)| *down).max_by(|a, b| a.seconds.total_cmp(&b.seconds))?;
    let exact = probes.iter().filter(|(down, _)| down.seconds > 0.0 && !down.is_estimate);
    let exact: Vec<&Timing> = exact.map(|(_, timing)| *timing).collect();
    let seconds = Timing::any_down_seconds(&exact, from_s as f64).max(worst.seconds);
    Some(Downtime { seconds, ..worst })
}

/// The downtime of a probe in each hour, without the single bad runs of probers.
fn downtimes(probe: &History, timing: &Timing) -> Vec<Option<Downtime>> {
    let without_single = |(down, bad): (Option<Downtime>, &u64)| match down? {
        down if down.is_estimate && !timing.is_job && *bad < BAD_RUNS_MIN => {
            Some(Downtime { watched_seconds: down.watched_seconds, ..Downtime::default() })
        }
        down => Some(down),
    };
    timing.downtimes(probe).into_iter().zip(&probe.total.bad).map(without_single).collect()
}

#[cfg(test)]
mod tests {
    use probity_api::Series;

    use super::*;

    #[test]
    fn one_failed_run_of_a_daily_job_costs_a_day() {
        let from = "2026-12-13T00:00:00Z".parse::<Timestamp>().expect("a time");
        let at = |hours: &[usize]| (0..96).map(|hour| u64::from(hours.contains(&hour))).collect();
        let job = Series { good: at(&[0, 24, 72]), bad: at(&[48]), ..Series::default() };
        let web = Series { good: vec![60; 96], bad: vec![0; 96], ..Series::default() };
        let probes = [web, job].map(|total| History { from, total, ..History::default() });
        let daily = Timing { interval_seconds: 86_400.0, is_job: true, ..Timing::default() };
        let timings = [Timing::default(), daily];

        let (_, uptime) = sum_days(&probes, &timings, from + 96.hours(), &TimeZone::UTC);

        assert_eq!(uptime.map(|share| (share * 1e3).round()), Some(750.0));
    }

    #[test]
    fn service_is_down_while_any_of_its_probes_is() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let [first, second] = [at(0)..at(100), at(60)..at(160)]
            .map(|outage| Timing { outages: vec![outage], ..Timing::default() });
        let down = Downtime { seconds: 100.0, ..Downtime::default() };

        let both = of_service(&[(down, &first), (down, &second)], 0);

        assert_eq!(both.map(Downtime::whole_seconds), Some(160));
    }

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
        let timings = [Timing::default(), Timing::default()];
        let (days, uptime) = sum_days(&probes, &timings, at("2026-12-16T23:10:00Z"), &zone);
        let newest: Vec<_> = days[87..].iter().map(|day| day.down_seconds).collect();
        assert_eq!(newest, [None, Some(360), Some(600)]);
        assert_eq!(uptime.map(|share| (share * 1e3).round()), Some(877.0), "16 of 130 minutes");
    }
}
