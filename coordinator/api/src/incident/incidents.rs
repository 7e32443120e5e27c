//! Converts incidents to the objects of the read API. An incident can span namespaces, and a reader
//! gets only the part that the reader may see.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{self as wire, Object};
use probity_coordinator_node::ProposeError;
use probity_core::State;
use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::incidents::Incident;
use probity_core::alerting::outage::{self, Kind, Status};
use probity_core::alerting::{news, open, words};
use probity_proto::alert_source::{AlertSource, HasSource};
use probity_proto::v1::EpisodeRecord;

use super::lookup::{self, Asked};
use super::timeline;
use crate::alerting::alerts;
use crate::health::evidence;
use crate::read::convert::timestamp;
use crate::read::error::ViewError;
use crate::read::incremental::StateReader;
use crate::read::item::named;
use crate::read::owner_texts::{shown_name, with_display_name};

/// Maximum number of alerts of an incident in a list.
const LISTED_ALERTS_MAX: usize = 5;
/// Maximum number of alerts of a single incident, and of the names of its probes.
const ALERTS_MAX: usize = 100;

/// An incident as an item of a list.
pub(crate) fn listed(state: &State, incident: &Incident<'_>) -> Object<wire::Incident> {
    object(state, incident, LISTED_ALERTS_MAX)
}

/// Reads one incident, with its timeline.
pub(crate) async fn find(
    node: &impl StateReader,
    asked: Asked,
) -> Result<Result<Object<wire::Incident>, ViewError>, ProposeError> {
    let found = lookup::read(node, asked, |state, incident, _| Some(in_full(state, incident)));
    Ok(found.await?.map(|(mut object, notes)| {
        timeline::add_notes(&mut object.status.timeline, &notes);
        object
    }))
}

/// An incident with its timeline.
pub(crate) fn in_full(state: &State, incident: &Incident<'_>) -> Object<wire::Incident> {
    let mut object = object(state, incident, ALERTS_MAX);
    object.status.timeline = timeline::of(state, incident);
    object
}

fn object(state: &State, incident: &Incident<'_>, alerts_max: usize) -> Object<wire::Incident> {
    let lead = incident.lead();
    let mut shown = incident.episodes().to_vec();
    shown[1..].sort_by_key(|episode| episode.resolved_at_us != 0);
    shown.truncate(alerts_max);
    let resolved_at_us = incident.resolved_at_us();
    let probes = probes(state, incident);
    let outages = if probes.len() > 1 { incident.probe_outages(state) } else { BTreeMap::new() };
    let of_probe = |((namespace, name), outage): ((&str, &str), _)| {
        (format!("{namespace}/{name}"), evidence::outage(outage))
    };
    let outage = incident.outage(state);
    let numbers = outage.and_then(|outage| outage.kind_text()).map(|text| format!("; {text}"));
    let [headline, display_headline] = headlines(state, incident, outages.keys().copied())
        .map(|headline| headline + numbers.as_deref().unwrap_or_default());
    named("Incident", &lead.namespace, &incident.number().to_string()).with(wire::Incident {
        number: incident.number(),
        state: match resolved_at_us {
            Some(_) => wire::AlertState::Resolved,
            None if incident.open().any(|e| e.cooling_since_us == 0) => wire::AlertState::Firing,
            None => wire::AlertState::CoolingDown,
        },
        display_headline: (display_headline != headline).then_some(display_headline),
        headline,
        severity: incident.worst().severity_text().to_owned(),
        service: incident.own().find_map(|e| e.labels.get("service")).cloned(),
        probe_outages: outages
            .into_iter()
            .filter(|((namespace, name), _)| probes.contains(&format!("{namespace}/{name}")))
            .map(of_probe)
            .collect(),
        probes,
        outage: outage.map(evidence::outage),
        opened_at: timestamp(incident.opened_at_us()),
        resolved_at: resolved_at_us.map(timestamp),
        closes_at: outage.and_then(|outage| closes_at(state, incident, outage.status)),
        acknowledged: incident.acknowledgement().map(alerts::acknowledgement),
        held_by: alerts::incident_held_by(state, incident),
        alert_count: incident.episodes().len(),
        open_alert_count: incident.open().count(),
        alerts: shown.into_iter().map(|episode| alerts::episode(state, episode)).collect(),
        timeline: Vec::new(),
    })
}

