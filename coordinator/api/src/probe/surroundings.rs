//! Reads what happened around a probe: alerts, game days, maintenance and deploys. The probe's
//! charts and incident pages show these events. This module also reads the instructions for
//! handling an alert.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use probity_coordinator_node::{Live, ProposeError};
use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::incidents::{self, Incident};
use probity_core::alerting::outage::{Outage, Status};
use probity_core::alerting::{AlertSource, HasSource, context, news, words};
use probity_core::checks::details;
use probity_core::history::archive::Names;
use probity_core::{State, checks, maintenance, pair_prefix, resource_key, slo};
use probity_pages::surroundings::{Event, EventKind, Surroundings};
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::edits;
use crate::health::evidence;
use crate::read::convert::{time, timestamp};
use crate::read::incremental::StateReader;
use crate::read::named_records::{GameDaySearch, IncidentSearch};
use crate::read::scope::Scope;

/// Maximum number of events of each kind. The newest ones are read.
pub(crate) const EVENTS_MAX: usize = 100;
/// Maximum number of checks that one search in this module looks at, for example to find a check
/// that is down. The limit keeps the read of the state short.
const CHECKS_MAX: usize = 200;
/// The starts of a game day and of an outage that it caused can differ by this many seconds.
const SAME_START_S: i64 = 30;

/// Reads what happened around a probe, such as alerts, game days and maintenance windows. The
/// result is empty if the probe does not exist.
pub(crate) async fn read(
    node: &impl StateReader,
    scope: Scope,
    namespace: String,
    name: String,
) -> Result<Surroundings, ProposeError> {
    let own = (namespace.clone(), format!("Probe/{name}"));
    let look = move |state: &State, _: &Live<'_>| {
        let names = Arc::new(Names::of(state, Some(own.0.as_str()), &own.1));
        let days = GameDaySearch::new(state, &names, i64::MIN..i64::MAX);
        let incidents = IncidentSearch::new(state, names.clone(), i64::MIN..i64::MAX);
        let event_of = move |day: &GameDayRecord| {
            let is_seen = names.were_in(day) && scope.may_read(&day.plan.as_ref()?.namespace);
            if is_seen { game_day(day) } else { None }
        };
        let recent = Vec::from_iter(state.game_days.iter().filter_map(&event_of));
        (recent, event_of, days, incidents)
    };
    let (mut events, event_of, days, incidents) =
        node.read_state("api::surroundings", look).await?;
    events.extend(days.find(node, EVENTS_MAX, event_of).await?);
    let probe = name.clone();
    let see = move |found: &mut Vec<Event>, state: &State, archived: &Incident<'_>| {
        found.extend(incident(state, archived, &probe));
        if found.len() < EVENTS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let (archived, _) = incidents.fold(node, Vec::new(), see).await?;
    let look = move |state: &State, _: &Live<'_>| {
        of_probe_with(state, &namespace, &name, events, archived)
    };
    node.read_state("api::surroundings", look).await
}

/// What happened around a probe, with the game days in `events`, and with `archived` incidents.
pub(crate) fn of_probe_with(
    state: &State,
    namespace: &str,
    name: &str,
    mut events: Vec<Event>,
    archived: Vec<Event>,
) -> Surroundings {
    let Some(probe) =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name))
    else {
        return Surroundings::default();
    };
    add_incidents(state, namespace, &mut events, archived, |of| incident(state, of, name));
    events.extend(windows(state, |of, spec| {
        of == namespace && maintenance::selects_any_of(state, spec, probe)
    }));
    events.extend(changes(state, namespace, &context::subjects_of(state, probe)));
    let checks = || checks::records_of_probe(state, namespace, name).take(CHECKS_MAX);
    let down = checks().find(|check| check.verdict() == Verdict::Down);
    events.sort_by_key(|event| Reverse(event.from));
    Surroundings {
        events,
        interval_seconds: super::timing::interval_seconds(state, namespace, name),
        fine_neighbours: down.map(|check| fine_neighbours(state, check)).unwrap_or_default(),
        trace_url: String::new(),
    }
}

fn fine_neighbours(state: &State, down: &CheckRecord) -> Vec<String> {
    let peer = |check: &CheckRecord| {
        let voter = state.voters.prefix(&pair_prefix(&check.check)).next()?;
        Some(details::of(voter).next_back()?.peer).filter(|p| !p.is_empty())
    };
    let Some(address) = peer(down) else { return Vec::new() };
    let others = state.checks.prefix(&key::prefix(&[&down.namespace])).take(CHECKS_MAX);
    let up = others.filter(|check| check.verdict() == Verdict::Up && check.probe != down.probe);
    let same = up.filter(|check| peer(check).as_ref() == Some(&address));
    let mut names = BTreeSet::from_iter(same.map(|check| check.probe.clone()));
    names.retain(|probe| {
        let mut all = checks::records_of_probe(state, &down.namespace, probe).take(CHECKS_MAX);
        all.all(|check| check.verdict() != Verdict::Down)
    });
    names.into_iter().collect()
}

