//! Episodes: the time from the firing of an alert to its end.
//!
//! An episode keeps the labels and the evidence that its alert had when it fired. The later
//! stages notify the receivers.

use std::collections::BTreeMap;

use probity_proto::severity;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::permit::{self, episodes_mut};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::{labels, timeline};
use crate::alerting::{AlertSource, HasSource};
use crate::state::facts::Fact;
use crate::state::{Rule, State, events};
use crate::table::path_key;

/// What is known when an alert fires.
#[derive(Debug, Clone)]
pub(crate) struct Found {
    pub(crate) evidence: AlertEvidence,
    pub(crate) outage: Option<BadRuns>,
}

impl From<Problem> for Found {
    /// For a problem that is not about the runs of a probe.
    fn from(problem: Problem) -> Found {
        let evidence = AlertEvidence { problem: Some(problem), ..AlertEvidence::default() };
        Found { evidence, outage: None }
    }
}

/// Opens an episode for `alert`. The labels decide which receivers are notified.
/// Returns the episode's id.
pub(crate) fn open(
    state: &mut State,
    alert: &AlertRecord,
    mut labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    found: Found,
) -> String {
    let now = state.now();
    let meta = state.meta_mut();
    meta.next_episode += 1;
    let number = meta.next_episode;
    let id = format!("{}#{number}", path_key([&alert.namespace, &alert.slo, &alert.rule]));
    add_labels(&mut labels, &alert.namespace, alert.severity_text());
    let own = labels.clone();
    labels::add_of_source(state, &mut labels, &alert.namespace, alert.source());
    let inherited_labels = labels.keys().filter(|name| !own.contains_key(*name)).cloned().collect();
    let run = found.evidence.observed.as_ref().and_then(|observed| observed.run.as_ref());
    let cluster_id = key_prefix(state);
    let episode = EpisodeRecord {
        id: id.clone(),
        namespace: alert.namespace.clone(),
        slo: alert.slo.clone(),
        rule: alert.rule.clone(),
        severity_text: alert.severity_text().to_owned(),
        labels,
        annotations,
        fired_at_us: now,
        seen_at_us: now,
        number,
        cluster_id,
        inherited_labels,
        trace_id: run.map(|run| run.trace_id.clone()).unwrap_or_default(),
        began_at_us: found.outage.map_or(0, |outage| outage.first_us),
        source: Some(alert.source().record()),
        evidence: Some(found.evidence),
        outage: found.outage,
        timeline: vec![timeline::event(now, EpisodeEventKind::Fired)],
        ..EpisodeRecord::default()
    };
    permit::insert(state, episode.clone());
    state.current.episodes.insert(id.clone());
    state.current.recheck_source(&episode.namespace, &episode.slo);
    let (namespace, source) = (alert.namespace.clone(), alert.source());
    let alert = source.alert_name(&alert.rule);
    state.record_fact(Fact::AlertFired { namespace, alert });
    state.current.is_trim_due = true;
    id
}

/// Stores a ticket about the cluster that has ended already, so that no route takes it.
pub(crate) fn record_ended_ticket(
    state: &mut State,
    namespace: &str,
    rule: &str,
    summary: String,
) -> EpisodeRecord {
    state.meta_mut().next_episode += 1;
    let number = state.meta().next_episode;
    let source = AlertSource::Fleet.to_string();
    let mut labels = BTreeMap::new();
    add_labels(&mut labels, namespace, severity::TICKET);
    let episode = EpisodeRecord {
        id: format!("{}#{number}", path_key([namespace, source.as_str(), rule])),
        namespace: namespace.to_owned(),
        slo: source,
        rule: rule.to_owned(),
        severity_text: severity::TICKET.to_owned(),
        labels,
        annotations: BTreeMap::from([("summary".to_owned(), summary)]),
        fired_at_us: state.now(),
        seen_at_us: state.now(),
        resolved_at_us: state.now(),
        number,
        incident: number,
        source: Some(AlertSource::Fleet.record()),
        ..EpisodeRecord::default()
    };
    permit::insert(state, episode.clone());
    episode
}

/// Records the event that an episode was opened. Readers add the summary to its message.
pub(crate) fn record_firing(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id) else { return };
    let (namespace, subject) = (episode.namespace.clone(), episode.source().subject());
    let message = format!("{} fires", episode.rule);
    events::record_about(state, "alert", &namespace, &subject, message, id);
}