/// An incident closes with the last of its alerts. `status` is that of its whole outage.
fn closes_at(state: &State, incident: &Incident<'_>, status: Status) -> Option<jiff::Timestamp> {
    if !matches!(status, Status::Recovered { .. } | Status::Ended) {
        return None;
    }
    let episodes = incident.current().filter(|episode| !episode.is_over());
    let ends_us: Vec<_> = episodes.map(|e| open::closes_at_us(state, e)).collect::<Option<_>>()?;
    ends_us.into_iter().max().map(timestamp)
}

/// The headline stands beside the length of the whole incident, so it mentions the other targets
/// and probes. Returns it with the names of the probes, and with their display names.
fn headlines<'a>(
    state: &State,
    incident: &Incident<'_>,
    failed: impl Iterator<Item = (&'a str, &'a str)>,
) -> [String; 2] {
    let speaker = speaker(state, incident);
    let own = news::probe_of(state, speaker).map(|probe| (speaker.namespace.as_str(), probe));
    let others = Vec::from_iter(failed.filter(|probe| Some(*probe) != own));
    let targets = other_targets(incident, speaker);
    let write = |episode: &EpisodeRecord, name: &dyn Fn(&str, &str) -> String| {
        let mut headline = words::of(state, episode).headline;
        // An SLO's alert names its service, which can have several probes.
        if let Some((namespace, probe)) = own
            && matches!(episode.source(), AlertSource::Slo(_))
            && episode.outage.is_some()
            && words::subject(episode) != probe
        {
            headline += &format!(" (probe {})", name(namespace, probe));
        }
        let mut more = Vec::from_iter(targets.clone());
        match others[..] {
            [] => {}
            [(namespace, other)] => more.push(name(namespace, other)),
            _ => more.push(format!("{} more probes", others.len())),
        }
        if !more.is_empty() {
            headline += &format!("; the incident includes {}", more.join(" and "));
        }
        headline
    };
    [
        write(speaker, &|_, probe| probe.to_owned()),
        write(&with_display_name(state, speaker), &|of, probe| shown_name(state, of, probe)),
    ]
}

/// Counts the other targets of the speaker's probe that have bad runs: `119 more targets`.
fn other_targets(incident: &Incident<'_>, speaker: &EpisodeRecord) -> Option<String> {
    let AlertSource::Probe { probe: own, target: named } = speaker.source() else { return None };
    let mut targets = BTreeSet::new();
    for episode in incident.current().filter(|episode| episode.outage.is_some()) {
        if let AlertSource::Probe { probe, target } = episode.source()
            && episode.namespace == speaker.namespace
            && probe == own
            && target != named
        {
            targets.insert(target);
        }
    }
    match targets.len() {
        0 => None,
        1 => Some("1 more target".to_owned()),
        count => Some(format!("{count} more targets")),
    }
}

/// The alert whose words describe the incident: the leading one, unless others have outlasted it.
/// Failed runs matter more than slow ones.
fn speaker<'a>(state: &State, incident: &Incident<'a>) -> &'a EpisodeRecord {
    let open = incident.open().min_by_key(|e| {
        let failing = outage::of(state, e).filter(|outage| outage.status == Status::Failing);
        let is_slow = failing.is_some_and(|outage| outage.kind == Kind::Slow);
        let is_lead = e.number == incident.lead().number;
        (failing.is_none(), is_slow, !is_lead, !e.labels.contains_key("probe"))
    });
    if let Some(open) = open {
        return open;
    }
    let kind = |episode: &EpisodeRecord| outage::of(state, episode).map(|outage| outage.kind);
    let first = incident.current().next().unwrap_or(incident.lead());
    if kind(first) != Some(Kind::Slow) {
        return first;
    }
    let mut causes = incident.current().filter(|episode| !episode.is_consequence);
    causes.find(|episode| kind(episode).is_some_and(|kind| kind != Kind::Slow)).unwrap_or(first)
}

fn probes(state: &State, incident: &Incident<'_>) -> Vec<String> {
    let mut probes = Vec::new();
    for episode in incident.without_doubles() {
        let probe = news::probe_of(state, episode).map(|p| format!("{}/{p}", episode.namespace));
        if let Some(probe) = probe.filter(|probe| !probes.contains(probe)) {
            probes.push(probe);
        }
        if probes.len() == ALERTS_MAX {
            break;
        }
    }
    probes
}
