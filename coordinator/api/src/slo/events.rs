//! Finds the incidents, game days and maintenance windows of an objective, and how much failed in
//! each. `Spending::costs` then divides the budget among them, for the pages and for `slo budget`.
//!
//! An incident has counted its own failures, and so have most game days. The others get theirs from
//! the ledger's buckets, for the time that no incident covers, so no failure is claimed twice.

use std::ops::Range;

use probity_coordinator_node::{Live, ProposeError, dates};
use probity_core::{State, maintenance, path_key, resource_key, slo};
use probity_pages::surroundings::{Event, EventKind, Surroundings};
use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::causes::{self, Causes, GameDay};
use crate::probe::surroundings;
use crate::read::incremental::StateReader;
use crate::read::scope::Scope;

/// Reads what happened around an objective. The result is empty if it does not exist.
pub(crate) async fn read(
    node: &impl StateReader,
    scope: &Scope,
    namespace: String,
    name: String,
) -> Result<Surroundings, ProposeError> {
    let causes = causes::read(node, scope.clone(), namespace.clone(), name.clone()).await?;
    let look = move |state: &State, _: &Live<'_>| of_objective(state, &namespace, &name, causes);
    node.read_state("api::slos::events", look).await
}

pub(super) fn of_objective(
    state: &State,
    namespace: &str,
    name: &str,
    Causes { game_days, archived_incidents: archived }: Causes,
) -> Surroundings {
    let Some((resource, spec)) = slo::find(state, namespace, name) else {
        return Surroundings::default();
    };
    let mut days = Vec::from_iter(game_days.iter().map(|day| day.event.clone()));
    let mut around = if spec.probe.is_empty() {
        let owner = causes::owner_of(state, namespace, name);
        surroundings::add_incidents(state, namespace, &mut days, archived, |of| {
            let event = causes::incident_of_slo(state, of, owner)?;
            Some(Event { counted: event.counted.filter(|_| owner == name), ..event })
        });
        let subjects = [
            format!("{}/{}", resource.kind, slo::slo_name(name)),
            format!("Service/{}", spec.service),
        ];
        days.extend(surroundings::changes(state, namespace, &subjects));
        Surroundings { events: days, ..Surroundings::default() }
    } else {
        surroundings::of_probe_with(state, namespace, &spec.probe, days, archived)
    };
    let events = &mut around.events;
    let windows = surroundings::windows(state, |of, window| {
        of == namespace && maintenance::selects(window, resource)
    });
    for window in windows {
        if !events.iter().any(|old| old.name == window.name && old.from == window.from) {
            events.push(window);
        }
    }
    events.sort_by_key(|event| std::cmp::Reverse(event.from));
    if spec.parts.is_empty() {
        share_excluded(state, namespace, name, &game_days, events);
        count(state, namespace, name, slo::unit(spec), &game_days, events);
    }
    around
}

fn time_of(event: &Event, now_us: i64) -> Range<i64> {
    let log_us = |date: jiff::Timestamp| dates::log_us(date.as_microsecond());
    log_us(event.from)..event.to.map_or(now_us, log_us) + 1
}

fn overlap_us(a: &Range<i64>, b: &Range<i64>) -> u64 {
    u64::try_from(a.end.min(b.end) - a.start.max(b.start)).unwrap_or(0)
}

fn find_day<'a>(days: &'a [GameDay], event: &Event) -> Option<&'a GameDay> {
    days.iter().find(|day| day.event.from == event.from && day.event.path == event.path)
}

/// Whether a game day or a maintenance can have excluded failures. A past window does not remember
/// that, so the maintenance's present setting decides, if it still exists.
fn may_exclude(state: &State, namespace: &str, days: &[GameDay], event: &Event) -> bool {
    let name = event.resource.as_str();
    match event.kind {
        EventKind::GameDay => find_day(days, event).is_some_and(|day| day.excludes_budget),
        EventKind::Maintenance => {
            let key = resource_key(ResourceKind::Maintenance.name(), namespace, name);
            let spec = state.resources.get(&key).and_then(|r| r.spec.as_ref());
            !matches!(spec, Some(Spec::Maintenance(spec)) if !spec.exclude_budget)
        }
        EventKind::Incident
        | EventKind::Warning
        | EventKind::Deploy
        | EventKind::NamespaceChange => false,
    }
}

/// Divides the excluded failures of each bucket among the planned work in it, by its length.
fn share_excluded(
    state: &State,
    namespace: &str,
    name: &str,
    days: &[GameDay],
    events: &mut [Event],
) {
    let ledger = state.ledgers.get(&path_key([namespace, name]));
    let Some(series) = ledger.and_then(|ledger| ledger.excluded.as_ref()) else { return };
    let start_us = slo::explain(state, namespace, name).map_or(0, |explain| explain.start_us);
    let mut planned: Vec<_> = events
        .iter_mut()
        .filter(|event| may_exclude(state, namespace, days, event))
        .map(|event| (time_of(event, state.now()), event))
        .collect();
    for bucket in series.buckets.iter().filter(|bucket| bucket.bad > 0) {
        let from_us = (bucket.index * series.width_us) as i64;
        let time = from_us.max(start_us)..from_us + series.width_us as i64;
        let mut all_us: u64 = planned.iter().map(|(own, _)| overlap_us(own, &time)).sum();
        let mut left = bucket.bad;
        for (own, event) in &mut planned {
            let own_us = overlap_us(own, &time);
            let share = u128::from(left) * u128::from(own_us) / u128::from(all_us.max(1));
            event.excluded += share as u64;
            (left, all_us) = (left - share as u64, all_us - own_us);
        }
    }
}

