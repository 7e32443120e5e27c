//! Finds the incidents, game days and maintenance windows of an objective, and how much failed in
//! each. `Spending::costs` then divides the budget among them, for the pages and for `slo budget`.
//!
//! An incident has counted its own failures. The others get theirs from the ledger's buckets, for
//! the time that no incident covers, so no failure is claimed twice.

use std::ops::Range;

use probity_coordinator_node::dates;
use probity_core::alerting::incidents::Incident;
use probity_core::alerting::{AlertSource, HasSource, outage};
use probity_core::{State, maintenance, path_key, resource_key, slo};
use probity_pages::surroundings::{Event, EventKind, Surroundings};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::status;
use crate::probe::surroundings;

/// Returns what happened around an objective. The result is empty if it does not exist.
pub fn of_objective(state: &State, namespace: &str, name: &str) -> Surroundings {
    let Some((resource, spec)) = slo::find(state, namespace, name) else {
        return Surroundings::default();
    };
    let mut around = surroundings::of_probe(state, namespace, &spec.probe);
    let events = &mut around.events;
    if spec.probe.is_empty() {
        // The objectives of a composite have no alerts of their own.
        let owner = status::composite_of(state, namespace, name).map_or(name, |(r, _)| &r.name);
        let days = state.game_days.prefix(&key::prefix(&[namespace]));
        let days = days.filter(|day| day.budgets.iter().any(|b| b.slo == name || b.slo == owner));
        events.extend(days.filter_map(surroundings::game_day));
        surroundings::add_incidents(state, namespace, events, |of| {
            let event = incident(state, of, owner)?;
            Some(Event { counted: event.counted.filter(|_| owner == name), ..event })
        });
        let subjects = [
            format!("{}/{}", resource.kind, slo::slo_name(name)),
            format!("Service/{}", spec.service),
        ];
        events.extend(surroundings::changes(state, namespace, &subjects));
    }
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
        share_excluded(state, namespace, name, events);
        count(state, namespace, name, slo::unit(spec), events);
    }
    around
}

fn is_about(episode: &EpisodeRecord, name: &str) -> bool {
    episode.source() == AlertSource::Slo(name)
}

/// Returns the event of an incident, or `None` if no alert of the objective began in it.
fn incident(state: &State, incident: &Incident<'_>, name: &str) -> Option<Event> {
    let own: Vec<_> = incident.own().filter(|episode| is_about(episode, name)).collect();
    let current = Vec::from_iter(own.iter().copied().filter(|episode| episode.continued_in == 0));
    let outage = outage::of_all(state, &current).outage();
    let counted = Some(outage::charged(&current)).filter(|bad| *bad > 0);
    // An alert about missing data has no outage, and stays a warning.
    let is_burn = own.iter().any(|episode| outage::of(state, episode).is_some());
    let outage = outage.or_else(|| incident.outage(state).filter(|_| is_burn));
    let outage = outage.map(|outage| outage::Outage { bad_runs: 0, slow_runs: 0, ..outage });
    Some(Event { counted, ..surroundings::incident_event(state, incident, &own, outage)? })
}

fn time_of(event: &Event, now_us: i64) -> Range<i64> {
    let log_us = |date: jiff::Timestamp| dates::log_us(date.as_microsecond());
    log_us(event.from)..event.to.map_or(now_us, log_us) + 1
}

fn overlap_us(a: &Range<i64>, b: &Range<i64>) -> u64 {
    u64::try_from(a.end.min(b.end) - a.start.max(b.start)).unwrap_or(0)
}

/// Whether a game day or a maintenance can have excluded failures. A past window does not remember
/// that, so the maintenance's present setting decides, if it still exists.
fn may_exclude(state: &State, namespace: &str, event: &Event) -> bool {
    let name = event.resource.as_str();
    match event.kind {
        EventKind::GameDay => {
            let day = state.game_days.get(&path_key([namespace, name]));
            day.and_then(|day| day.plan.as_ref()).is_some_and(|plan| plan.exclude_budget)
        }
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
fn share_excluded(state: &State, namespace: &str, name: &str, events: &mut [Event]) {
    let ledger = state.ledgers.get(&path_key([namespace, name]));
    let Some(series) = ledger.and_then(|ledger| ledger.excluded.as_ref()) else { return };
    let start_us = slo::explain(state, namespace, name).map_or(0, |explain| explain.start_us);
    let mut planned: Vec<_> = events
        .iter_mut()
        .filter(|event| may_exclude(state, namespace, event))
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
fn count(state: &State, namespace: &str, name: &str, unit: CountUnit, events: &mut [Event]) {
    let excluded: Vec<(Range<i64>, u64)> =
        events.iter().map(|event| (time_of(event, state.now()), event.excluded)).collect();
    let mut claimed: Vec<Range<i64>> = Vec::new();
    for kind in EventKind::SPENDING {
        for event in events.iter_mut().rev().filter(|event| event.kind == kind) {
            let time = time_of(event, state.now());
            let free = without(time.clone(), &claimed);
            let between = |part: &Range<i64>| {
                slo::counts_between(state, namespace, name, part.start, part.end)
                    .map_or(0, |counts| counts.bad)
            };
            let is_alone = free.first() == Some(&time);
            let own = own_count(state, namespace, name, unit, event)
                .filter(|_| is_alone || kind == EventKind::Incident);
            let bad = match own {
                Some(bad) if kind == EventKind::Incident => bad,
                Some(_) | None => free.iter().map(between).sum::<u64>().max(own.unwrap_or(0)),
            };
            let excused = excluded.iter().filter(|(planned, _)| overlap_us(planned, &time) > 0);
            event.is_estimated = own != Some(bad);
            event.counted = Some(bad.saturating_sub(excused.map(|(_, bad)| bad).sum()));
            claimed.push(time);
        }
    }
}

/// What an incident or a game day has counted itself, in the unit of the ledger.
fn own_count(
    state: &State,
    namespace: &str,
    name: &str,
    unit: CountUnit,
    event: &Event,
) -> Option<u64> {
    let runs = event.outage.as_ref().map_or(event.caused_bad_runs, |outage| outage.bad_runs);
    let of_day = || {
        let day = event.path.strip_prefix("/gamedays/")?.strip_prefix(namespace)?;
        let day = state.game_days.get(&path_key([namespace, day.strip_prefix('/')?]))?;
        let budget = day.budgets.iter().find(|budget| budget.slo == name)?;
        budget.bad_end.checked_sub(budget.bad_start)
    };
    let all = [event.counted, (unit == CountUnit::Runs).then_some(runs), of_day()];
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

        count(&State::new(), "shop", "sales", CountUnit::Runs, &mut events);

        assert_eq!((events[0].counted, events[0].is_estimated), (Some(78), false));
    }
}