/// Adds the labels that every alert has.
pub(crate) fn add_labels(labels: &mut BTreeMap<String, String>, namespace: &str, severity: &str) {
    labels.extend(
        [("severity", severity), ("namespace", namespace)]
            .map(|(k, v)| (k.to_owned(), v.to_owned())),
    );
}

/// Records that the problem of an episode seems to be over. The problem may come back (see
/// [`fire_again`]), so the receivers are not notified yet.
pub(crate) fn cool_down(state: &mut State, id: &str) {
    stop_firing(state, id);
    timeline::note(state, id, timeline::event(state.now(), EpisodeEventKind::Cooling));
}

fn stop_firing(state: &mut State, id: &str) {
    let now = state.now();
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.cooling_since_us = now;
    let alert = episode.source().alert_name(&episode.rule);
    let namespace = episode.namespace.clone();
    state.record_fact(Fact::AlertResolved { namespace, alert });
}

/// Marks an episode as firing again, after its problem briefly seemed to be over. Receivers were
/// never told about that pause. So a receiver that already knows of the alert gets no new
/// notification.
pub(crate) fn fire_again(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.cooling_since_us = 0;
    let (namespace, source) = (episode.namespace.clone(), episode.slo.clone());
    let alert = episode.source().alert_name(&episode.rule);
    state.current.recheck_source(&namespace, &source);
    state.record_fact(Fact::AlertFired { namespace, alert });
    timeline::note(state, id, timeline::event(state.now(), EpisodeEventKind::FiredAgain));
}

/// Ends an episode.
pub(crate) fn resolve(state: &mut State, id: &str) {
    let now = state.now();
    if state.episodes.get(id).is_some_and(|e| e.cooling_since_us == 0) {
        stop_firing(state, id);
    }
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.resolved_at_us = now;
    let (namespace, source) = (episode.namespace.clone(), episode.slo.clone());
    let predecessor = std::mem::take(&mut episode.predecessor);
    let ending = episode.ending();
    let outage = episode.outage;
    timeline::note(state, id, timeline::event(now, EpisodeEventKind::Resolved));
    state.current.episodes.insert(id.to_owned());
    state.current.recheck_source(&namespace, &source);
    if let Some(left_behind) = episodes_mut(state).get_mut(&predecessor) {
        left_behind.outage = outage;
        end(state, &predecessor, ending);
    }
}

/// Ends an episode whose problem may go on, and records why.
pub(crate) fn end(state: &mut State, id: &str, ending: Ending) {
    if let Some(episode) = episodes_mut(state).get_mut(id).filter(|episode| !episode.is_over()) {
        episode.ending = ending as i32;
    }
    resolve(state, id);
}

/// Gives a firing alert a new episode. An update of the old one would wake nobody: a pager knows
/// its key already, and a person may have acknowledged it.
pub(crate) fn replace(
    state: &mut State,
    mut alert: AlertRecord,
    ending: Ending,
    found: Found,
) -> String {
    let old = state.episodes.get(&alert.episode).cloned().unwrap_or_default();
    let mut labels = old.labels;
    labels.retain(|name, _| name != labels::GAME_DAY && !old.inherited_labels.contains(name));

    // The alert itself fires without a break, so game days must not learn of a resolve.
    let facts = std::mem::take(&mut state.current.facts);
    set_predecessor(state, &old.id, String::new());
    end(state, &old.id, ending);
    let id = open(state, &alert, labels, old.annotations, found);
    set_predecessor(state, &id, old.predecessor);
    state.current.facts = facts;
    state.current.has_quiet_episodes = true;
    record_firing(state, &id);
    alert.episode.clone_from(&id);
    state.alerts.put(alert);
    id
}

fn set_predecessor(state: &mut State, id: &str, predecessor: String) {
    if let Some(episode) = episodes_mut(state).get_mut(id) {
        episode.predecessor = predecessor;
    }
}

/// What the keys of a new episode begin with. Numbers repeat if all hosts return to an old image,
/// and a key that a pager still has open does not ring. So the time follows the cluster's id.
fn key_prefix(state: &State) -> String {
    let cluster_id = &state.meta().cluster_id;
    if state.follows(Rule::KeysNameTime) {
        format!("{cluster_id}-{:x}", state.now() / 1_000)
    } else if state.follows(Rule::KeysNameCluster) {
        cluster_id.clone()
    } else {
        String::new()
    }
}