/// Sets `counted` of the events that can spend budget.
fn count(
    state: &State,
    namespace: &str,
    name: &str,
    unit: CountUnit,
    days: &[GameDay],
    events: &mut [Event],
) {
    let excluded: Vec<(Range<i64>, u64)> =
        events.iter().map(|event| (time_of(event, state.now()), event.excluded)).collect();
    let mut claimed: Vec<Range<i64>> = Vec::new();
    for kind in EventKind::SPENDING {
        for event in events.iter_mut().rev().filter(|event| event.kind == kind) {
            let time = time_of(event, state.now());
            let free = without(time.clone(), &claimed);
            let between = |part: &Range<i64>| estimate(state, namespace, name, part);
            let is_alone = free.first() == Some(&time);
            let day = find_day(days, event);
            let own =
                own_count(unit, event, day).filter(|_| is_alone || kind == EventKind::Incident);
            let mut bad = match own {
                Some(bad) if kind == EventKind::Incident => bad,
                Some(_) | None => free.iter().map(between).sum::<u64>().max(own.unwrap_or(0)),
            };
            if let Some(day) = day.filter(|day| day.is_exact) {
                bad = bad.min(own.unwrap_or(day.bad_min));
            }
            let excused = excluded.iter().filter(|(planned, _)| overlap_us(planned, &time) > 0);
            event.is_estimated = own.unwrap_or(0) != bad;
            event.counted = Some(bad.saturating_sub(excused.map(|(_, bad)| bad).sum()));
            claimed.push(time);
        }
    }
}

/// What failed in a time, as a share of the ledger's buckets. The latest outages of a ledger of
/// runs can show that nothing failed.
fn estimate(state: &State, namespace: &str, name: &str, time: &Range<i64>) -> u64 {
    let ledger = state.ledgers.get(&path_key([namespace, name]));
    if let Some(LedgerRecord { feed: None, outages, .. }) = ledger
        && outages.first().is_some_and(|oldest| oldest.first_us <= time.start)
        && outages.iter().all(|runs| runs.last_us < time.start || runs.first_us >= time.end)
    {
        return 0;
    }
    slo::counts_between(state, namespace, name, time.start, time.end).map_or(0, |counts| counts.bad)
}

/// What an incident or a game day has counted itself, in the unit of the ledger.
fn own_count(unit: CountUnit, event: &Event, day: Option<&GameDay>) -> Option<u64> {
    let runs = event.outage.as_ref().map_or(event.caused_bad_runs, |outage| outage.bad_runs);
    let of_day = day.map(|day| day.bad_min);
    let all = [event.counted, (unit == CountUnit::Runs).then_some(runs), of_day];
    all.into_iter().flatten().max().filter(|bad| *bad > 0)
}

/// The parts of `time` that none of `others` covers.
fn without(time: Range<i64>, others: &[Range<i64>]) -> Vec<Range<i64>> {
    let mut parts = vec![time.clone()];
    for other in others.iter().filter(|other| overlap_us(other, &time) > 0) {
        let split = |part: Range<i64>| {
            [part.start..part.end.min(other.start), part.start.max(other.end)..part.end]
        };
        parts = parts.into_iter().flat_map(split).filter(|part| !part.is_empty()).collect();
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_game_day_costs_the_bad_runs_of_its_incidents() {
        let to = jiff::Timestamp::from_second(30).ok();
        let mut events =
            [Event { kind: EventKind::GameDay, to, caused_bad_runs: 78, ..Event::default() }];

        count(&State::new(), "shop", "sales", CountUnit::Runs, &[], &mut events);

        assert_eq!((events[0].counted, events[0].is_estimated), (Some(78), false));
    }

    /// A state in which 120 runs failed in the first hour, and an event in 30 minutes of it.
    fn with_bad_hour(kind: EventKind, outages: Vec<BadRuns>) -> (State, Event) {
        let mut state = State::new();
        let (namespace, name) = ("shop".to_owned(), "sales".to_owned());
        state.meta_mut().time_us = 7_200_000_000;
        state.resources.put(Resource {
            kind: ResourceKind::Slo.name().to_owned(),
            namespace: namespace.clone(),
            name: name.clone(),
            spec: Some(Spec::Slo(SloSpec { probe: "web".to_owned(), ..SloSpec::default() })),
            ..Resource::default()
        });
        let buckets = vec![Bucket { bad: 120, ..Bucket::default() }];
        let series = vec![BucketSeries { width_us: 3_600_000_000, buckets, ..Default::default() }];
        let ledger = LedgerRecord { namespace, slo: name, series, outages, ..Default::default() };
        state.ledgers.put(ledger);
        let [from, to] = [600, 2_400].map(|s| jiff::Timestamp::from_second(s).expect("a time"));
        (state, Event { kind, from, to: Some(to), ..Event::default() })
    }

    #[test]
    fn ended_game_day_pays_only_for_its_own_bad_runs() {
        for bad_min in [0, 3] {
            let (state, event) = with_bad_hour(EventKind::GameDay, Vec::new());
            let day =
                GameDay { event: event.clone(), bad_min, is_exact: true, ..Default::default() };
            let mut events = [event];

            count(&state, "shop", "sales", CountUnit::Runs, &[day], &mut events);

            assert_eq!((events[0].counted, events[0].is_estimated), (Some(bad_min), false));
        }
    }

    #[test]
    fn maintenance_does_not_pay_for_an_earlier_outage_in_its_bucket() {
        let outage = BadRuns { first_us: 1, last_us: 120_000_000, bad: 120, ..BadRuns::default() };
        let (state, event) = with_bad_hour(EventKind::Maintenance, vec![outage]);
        let mut events = [event];

        count(&state, "shop", "sales", CountUnit::Runs, &[], &mut events);

        assert_eq!(events[0].counted, Some(0));
    }
}
