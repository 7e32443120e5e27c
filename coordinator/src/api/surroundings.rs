//! Reads what happened around a probe: alerts, game days, maintenance and deploys. The probe's
//! charts and incident pages show these events. This module also reads the instructions for
//! handling an alert. All data comes from the probe's own namespace.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use probity_core::alerting::outage::{self, Status};
use probity_core::alerting::{AlertSource, HasSource, context, words};
use probity_core::{State, checks, maintenance, pair_prefix, resource_key, slo};
use probity_pages::surroundings::{Event, EventKind, Surroundings};
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};
use prost::Message;

use super::convert::{time, timestamp};

/// Maximum number of events of each kind. The newest ones are read.
const EVENTS_MAX: usize = 100;
/// Maximum number of checks that one search in this module looks at, for example to find a check
/// that is down. The limit keeps the read of the state short.
const CHECKS_MAX: usize = 200;
/// Alerts whose outages begin within this many seconds are about the same outage.
const SAME_START_S: i64 = 30;

/// Returns what happened around a probe, such as alerts, game days and maintenance windows. The
/// result is empty if the probe does not exist.
pub(crate) fn of_probe(state: &State, namespace: &str, name: &str) -> Surroundings {
    let Some(probe) =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name))
    else {
        return Surroundings::default();
    };
    let mut events = game_days(state, probe);
    add_incidents(state, probe, &mut events);
    events.extend(windows(state, |of, spec| of == namespace && maintenance::selects(spec, probe)));
    events.extend(changes(state, probe));
    let checks = || checks::records_of_probe(state, namespace, name).take(CHECKS_MAX);
    let down = checks().find(|check| check.verdict() == Verdict::Down);
    let failing_since = down.and_then(|down| outage::of_check(state, &down.check)).map(timestamp);
    events.sort_by_key(|event| Reverse(event.from));
    Surroundings {
        events,
        timing: super::timing::of_probe(state, namespace, name),
        failing_since,
        fine_neighbours: down.map(|check| fine_neighbours(state, check)).unwrap_or_default(),
        trace_url: String::new(),
    }
}

fn fine_neighbours(state: &State, down: &CheckRecord) -> Vec<String> {
    let peer = |check: &CheckRecord| {
        let voter = state.voters.prefix(&pair_prefix(&check.check)).next()?;
        Some(RunDetail::decode(&voter.details.last()?[..]).ok()?.peer).filter(|p| !p.is_empty())
    };
    let Some(address) = peer(down) else { return Vec::new() };
    let others = state.checks.prefix(&key::prefix(&[&down.namespace])).take(CHECKS_MAX);
    let up = others.filter(|check| check.verdict() == Verdict::Up && check.probe != down.probe);
    let same = up.filter(|check| peer(check).as_ref() == Some(&address));
    same.map(|check| check.probe.clone()).collect::<BTreeSet<_>>().into_iter().collect()
}

fn game_days(state: &State, probe: &Resource) -> Vec<Event> {
    let of_day = |day: &GameDayRecord| {
        day.accounts.iter().find(|account| account.probe == probe.name)?;
        let GameDayPlan { namespace, name, .. } = day.plan.as_ref()?;
        Some(Event {
            kind: EventKind::GameDay,
            from: time(day.injected_at_us)?,
            to: time(day.ended_at_us).map(|end| time(day.undone_at_us).unwrap_or(end)),
            name: format!("game day {name}"),
            path: format!("/gamedays/{namespace}/{name}"),
            ..Event::default()
        })
    };
    state.game_days.prefix(&key::prefix(&[&probe.namespace])).filter_map(of_day).collect()
}

/// Adds a probe's alerts to `events`, the timeline for the probe's charts.
///
/// One outage can trigger several alerts, but should appear only once. So an alert is merged into
/// an existing incident or game day in these cases:
///
/// - The alert's bad runs began at about the same time as that event.
/// - The alert fired during an incident, and its bad runs began before the incident.
/// - The alert fired during a game day.
fn add_incidents(state: &State, probe: &Resource, events: &mut Vec<Event>) {
    let is_of_probe = |episode: &&EpisodeRecord| match episode.source() {
        AlertSource::Probe { probe: name, .. } => name == probe.name,
        AlertSource::Slo(name) => {
            slo::find(state, &probe.namespace, name).is_some_and(|(_, s)| s.probe == probe.name)
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Targets(_) => false,
    };
    let of_namespace = state.episodes.prefix(&key::prefix(&[&probe.namespace]));
    let mut episodes: Vec<&EpisodeRecord> = of_namespace.filter(is_of_probe).collect();
    episodes.sort_by_key(|episode| episode.number);
    for new in
        episodes[episodes.len().saturating_sub(EVENTS_MAX)..].iter().map(|e| incident(state, e))
    {
        let is_same = |old: &&mut Event| {
            let fired_within =
                new.fired_at >= Some(old.from) && old.to.is_none_or(|to| new.fired_at <= Some(to));
            let distance_s = (new.from.as_second() - old.from.as_second()).abs();
            // A long alert, such as that of a slow burn, does not swallow later failures.
            distance_s <= SAME_START_S && new.fired_at >= Some(old.from)
                || fired_within && (new.from < old.from || old.kind == EventKind::GameDay)
        };
        let failures =
            events.iter_mut().filter(|old| old.kind.is_failure() && new.kind.is_failure());
        match failures.filter(is_same).max_by_key(|old| old.from) {
            Some(old) => {
                old.fired_at = old.fired_at.or(new.fired_at);
                old.acknowledged_at = old.acknowledged_at.or(new.acknowledged_at);
                if old.kind == EventKind::Incident {
                    old.to = old.to.into_iter().chain(new.to).min();
                }
            }
            None => events.push(new),
        }
    }
}

fn incident(state: &State, episode: &EpisodeRecord) -> Event {
    let words::Words { label, outage, .. } = words::of(state, episode);
    Event {
        kind: if outage.is_some() { EventKind::Incident } else { EventKind::Warning },
        from: timestamp(outage.map_or(episode.fired_at_us, |outage| outage.start_us)),
        to: match outage {
            Some(outage) => (outage.status != Status::Failing).then(|| timestamp(outage.end_us)),
            None => time(episode.resolved_at_us),
        },
        name: label,
        path: format!("/incidents/{}/{}", episode.namespace, episode.number),
        fired_at: time(episode.fired_at_us),
        acknowledged_at: episode.acknowledgement.as_ref().map(|taken| timestamp(taken.at_us)),
        ..Event::default()
    }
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
        .map(|(_, _, name, start_us, end_us)| Event {
            kind: EventKind::Maintenance,
            from: timestamp(start_us),
            to: time(end_us),
            name: format!("maintenance {name}"),
            ..Event::default()
        })
        .collect()
}

fn changes(state: &State, probe: &Resource) -> Vec<Event> {
    let subjects = context::subjects_of(state, probe);
    let of_namespace = state.annotations.iter().rev().filter(|a| a.namespace == probe.namespace);
    of_namespace
        .filter(|a| a.subject.is_empty() || subjects.contains(&a.subject))
        .take(EVENTS_MAX)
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
pub(crate) fn documents(state: &State, episode: &EpisodeRecord, probe: &str) -> Vec<String> {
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
pub(crate) fn steps_in(document: &str) -> Option<String> {
    let document: serde_json::Value = serde_json::from_str(document).ok()?;
    let steps = |part: &str| document[part]["annotations"]["steps"].as_str().map(str::to_owned);
    steps("metadata").or_else(|| steps("spec"))
}
