//! Plans the periods of SLOs with a calendar while this coordinator is the leader.
//!
//! The core knows no time zones, so the leader commits the edges of the periods in advance. Each
//! edge is computed from the calendar's start. So months that begin on the 31st return to that day
//! after February, and a day with 23 hours does not shift the following ones.

use std::time::Duration;

use jiff::civil::DateTime;
use jiff::{Span, Timestamp};
use probity_coordinator_node::dates;
use probity_coordinator_node::look_timer::LookTimer;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::bounds::OBJECTIVES_MAX;
use probity_core::slo::periods::{Unplanned, unplanned};
use probity_proto::v1::command::Op;
use probity_proto::v1::{Calendar, PeriodPlan, PlanPeriods};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::calendar::cron;

/// How often the leader checks whether resources have changed.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often the leader checks whether more periods must be planned, if no resource changes.
const PLAN_EVERY: Duration = Duration::from_secs(30);
/// How many periods after the present one are planned.
const AHEAD: i64 = 3;

/// Plans periods while this member leads.
pub(crate) async fn run(node: Node, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    let rounds = async {
        // The resource revision for which all periods are planned, and when to check again.
        let mut planned: Option<(u64, Instant)> = None;
        loop {
            timer.wait(planned.is_none()).await;
            if !node.leadership.borrow().leading {
                planned = None;
                continue;
            }
            let Ok(revision) = node.query(|state, _| state.meta().resource_revision).await else {
                continue;
            };
            if planned.is_none_or(|(seen, until)| seen != revision || Instant::now() >= until) {
                let done = plan_all(&node).await.ok();
                planned = done.map(|()| (revision, Instant::now() + PLAN_EVERY));
            }
        }
    };
    stop.run_until_cancelled(rounds).await;
}

async fn plan_all(node: &Node) -> Result<(), ProposeError> {
    let now_us = node.now_us();
    let without_edges = |Unplanned { namespace, name, calendar }: Unplanned<'_>| PeriodPlan {
        namespace: namespace.to_owned(),
        slo: name.to_owned(),
        calendar: Some(calendar.clone()),
        edges_us: Vec::new(),
    };
    let look = move |state: &State, _: &Live<'_>| {
        unplanned(state, now_us).map(without_edges).collect::<Vec<_>>()
    };
    let mut plans = node.query(look).await?;
    plans.retain_mut(|plan| {
        match plan.calendar.as_ref().map(|calendar| edges(calendar, dates::date_us(now_us))) {
            Some(Ok(edges_us)) => plan.edges_us = edges_us,
            Some(Err(error)) => {
                let slo = format!("{}/{}", plan.namespace, plan.slo);
                tracing::warn!(slo, error, "could not plan the periods of an SLO");
            }
            None => {}
        }
        !plan.edges_us.is_empty()
    });
    for plans in plans.chunks(OBJECTIVES_MAX) {
        node.propose(Node::command(Op::PlanPeriods(PlanPeriods { plans: plans.to_vec() }))).await?;
    }
    Ok(())
}

/// The edges from the start of the previous period to the end of the last one that is planned.
fn edges(calendar: &Calendar, now_us: i64) -> Result<Vec<i64>, String> {
    let zone = cron::zone(&calendar.time_zone)?;
    let (months, days) = (i64::from(calendar.months), i64::from(calendar.days));
    let compute = || {
        let start: DateTime = calendar.start.parse()?;
        let edge = |number: i64| -> Result<i64, jiff::Error> {
            let span = Span::new().try_months(number * months)?.try_days(number * days)?;
            Ok(zone.to_timestamp(start.checked_add(span)?)?.as_microsecond())
        };
        let today = zone.to_datetime(Timestamp::from_microsecond(now_us)?).date();
        let month_of =
            |date: jiff::civil::Date| i64::from(date.year()) * 12 + i64::from(date.month());
        let mut present = match months {
            0 => i64::from(today.since(start.date())?.get_days()).div_euclid(days.max(1)),
            _ => (month_of(today) - month_of(start.date())).div_euclid(months),
        };
        // The period may begin later on this day, or in this month.
        if edge(present)? > now_us {
            present -= 1;
        }
        (present - 1..=present + AHEAD + 1).map(edge).collect::<Result<Vec<_>, _>>()
    };
    let mut edges_us = compute().map_err(|error| error.to_string())?;
    // A zone that moves across the date line skips a day.
    edges_us.dedup();
    Ok(edges_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The edges in UTC, without year and seconds.
    fn planned(start: &str, zone: &str, (months, days): (u32, u32), now: &str) -> String {
        let calendar = Calendar { start: start.into(), time_zone: zone.into(), months, days };
        let now_us = now.parse::<Timestamp>().expect("a time").as_microsecond();
        let write = |at_us: i64| {
            Timestamp::from_microsecond(at_us).expect("a time").strftime("%m-%d %H:%M").to_string()
        };
        let edges_us = edges(&calendar, now_us).expect("edges");
        edges_us.into_iter().map(write).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn edges_follow_the_local_calendar() {
        for (start, zone, length, now, expected) in [
            (
                "2020-01-01 00:00:00",
                "Europe/Berlin",
                (0, 1),
                "2026-03-28T23:00:00Z",
                "03-27 23:00, 03-28 23:00, 03-29 22:00, 03-30 22:00, 03-31 22:00, 04-01 22:00",
            ),
            (
                "2020-01-01 02:30:00",
                "Europe/Berlin",
                (0, 1),
                "2026-10-25T00:29:59Z",
                "10-23 00:30, 10-24 00:30, 10-25 00:30, 10-26 01:30, 10-27 01:30, 10-28 01:30",
            ),
            (
                "2025-01-31 00:00:00",
                "UTC",
                (1, 0),
                "2026-03-30T12:00:00Z",
                "01-31 00:00, 02-28 00:00, 03-31 00:00, 04-30 00:00, 05-31 00:00, 06-30 00:00",
            ),
            (
                "2030-01-01 00:00:00",
                "Asia/Kolkata",
                (3, 0),
                "2026-05-05T00:00:00Z",
                "12-31 18:30, 03-31 18:30, 06-30 18:30, 09-30 18:30, 12-31 18:30, 03-31 18:30",
            ),
            (
                "2026-06-01 00:00:00",
                "UTC",
                (0, 7),
                "2026-05-06T00:00:00Z",
                "04-27 00:00, 05-04 00:00, 05-11 00:00, 05-18 00:00, 05-25 00:00, 06-01 00:00",
            ),
        ] {
            assert_eq!(planned(start, zone, length, now), expected, "{start} in {zone}");
        }
    }
}
