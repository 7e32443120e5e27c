//! Moves the alerts, episodes and outages of a renamed probe or SLO.
//!
//! Within a namespace, an episode takes its notifications along, so its receivers get nothing new.
//! The key at a pager stays in the rows. A webhook and an Alertmanager recognize an alert by its id
//! or its labels, so the episode remembers the first ones.
//!
//! Another namespace has other receivers, so an episode moves there without its notifications, and
//! is routed again. If an old receiver still awaits its resolve, the episode is *left behind*
//! instead, and a copy moves. It stays in its outages, and resolves together with the copy.

use std::collections::BTreeMap;

use probity_proto::ResourceKind;
use probity_proto::v1::alert_evidence::{Burn, Problem};
use probity_proto::v1::*;

use super::labels;
use super::permit::{self, episodes_mut};
use crate::alerting::{AlertSource, HasSource};
use crate::history::archive::Successors;
use crate::state::State;
use crate::state::episode_index::Naming;
use crate::state::renaming::Renaming;
use crate::state::slos::slo_name;
use crate::table::{Key, Record, pair_prefix, path_key};

/// An episode remembers its ids of this many moves.
const FORMER_IDS_MAX: usize = 20;

/// The new id of each moved episode, by its old id.
type Ids = BTreeMap<String, String>;

