//! Reads an incident for its web page, to which the notifications link. The number of any of its
//! episodes leads to the same page.

use std::collections::BTreeSet;

use probity_api::{self as wire, Episode, Object};
use probity_coordinator_node::{Node, ProposeError};
use probity_core::State;
use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::{incidents, news};
use probity_pages::Affected;
use probity_proto::alert_source::{AlertSource, HasSource};
use probity_proto::v1::EpisodeRecord;

use super::incidents::in_full;
use super::lookup::{self, Asked, Found};
use super::timeline;
use crate::alerting::alerts;
use crate::read::error::ViewError;
use crate::read::owner_texts::{shown_name, with_display_name};
use crate::read::scope::Scope;

/// Maximum number of alerts whose instructions and links the page shows.
const RELATED_MAX: usize = 10;
/// Maximum number of probes and targets whose errors the page shows.
const AFFECTED_MAX: usize = 100;

/// An incident, and the alerts that its page describes.
#[derive(Debug, Clone)]
pub struct Incident {
    /// The incident, as the API returns it.
    pub whole: Object<wire::Incident>,
    /// The episode whose number was asked for.
    pub asked: EpisodeRecord,
    /// The alert that the page is about: the one whose words are in the headline.
    pub main: Object<Episode>,
    /// The name of the probe of `main`.
    pub probe: Option<String>,
    /// The episode of `main`, and then the other episodes about the same probe.
    pub related: Vec<EpisodeRecord>,
    /// The probes and targets of the incident. Those that still fail come first.
    pub affected: Vec<Affected>,
    /// How many did not fit into `affected`.
    pub affected_more: usize,
}

/// Reads the incident of the episode with this number, if `scope` may see its namespace.
pub(crate) async fn incident(
    node: &Node,
    scope: &Scope,
    namespace: String,
    number: u64,
) -> Result<Result<Incident, ViewError>, ProposeError> {
    if let Err(refused) = scope.must_see(&namespace) {
        return Ok(Err(refused));
    }
    let found = lookup::read(node, Asked { scope: scope.clone(), namespace, number }, render);
    Ok(found.await?.map(|Found { shown: mut page, mut alerts, notes }| {
        let of_affected = alerts.split_off(alerts.len() - page.affected.len());
        for (affected, alert) in page.affected.iter_mut().zip(of_affected) {
            affected.episode = alert.status;
        }
        page.whole.status.alerts = alerts;
        timeline::add_notes(&mut page.whole.status.timeline, &notes);
        page
    }))
}

/// Also returns the episodes for the `alerts` of the incident, followed by those for `affected`.
fn render(
    state: &State,
    incident: &incidents::Incident<'_>,
    asked: &Asked,
) -> Option<(Incident, Vec<EpisodeRecord>)> {
    let (namespace, number) = (asked.namespace.as_str(), asked.number);
    // After a move, no alert is in the namespace of the link.
    let asked =
        incident.own().min_by_key(|e| (e.namespace != namespace, e.number != number))?.clone();
    let summary = incidents::Summary::of(state, incident);
    let main = summary.main_alert();
    let probe = news::probe_of(state, main);
    let others = incident.current().filter(|e| {
        e.id != main.id
            && e.namespace == main.namespace
            && news::probe_of(state, e) == probe
            && (probe.is_some() || e.slo == main.slo)
    });
    let mut all = incident.without_doubles();
    all.retain(|e| incidents::current_number(e) == incident.number());
    all.sort_by_cached_key(|e| {
        (summary.failure_of(e).is_none(), e.continued_in != 0, !e.is_ongoing())
    });
    let (whole, mut episodes) = in_full(state, &summary);
    let (affected, affected_more) = find_affected(state, &all, &mut episodes);
    let page = Incident {
        affected,
        affected_more,
        whole,
        asked,
        main: alerts::episode(state, &with_display_name(state, main)),
        probe: probe.map(str::to_owned),
        related: [main]
            .into_iter()
            .chain(others)
            .take(RELATED_MAX)
            .map(|episode| crate::read::owner_texts::add(state, episode.clone()))
            .collect(),
    };
    Some((page, episodes))
}

/// Lists each probe and target, and adds its first episode to `shown`. Also returns how many exceed
/// the limit.
fn find_affected(
    state: &State,
    episodes: &[&EpisodeRecord],
    shown: &mut Vec<EpisodeRecord>,
) -> (Vec<Affected>, usize) {
    let mut seen = BTreeSet::new();
    let mut affected = Vec::new();
    for &episode in episodes {
        let Some(probe) = news::probe_of(state, episode) else { continue };
        let target =
            if let AlertSource::Probe { target, .. } = episode.source() { target } else { "" };
        if seen.insert((&episode.namespace, probe, target)) && affected.len() < AFFECTED_MAX {
            affected.push(Affected {
                namespace: episode.namespace.clone(),
                probe: probe.to_owned(),
                shown_name: shown_name(state, &episode.namespace, probe),
                target: target.to_owned(),
                episode: Episode::default(),
            });
            shown.push(episode.clone());
        }
    }
    (affected, seen.len().saturating_sub(AFFECTED_MAX))
}
