//! What an alert is about. Alerts that share a topic and overlap in time are one incident.

use probity_proto::v1::EpisodeRecord;
use probity_proto::{ResourceKind, key};

use crate::alerting::alerts::labels::{CERTIFICATE, JITTER, PACKET_LOSS, WARNING};
use crate::alerting::alerts::regional;
use crate::alerting::alerts::{definitions, labels};
use crate::slo;
use crate::state::episode_index::Naming;
use crate::state::{State, slos};

/// One thing in a namespace that alerts can be about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic<'a> {
    /// The runs of a probe fail, or are slow.
    Probe { namespace: &'a str, name: &'a str },
    /// The runs of a probe of this service fail, or are slow.
    Service { namespace: &'a str, name: &'a str },
    /// The packets of some links of a mesh. Other links have other causes, so each source counts.
    Links { namespace: &'a str, probe: &'a str, source: &'a str, alert_name: &'a str },
    /// A game day causes the alert on purpose. A real alert must not join such an incident.
    GameDay { namespace: &'a str, name: &'a str },
    /// Another problem of a probe or a part of Probity. A certificate can be about to expire for
    /// weeks, so it must not become the incident of an outage.
    Other { namespace: &'a str, name: &'a str, alert_name: &'a str },
}

fn alert_name(episode: &EpisodeRecord) -> &str {
    episode.labels.get("alertname").map_or("", String::as_str)
}

/// Whether the alert resolves as soon as its target works again. The others average over a window.
pub(crate) fn ends_with_its_outage(episode: &EpisodeRecord) -> bool {
    alert_name(episode) == labels::PROBE_DOWN
}

/// The topics of an episode, with its probe first.
pub(crate) fn of<'a>(state: &'a State, episode: &'a EpisodeRecord) -> Vec<Topic<'a>> {
    let (namespace, alert_name) = (episode.namespace.as_str(), alert_name(episode));
    if let Some(rehearsal) = &episode.rehearsal {
        return vec![Topic::GameDay { namespace, name: &rehearsal.game_day }];
    }
    if let Some(zone) = regional::silent_zone(episode) {
        return vec![Topic::Other { namespace, name: &zone.name, alert_name }];
    }
    if let Some(inheritance) = &episode.inheritance {
        return vec![Topic::Other { namespace, name: &inheritance.round, alert_name }];
    }
    let probe = definitions::probe_of(state, episode);
    if let Some(probe) = probe
        && [PACKET_LOSS, JITTER].contains(&alert_name)
        && episode.evidence.as_ref().is_some_and(|evidence| evidence.links.is_some())
    {
        return vec![Topic::Links { namespace, probe, source: &episode.slo, alert_name }];
    }
    if ![labels::PROBE_DOWN, labels::PROBE_SLOW, labels::BUDGET_BURN].contains(&alert_name) {
        return vec![Topic::Other { namespace, name: probe.unwrap_or(&episode.slo), alert_name }];
    }
    let of_slos = probe.into_iter().flat_map(|probe| slo::of_probe(state, namespace, probe));
    let services = of_slos.map(|(_, slo)| &slo.service).chain(episode.labels.get("service"));
    let services = services.filter(|name| !name.is_empty());
    let of_slo = Topic::Other { namespace, name: slo::slo_name(&episode.slo), alert_name };
    let probe = Some(probe.map_or(of_slo, |name| Topic::Probe { namespace, name }));
    probe.into_iter().chain(services.map(|name| Topic::Service { namespace, name })).collect()
}

/// Episodes among which are all that have this topic. `None` if only a scan finds them.
pub(super) fn candidates<'a>(
    state: &'a State,
    topic: Topic<'a>,
) -> Option<Box<dyn Iterator<Item = &'a EpisodeRecord> + 'a>> {
    Some(match topic {
        Topic::Probe { namespace, name } | Topic::Links { namespace, probe: name, .. } => {
            Box::new(definitions::episodes_of_probe(state, namespace, name))
        }
        Topic::Service { namespace, name } => {
            let ids = state.index.episodes.naming(Naming::Service, namespace, name);
            let slos = [&state.index.labels, &state.index.objective_labels].into_iter().flat_map(
                move |index| index.names(ResourceKind::Slo.name(), namespace, ("service", name)),
            );
            let of_probes = slos.filter_map(move |slo| slo::find(state, namespace, slo)).flat_map(
                move |(_, slo)| definitions::episodes_of_probe(state, namespace, &slo.probe),
            );
            Box::new(ids.filter_map(move |id| state.episodes.get(id)).chain(of_probes))
        }
        // Unlike Probity's own alerts, these can come from thousands of probes together.
        Topic::Other {
            namespace,
            name,
            alert_name: CERTIFICATE | WARNING | PACKET_LOSS | JITTER,
        } => Box::new(definitions::episodes_of_probe(state, namespace, name)),
        Topic::Other { namespace, name, alert_name: labels::BUDGET_BURN } => {
            let slos = [format!("{name}/"), format!("{name}{}", slos::SEPARATOR)].into_iter();
            let prefix = key::prefix(&[namespace]);
            Box::new(slos.flat_map(move |slo| state.episodes.prefix(&format!("{prefix}{slo}"))))
        }
        Topic::GameDay { .. } | Topic::Other { .. } => return None,
    })
}