/// Follows the renames of one command. Those of probes must come first.
pub(crate) fn follow(state: &mut State, renamings: &[Renaming<'_>]) {
    let mut ids = Ids::new();
    for renaming in renamings.iter().copied() {
        move_outages(state, renaming);
        if renaming.is_of_probe() {
            follow_probe(state, renaming);
        }
        move_episodes(state, renaming, &mut ids);
        move_alerts(state, renaming, &ids);
    }
    if ids.is_empty() {
        return;
    }
    update_members(state, &ids);
    state.events.rewrite(|event| {
        let is_visible = |id: &&String| id.split('/').next() == Some(event.namespace.as_str());
        if let Some(id) = ids.get(&event.episode).filter(is_visible) {
            event.episode.clone_from(id);
        }
    });
}

/// Gives the episodes of a renamed SLO its new service, by which messages name it. The service of
/// a probe's own SLO is the probe's name.
pub(crate) fn follow_service(state: &mut State, slo: &Resource, service: &str) {
    let own = crate::state::resource_change::resource_key_of(slo);
    let same = Renaming { from: &own, to: &own };
    let prefixes = same.prefixes();
    let all = prefixes.iter().flat_map(|prefix| state.episodes.prefix(prefix));
    let moved = all.filter(|e| !e.is_left_behind && same.has_source(e.source()));
    for id in Vec::from_iter(moved.map(Record::key)) {
        permit::reindex(state, &id, |episode| set_service(episode, service));
    }
}

fn set_service(episode: &mut EpisodeRecord, service: &str) {
    let Some(label) = episode.labels.get_mut("service") else { return };
    let old = std::mem::replace(label, service.to_owned());
    if let Some(burn) = burn_of(episode).filter(|burn| burn.service == old) {
        service.clone_into(&mut burn.service);
    }
}

/// Gives an episode the renames that came after its record, with this serial number, was archived.
pub(crate) fn follow_archived(
    successors: &Successors,
    serial: u64,
    mut episode: EpisodeRecord,
) -> EpisodeRecord {
    if episode.is_left_behind {
        return episode;
    }
    let burn_probe = burn_of(&mut episode).map(|burn| burn.probe.clone()).unwrap_or_default();
    let find = |kind: ResourceKind, name: &str| {
        successors.find(kind, [episode.namespace.as_str(), name], serial)
    };
    let (of_probe, own) = match episode.source() {
        AlertSource::Slo(name) => {
            (find(ResourceKind::Probe, &burn_probe), find(ResourceKind::Slo, slo_name(name)))
        }
        AlertSource::Probe { probe, .. }
        | AlertSource::Targets(probe)
        | AlertSource::Drills(probe) => {
            let found = find(ResourceKind::Probe, probe);
            (found, found)
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Receiver(_)
        | AlertSource::Scenario(_) => (None, None),
    };
    if let Some(probe) = of_probe {
        rename_probe(&mut episode, Renaming { from: &probe.from, to: &probe.to });
    }
    let Some(own) = own else { return episode };
    let renaming = Renaming { from: &own.from, to: &own.to };
    let mut new = renamed(renaming, &episode);
    if renaming.leaves_namespace() {
        enter_namespace(&mut new, &episode.id);
    }
    if let Some(service) = &own.service {
        set_service(&mut new, service);
    }
    new
}

fn is_of_slo(state: &State, outage: &OutageRecord, subject: &OutageSubject) -> bool {
    let mut episodes = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    match subject.kind() {
        SubjectKind::Check | SubjectKind::Certificate => false,
        SubjectKind::Objective => true,
        SubjectKind::Other => episodes.any(|e| matches!(e.source(), AlertSource::Slo(_))),
    }
}

fn move_outages(state: &mut State, renaming: Renaming<'_>) {
    let prefixes = renaming.prefixes();
    let all = prefixes.iter().flat_map(|prefix| state.outages.prefix(prefix));
    for mut outage in Vec::from_iter(all.cloned()) {
        let Some(mut subject) = outage.subject.clone() else { continue };
        if is_of_slo(state, &outage, &subject) == renaming.is_of_probe() {
            continue;
        }
        state.outages.remove(&outage.key());
        subject.namespace.clone_from(&renaming.to.namespace);
        subject.name = renaming.name(&subject.name);
        for id in &outage.episodes {
            let Some(episode) = episodes_mut(state).get_mut(id) else { continue };
            if renaming.leaves_namespace() || episode.moved_subject.is_some() {
                let OutageSubject { namespace, name, .. } = subject.clone();
                episode.moved_subject = Some(MovedSubject { namespace, name });
            }
        }
        outage.subject = Some(subject);
        state.current.outages.insert(outage.key());
        state.outages.put(outage);
    }
}

fn burn_of(episode: &mut EpisodeRecord) -> Option<&mut Burn> {
    let problem = episode.evidence.as_mut()?.problem.as_mut()?;
    if let Problem::Burn(burn) = problem { Some(burn) } else { None }
}

/// Gives the closed outages of a probe its new name, and lets its burn alerts find the open ones.
fn follow_probe(state: &mut State, renaming: Renaming<'_>) {
    let from = renaming.from;
    let ids = state.index.episodes.naming(Naming::Probe, &from.namespace, &from.name);
    let ids: Vec<Key> = ids.cloned().collect();
    for id in ids {
        permit::reindex(state, &id, |episode| rename_probe(episode, renaming));
    }
}

fn rename_probe(episode: &mut EpisodeRecord, renaming: Renaming<'_>) {
    if episode.is_left_behind {
        return;
    }
    for part in episode.closed.iter_mut().flat_map(|closed| &mut closed.parts) {
        part.check = renaming.check(&part.check);
    }
    let Some(burn) = burn_of(episode) else { return };
    if !renaming.leaves_namespace() {
        burn.probe.clone_from(&renaming.to.name);
    } else if burn.unit() == CountUnit::Runs {
        let ResourceKey { namespace, name, .. } = renaming.to.clone();
        episode.moved_subject = Some(MovedSubject { namespace, name });
    }
}

fn renamed_source(renaming: Renaming<'_>, old: AlertSource<'_>) -> SourceRecord {
    let record = old.record();
    SourceRecord { name: renaming.name(&record.name), ..record }
}

fn id_of(episode: &EpisodeRecord) -> String {
    let EpisodeRecord { namespace, slo, rule, number, .. } = episode;
    format!("{}#{number}", path_key([namespace, slo, rule]))
}

/// An episode with the new name in its source, its labels and its id.
fn renamed(renaming: Renaming<'_>, old: &EpisodeRecord) -> EpisodeRecord {
    let mut new = EpisodeRecord {
        namespace: renaming.to.namespace.clone(),
        slo: renaming.name(&old.slo),
        source: Some(renamed_source(renaming, old.source())),
        ..old.clone()
    };
    if let Some(value) = new.labels.get_mut(old.source().label().0) {
        *value = renaming.name(value);
    }
    new.labels.insert("namespace".to_owned(), new.namespace.clone());
    new.id = id_of(&new);
    new
}

fn move_episodes(state: &mut State, renaming: Renaming<'_>, ids: &mut Ids) {
    let prefixes = renaming.prefixes();
    let all = prefixes.iter().flat_map(|prefix| state.episodes.prefix(prefix));
    let own = all.filter(|e| !e.is_left_behind && renaming.has_source(e.source()));
    for old in Vec::from_iter(own.cloned()) {
        let rows = Vec::from_iter(state.outbox.prefix(&pair_prefix(&old.id)).cloned());
        let mut new = renamed(renaming, &old);
        if !renaming.leaves_namespace() {
            if !rows.is_empty() && new.first_identity.is_none() {
                new.first_identity =
                    Some(FirstIdentity { id: old.id.clone(), labels: old.labels.clone() });
            }
            for row in &rows {
                state.outbox.rekey(&row.key(), |row| row.episode.clone_from(&new.id));
            }
            permit::remove(state, &old.id);
        } else if rows.iter().any(awaits_resolve) {
            permit::reindex(state, &old.id, |episode| episode.is_left_behind = true);
            if old.resolved_at_us != 0 {
                continue;
            }
            state.meta_mut().next_episode += 1;
            new.number = state.meta().next_episode;
            new.id = id_of(&new);
            new.predecessor.clone_from(&old.id);
            new.timeline.truncate(1);
            enter_namespace(&mut new, &old.id);
        } else {
            for row in &rows {
                state.outbox.remove(&row.key());
            }
            permit::remove(state, &old.id);
            enter_namespace(&mut new, &old.id);
        }
        state.current.recheck_source(&new.namespace, &new.slo);
        ids.insert(old.id, new.id.clone());
        permit::insert(state, new);
    }
}

fn awaits_resolve(row: &OutboxRecord) -> bool {
    let is_settled = row.resolved && (row.delivered_revision == row.revision || row.given_up);
    row.offered && !is_settled
}

/// Makes an episode news for the receivers of its new namespace, unless it has resolved.
fn enter_namespace(episode: &mut EpisodeRecord, old_id: &str) {
    if episode.former_ids.len() >= FORMER_IDS_MAX {
        episode.former_ids.remove(0);
    }
    episode.former_ids.push(old_id.to_owned());
    episode.first_identity = None;
    if let Some(moved) = episode.moved_subject.take()
        && let Some(burn) = burn_of(episode)
        && burn.unit() == CountUnit::Runs
    {
        burn.probe = moved.name;
    }
    if episode.resolved_at_us == 0 {
        episode.acknowledgement = None;
        episode.routed_at_us = 0;
        episode.rehearsal = None;
        episode.labels.remove(labels::GAME_DAY);
    }
}

fn move_alerts(state: &mut State, renaming: Renaming<'_>, ids: &Ids) {
    let prefixes = renaming.prefixes();
    let all = prefixes.iter().flat_map(|prefix| state.alerts.prefix(prefix));
    let own = all.filter(|alert| renaming.has_source(alert.source()));
    for key in Vec::from_iter(own.map(Record::key)) {
        state.alerts.rekey(&key, |alert| {
            alert.source = Some(renamed_source(renaming, alert.source()));
            alert.slo = renaming.name(&alert.slo);
            alert.namespace.clone_from(&renaming.to.namespace);
            if let Some(id) = ids.get(&alert.episode) {
                alert.episode.clone_from(id);
            }
        });
    }
}

/// Gives the outages the new ids of their episodes. An episode that is left behind stays a member.
fn update_members(state: &mut State, ids: &Ids) {
    let has_moved = |outage: &&OutageRecord| outage.episodes.iter().any(|id| ids.contains_key(id));
    for mut outage in Vec::from_iter(state.outages.iter().filter(has_moved).cloned()) {
        let added = Vec::from_iter(outage.episodes.iter().filter_map(|id| ids.get(id)).cloned());
        outage.episodes.retain(|id| state.episodes.holds(id));
        outage.episodes.extend(added);
        outage.episodes.sort_by_key(|id| state.episodes.get(id).map(|episode| episode.number));
        state.outages.put(outage);
    }
}
