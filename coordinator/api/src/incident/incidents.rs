//! Converts incidents to the objects of the read API. An incident can span namespaces, and a reader
//! gets only the part that the reader may see.

use std::collections::BTreeMap;

use probity_api::{self as wire, Object};
use probity_coordinator_node::ProposeError;
use probity_core::State;
use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::incidents::Incident;
use probity_core::alerting::outage::{self, Status};
use probity_core::alerting::{news, words};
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
    let [headline, display_headline] = headlines(state, incident, outages.keys().copied());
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
        closes_at: closes_at(state, incident),
        acknowledged: incident.acknowledgement().map(alerts::acknowledgement),
        held_by: alerts::incident_held_by(state, incident),
        alert_count: incident.episodes().len(),
        open_alert_count: incident.open().count(),
        alerts: shown.into_iter().map(|episode| alerts::episode(state, episode)).collect(),
        timeline: Vec::new(),
    })
}

/// An incident closes with the last of its alerts.
fn closes_at(state: &State, incident: &Incident<'_>) -> Option<jiff::Timestamp> {
    let open = incident.current().filter(|episode| !episode.is_over());
    let ends: Vec<_> = open.map(|e| alerts::closes_at(state, e)).collect::<Option<_>>()?;
    ends.into_iter().max()
}

/// The headline stands beside the length of the whole incident, so it mentions the other probes.
/// Returns it with the names of the probes, and with their display names.
fn headlines<'a>(
    state: &State,
    incident: &Incident<'_>,
    failed: impl Iterator<Item = (&'a str, &'a str)>,
) -> [String; 2] {
    let speaker = speaker(state, incident);
    let named = news::probe_of(state, speaker).map(|probe| (speaker.namespace.as_str(), probe));
    let plain = words::of(state, speaker).headline;
    let shown = words::of(state, &with_display_name(state, speaker)).headline;
    let with = |headline: String, more: &str| format!("{headline}; the incident includes {more}");
    match &failed.filter(|probe| Some(*probe) != named).collect::<Vec<_>>()[..] {
        [] => [plain, shown],
        [(namespace, other)] => {
            [with(plain, other), with(shown, &shown_name(state, namespace, other))]
        }
        others => [plain, shown].map(|text| with(text, &format!("{} more probes", others.len()))),
    }
}

/// The alert whose words describe the incident: the leading one, unless others have outlasted it.
fn speaker<'a>(state: &State, incident: &Incident<'a>) -> &'a EpisodeRecord {
    let open = incident.open().min_by_key(|e| {
        let is_failing = outage::of(state, e).is_some_and(|o| o.status == Status::Failing);
        (!is_failing, e.number != incident.lead().number, !e.labels.contains_key("probe"))
    });
    open.or_else(|| incident.current().next()).unwrap_or(incident.lead())
}

fn probes(state: &State, incident: &Incident<'_>) -> Vec<String> {
    let mut probes = Vec::new();
    for episode in incident.episodes() {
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