/// A game day, as an event in a chart.
pub fn game_day(day: &GameDayRecord) -> Option<Event> {
    let GameDayPlan { namespace, name, .. } = day.plan.as_ref()?;
    Some(Event {
        kind: EventKind::GameDay,
        from: time(day.injected_at_us)?,
        to: time(day.ended_at_us).map(|end| time(day.undone_at_us).unwrap_or(end)),
        ended_at: time(day.ended_at_us),
        name: format!("game day {name}"),
        resource: name.clone(),
        path: format!("/gamedays/{namespace}/{name}"),
        ..Event::default()
    })
}

/// Adds the incidents for which `event_of` gives an event to `events`, which holds game days. An
/// incident that a game day caused becomes a part of that game day's event. Each of
/// `archived` replaces the event that the state gives for the same incident.
pub(crate) fn add_incidents(
    state: &State,
    namespace: &str,
    events: &mut Vec<Event>,
    mut archived: Vec<Event>,
    event_of: impl Fn(&Incident<'_>) -> Option<Event>,
) {
    let all = incidents::all(state);
    let own = all.values().rev().filter_map(|whole| event_of(&whole.within(|of| of == namespace)?));
    let own = own.filter(|new| archived.iter().all(|old| old.incidents != new.incidents));
    let mut own: Vec<Event> = own.take(EVENTS_MAX).collect();
    own.append(&mut archived);
    own.sort_by_key(|event| Reverse(event.incidents.first().copied()));
    own.truncate(EVENTS_MAX);
    for new in own.into_iter().rev() {
        let days = events.iter_mut().filter(|old| old.kind == EventKind::GameDay);
        match days.filter(|day| has_caused(day, &new)).max_by_key(|day| day.from) {
            Some(day) if new.kind == EventKind::Incident => {
                day.caused_bad_runs += new.outage.as_ref().map_or(0, |outage| outage.bad_runs);
                day.incidents.extend(new.incidents);
                day.counted = [day.counted, new.counted].into_iter().flatten().reduce(|a, b| a + b);
                day.fired_at = day.fired_at.or(new.fired_at);
                day.acknowledged_at = day.acknowledged_at.or(new.acknowledged_at);
            }
            Some(_) | None => events.push(new),
        }
    }
}

/// Whether a game day has caused an incident.
fn has_caused(day: &Event, incident: &Event) -> bool {
    let later_s = incident.from.as_second() - day.from.as_second();
    let fired_before_undo = day.to.is_none_or(|to| incident.fired_at <= Some(to));
    // Only an outage of runs has an exact start.
    let is_exact = incident.outage.as_ref().is_some_and(|outage| outage.bad_runs > 0);
    let began_outside =
        later_s < -SAME_START_S || day.ended_at.is_some_and(|end| incident.from > end);
    incident.fired_at >= Some(day.from)
        && (later_s.abs() <= SAME_START_S || fired_before_undo)
        && !(is_exact && began_outside)
}

/// Returns the event of an incident, or `None` if no alert about `probe` began in it.
pub(crate) fn incident(state: &State, incident: &Incident<'_>, probe: &str) -> Option<Event> {
    let own: Vec<_> = incident.own().filter(|e| news::probe_of(state, e) == Some(probe)).collect();
    let namespace = &own.first()?.namespace;
    let part =
        incident.part(|e| e.namespace == *namespace && news::probe_of(state, e) == Some(probe));
    let outage = part?.outage(state);
    let outage = outage.or_else(|| incident.outage(state));
    incident_event(state, incident, &own, outage)
}

/// Returns the event for the episodes `own` of an incident, or `None` if there are none.
pub(crate) fn incident_event(
    state: &State,
    incident: &Incident<'_>,
    own: &[&EpisodeRecord],
    outage: Option<Outage>,
) -> Option<Event> {
    // An alert that was taken over speaks of the later outage.
    let named = own.iter().min_by_key(|e| (e.continued_in != 0, !e.is_ongoing()))?;
    let mut name = words::of(state, named).label;
    let targets = own.iter().filter(|e| matches!(e.source(), AlertSource::Probe { .. }));
    let targets = BTreeSet::from_iter(targets.map(|episode| &episode.slo)).len();
    if targets > 1 {
        name += &format!("; {targets} targets in all");
    }
    let (lead, opened_at_us) = (incident.lead(), incident.opened_at_us());
    Some(Event {
        kind: if outage.is_some() { EventKind::Incident } else { EventKind::Warning },
        from: timestamp(outage.map_or(opened_at_us, |outage| outage.start_us)),
        to: match outage {
            Some(outage) => (outage.status != Status::Failing).then(|| timestamp(outage.end_us)),
            None => incident.resolved_at_us().map(timestamp),
        },
        incidents: vec![incidents::own_number(own[0])],
        outage: outage.map(evidence::outage),
        name,
        path: format!("/incidents/{}/{}", lead.namespace, incident.number()),
        fired_at: own.iter().map(|episode| episode.fired_at_us).min().and_then(time),
        acknowledged_at: incident.acknowledgement().map(|taken| timestamp(taken.at_us)),
        ..Event::default()
    })
}

/// Returns up to `EVENTS_MAX` running and past maintenance windows that pass the filter `wanted`.
/// The filter gets the namespace and the specification of each window.
pub(crate) fn windows(
    state: &State,
    wanted: impl Fn(&str, &MaintenanceSpec) -> bool,
) -> Vec<Event> {
    let running = maintenance::all_running(state);
    let running = running.map(|w| (&w.namespace, &w.spec, &w.maintenance, w.start_us, 0));
    let past = state.past_maintenance.iter().rev();
    running
        .chain(past.map(|w| (&w.namespace, &w.spec, &w.maintenance, w.start_us, w.end_us)))
        .filter(|(namespace, spec, ..)| spec.as_ref().is_some_and(|spec| wanted(namespace, spec)))
        .take(EVENTS_MAX)
        .map(|(_, spec, name, start_us, end_us)| Event {
            kind: EventKind::Maintenance,
            is_pause: spec.as_ref().is_some_and(|s| s.pause_probing && s.targets.is_empty()),
            from: timestamp(start_us),
            to: time(end_us),
            name: format!("maintenance {name}"),
            resource: name.clone(),
            ..Event::default()
        })
        .collect()
}

pub(crate) fn changes(state: &State, namespace: &str, subjects: &[String]) -> Vec<Event> {
    let of_namespace = state.annotations.iter().rev().filter(|a| a.namespace == namespace);
    let edits = edits::newest(state, |edit| {
        edit.namespace == namespace && subjects.contains(&edit.subject)
    });
    of_namespace
        .filter(|a| a.subject.is_empty() || subjects.contains(&a.subject))
        .take(EVENTS_MAX)
        .chain(&edits)
        .map(|a| Event {
            kind: if a.subject.is_empty() { EventKind::NamespaceChange } else { EventKind::Deploy },
            from: timestamp(a.at_us),
            to: Some(timestamp(a.at_us)),
            name: a.text.clone(),
            rollback: a.rollback.clone(),
            sender: a.actor.clone(),
            ..Event::default()
        })
        .collect()
}

/// Returns the documents of the alert's probe, SLO and policy. Each can have a `steps` annotation
/// with instructions for handling the alert.
pub fn documents(state: &State, episode: &EpisodeRecord, probe: &str) -> Vec<String> {
    let namespace = &episode.namespace;
    let policy = slo::find(state, namespace, &episode.slo).map_or("", |(_, spec)| &spec.policy);
    [
        (ResourceKind::Probe, probe),
        (ResourceKind::Slo, &episode.slo),
        (ResourceKind::BurnRatePolicy, policy),
    ]
    .into_iter()
    .filter_map(|(kind, name)| state.resources.get(&resource_key(kind.name(), namespace, name)))
    .map(|resource| resource.document_json.clone())
    .collect()
}

/// Reads the `steps` annotation from a resource's JSON document. This annotation tells a person how
/// to handle an alert.
///
/// Looks in `metadata.annotations` first, and then in `spec.annotations`, which a `BurnRatePolicy`
/// may use.
pub fn steps_in(document: &str) -> Option<String> {
    let document: serde_json::Value = serde_json::from_str(document).ok()?;
    let steps = |part: &str| document[part]["annotations"]["steps"].as_str().map(str::to_owned);
    steps("metadata").or_else(|| steps("spec"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn game_day_causes_only_outages_that_begin_in_it() {
        let at = |second| jiff::Timestamp::from_second(second).expect("a time");
        let day =
            Event { from: at(100), to: Some(at(110)), ended_at: Some(at(115)), ..Event::default() };
        for (began, fired, expected) in [
            (99, 105, true),
            (102, 160, true),
            (113, 170, true),
            (119, 180, false),
            (40, 105, false),
        ] {
            let incident = Event {
                from: at(began),
                fired_at: Some(at(fired)),
                outage: Some(probity_api::Outage { bad_runs: 5, ..Default::default() }),
                ..Event::default()
            };

            assert_eq!(has_caused(&day, &incident), expected, "began at {began}");
        }
    }
}
