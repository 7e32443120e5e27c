//! Converts incidents to the objects of the read API. An incident can span namespaces, and a reader
//! gets only the part that the reader may see.

use std::collections::BTreeSet;

use probity_api::{self as wire, Object};
use probity_coordinator_node::ProposeError;
use probity_core::State;
use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::incidents::{Incident, Summary, current_number};
use probity_core::alerting::outage::Status;
use probity_core::alerting::{news, open, words};
use probity_proto::alert_source::{AlertSource, HasSource};
use probity_proto::v1::EpisodeRecord;

use super::lookup::{self, Asked, Found};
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
    let mut object = without_alerts(state, &Summary::of(state, incident));
    let shown = shown_alerts(incident).take(LISTED_ALERTS_MAX);
    object.status.alerts = shown.map(|episode| alerts::episode(state, episode)).collect();
    object
}

/// Reads one incident, with its timeline.
pub(crate) async fn find(
    node: &impl StateReader,
    asked: Asked,
) -> Result<Result<Object<wire::Incident>, ViewError>, ProposeError> {
    let render = |state: &State, incident: &Incident<'_>, _: &Asked| {
        Some(in_full(state, &Summary::of(state, incident)))
    };
    let found = lookup::read(node, asked, render).await?;
    Ok(found.map(|Found { shown: mut object, alerts, notes }| {
        object.status.alerts = alerts;
        timeline::add_notes(&mut object.status.timeline, &notes);
        object
    }))
}

/// An incident with its timeline, and the episodes for its `alerts`, which `lookup.rs` converts.
pub(super) fn in_full(
    state: &State,
    summary: &Summary<'_>,
) -> (Object<wire::Incident>, Vec<EpisodeRecord>) {
    let mut object = without_alerts(state, summary);
    object.status.timeline = timeline::of(state, summary);
    (object, shown_alerts(summary.incident).take(ALERTS_MAX).cloned().collect())
}

/// The leading alert, then the open ones, then the others.
fn shown_alerts<'a>(incident: &Incident<'a>) -> std::vec::IntoIter<&'a EpisodeRecord> {
    let mut shown = incident.without_doubles();
    shown[1..].sort_by_key(|episode| episode.resolved_at_us != 0);
    shown.into_iter()
}

fn without_alerts<'a>(state: &'a State, summary: &Summary<'a>) -> Object<wire::Incident> {
    let incident = summary.incident;
    let lead = incident.lead();
    let resolved_at_us = incident.resolved_at_us();
    let episodes = incident.without_doubles();
    let is_open = |e: &&&EpisodeRecord| current_number(e) == incident.number() && e.is_ongoing();
    let probes = probes(state, incident);
    let several = if probes.len() > 1 { &probes[..] } else { &[] };
    let of_probe = |&(namespace, name): &(&'a str, &'a str)| {
        let outage = summary.outage_of_probe((namespace, name))?;
        Some((format!("{namespace}/{name}"), evidence::outage(outage)))
    };
    let failed = if several.is_empty() { Vec::new() } else { summary.failed_probes() };
    let outage = summary.story.outage();
    // The error rate of several probes is not that of the one in the headline.
    let own = outage.filter(|outage| failed.len() <= 1 || outage.error_percent().is_none());
    let numbers = own.and_then(|outage| outage.kind_text()).map(|text| format!("; {text}"));
    let [headline, display_headline] = headlines(state, summary, &failed)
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
        probe_outages: several.iter().filter_map(of_probe).collect(),
        probes: probes.iter().map(|(namespace, name)| format!("{namespace}/{name}")).collect(),
        outage: outage.map(evidence::outage),
        opened_at: timestamp(incident.opened_at_us()),
        resolved_at: resolved_at_us.map(timestamp),
        closes_at: outage.and_then(|outage| closes_at(state, incident, outage.status)),
        acknowledged: incident.acknowledgement().map(alerts::acknowledgement),
        held_by: alerts::incident_held_by(state, incident),
        alert_count: episodes.len(),
        open_alert_count: episodes.iter().filter(is_open).count(),
        alerts: Vec::new(),
        timeline: Vec::new(),
    })
}

/// An incident closes with the last of its alerts. `status` is that of its whole outage.
fn closes_at(state: &State, incident: &Incident<'_>, status: Status) -> Option<jiff::Timestamp> {
    if !status.is_over() {
        return None;
    }
    let episodes = incident.current().filter(|episode| !episode.is_over());
    let ends_us: Vec<_> = episodes.map(|e| open::closes_at_us(state, e)).collect::<Option<_>>()?;
    ends_us.into_iter().max().map(timestamp)
}

/// The headline stands beside the length of the whole incident, so it mentions the other targets
/// and probes. Returns it with the names of the probes, and with their display names.
fn headlines(state: &State, summary: &Summary<'_>, failed: &[(&str, &str)]) -> [String; 2] {
    let main = summary.main_alert();
    let own = news::probe_of(state, main).map(|probe| (main.namespace.as_str(), probe));
    let others = Vec::from_iter(failed.iter().copied().filter(|probe| Some(*probe) != own));
    let targets = other_targets(summary.incident, main);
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
        write(main, &|_, probe| probe.to_owned()),
        write(&with_display_name(state, main), &|of, probe| shown_name(state, of, probe)),
    ]
}

/// Counts the other targets of the main alert's probe that have bad runs: `119 more targets`.
fn other_targets(incident: &Incident<'_>, main: &EpisodeRecord) -> Option<String> {
    let AlertSource::Probe { probe: own, target: named } = main.source() else { return None };
    let mut targets = BTreeSet::new();
    for episode in incident.current().filter(|episode| episode.outage.is_some()) {
        if let AlertSource::Probe { probe, target } = episode.source()
            && episode.namespace == main.namespace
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

/// The namespace and the name of the first probes.
fn probes<'a>(state: &'a State, incident: &Incident<'a>) -> Vec<(&'a str, &'a str)> {
    let all = incident
        .without_doubles()
        .into_iter()
        .filter_map(|episode| Some((episode.namespace.as_str(), news::probe_of(state, episode)?)));
    let mut seen = BTreeSet::new();
    all.filter(|probe| seen.insert(*probe)).take(ALERTS_MAX).collect()
}
