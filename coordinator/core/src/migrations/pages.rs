//! Resolves the pages that only the rules of a release up to 0.6.0 have sent (rule R4).
//!
//! Today's rules may not fire an alert at the end of an older log, or give it another number. But
//! the log also has each delivery, with the episode's id, from which a pager's key follows. A row
//! of the outbox notes such a delivery, because today's rules may still open the same key. When
//! the command version is raised, the remaining keys get their resolves.
//!
//! The log lacks the labels and texts of the alert, which other receivers than pagers would need.

use probity_proto::receiver_kind::Audience;
use probity_proto::v1::*;

use crate::alerting::HasSource;
use crate::alerting::alerts::record_ended_ticket;
use crate::alerting::outages::subjects;
use crate::alerting::outbox::stage::{Stage, Transition};
use crate::alerting::outbox::{self, name_at_pager};
use crate::alerting::recipients::routes;
use crate::state::{Rule, State};
use crate::table::{Record, pair_key};

/// Stands before the episode's id in a note. No namespace begins so, and alerting skips the row.
const NOTE_MARK: &str = "?";
const RULE: &str = "closed-by-upgrade";

/// Notes a first message to a pager that today's rules have not sent. An attempt that has failed
/// may have arrived too.
pub(super) fn note(state: &mut State, effect: &EffectDone) {
    let EffectDone { episode, receiver, .. } = effect;
    let Some((namespace, _)) = episode.split_once('/') else { return };
    let is_pager = routes::audience(state, namespace, receiver) == Some(Audience::Pager);
    let is_drill = state.drill_notices.holds(&pair_key(episode, receiver));
    if !is_pager || is_drill || effect.revision != 1 || is_sent(state, episode, receiver) {
        return;
    }
    let Some(cluster_id) = key_prefix(state, episode) else { return };
    state.outbox.put(OutboxRecord {
        episode: format!("{NOTE_MARK}{episode}"),
        namespace: namespace.to_owned(),
        receiver: receiver.clone(),
        group_cluster_id: cluster_id,
        resolved: true,
        suppressed: true,
        ..OutboxRecord::default()
    });
}

/// What the older release began the key of an episode with. From 0.5.0 on, that has the time at
/// which the alert fired. It is known only if today's rules fire that alert too, under any number.
fn key_prefix(state: &State, episode: &str) -> Option<String> {
    if state.follows(Rule::KeysNameTime) {
        let (alert, _) = episode.rsplit_once('#')?;
        let own = state.episodes.iter().filter(|e| e.id.rsplit_once('#').unzip().0 == Some(alert));
        own.max_by_key(|e| e.number).map(|e| e.cluster_id.clone())
    } else if state.follows(Rule::KeysNameCluster) {
        Some(state.meta().cluster_id.clone())
    } else {
        Some(String::new())
    }
}

/// Removes the notes, and queues a resolve for each of their keys that no alert uses.
pub(super) fn resolve_noted(state: &mut State) {
    let notes = state.outbox.iter().filter(|row| row.episode.starts_with(NOTE_MARK));
    for note in notes.cloned().collect::<Vec<_>>() {
        state.outbox.remove(&note.key());
        let episode = note.episode.trim_start_matches(NOTE_MARK);
        if is_sent(state, episode, &note.receiver) {
            continue;
        }
        for name in possible_names(state, &note, episode) {
            if !state.outbox.iter().any(|row| row.receiver == note.receiver && uses(row, &name)) {
                queue_resolve(state, &note, name);
            }
        }
    }
}

fn is_sent(state: &State, episode: &str, receiver: &str) -> bool {
    let row = state.outbox.get(&pair_key(episode, receiver));
    row.is_some_and(|row| {
        !row.covered
            && !matches!(Stage::of(row), Stage::Waiting | Stage::Dropped)
            && !may_have_had_own_key(state, row)
    })
}

/// Whether a burn alert about several targets has joined the key of another alert. 0.4.0 also
/// counted its acknowledged and recovered targets, and so may have opened a new key.
fn may_have_had_own_key(state: &State, row: &OutboxRecord) -> bool {
    let Some(episode) = state.episodes.get(&row.episode) else { return false };
    state.meta().version == 4
        && row.group != episode.number
        && subjects::burn(episode).is_some()
        && subjects::checks_of(state, &episode.namespace, episode.source()).len() > 1
}

/// The name at a pager of the group that an episode begins.
fn name_of_group(namespace: &str, route: &str, episode: &str) -> String {
    let number = episode.rsplit('#').next().unwrap_or_default();
    format!("{namespace}/{route}#{number}")
}

/// The log does not say which route has taken the alert. A pager ignores the resolve of a key
/// that it does not have.
fn possible_names(state: &State, note: &OutboxRecord, episode: &str) -> Vec<String> {
    let mut names = vec![episode.to_owned()];
    for (resource, route) in routes::of_namespace(state, &note.namespace) {
        let has_receiver = route.receivers.contains(&note.receiver)
            || route.escalate.iter().any(|step| step.receivers.contains(&note.receiver));
        if has_receiver && !route.group_by.is_empty() {
            names.push(name_of_group(&note.namespace, &resource.name, episode));
        }
    }
    names
}

/// Whether a row has this name at its pager, or may get it. A resolve must not end a real page.
fn uses(row: &OutboxRecord, name: &str) -> bool {
    let stage = Stage::of(row);
    let may_begin_group =
        stage == Stage::Waiting && name_of_group(&row.namespace, &row.route, &row.episode) == name;
    may_begin_group || stage != Stage::Dropped && name_at_pager(row) == name
}

/// A notification needs an episode, which also shows people what the upgrade has closed.
fn queue_resolve(state: &mut State, note: &OutboxRecord, name: String) {
    let summary = format!("the upgrade has closed the page {name} of the earlier release");
    let episode = record_ended_ticket(state, &note.namespace, RULE, summary);
    let mut row = OutboxRecord {
        route: routes::BY_OUTAGE.to_owned(),
        group: episode.number,
        group_cluster_id: note.group_cluster_id.clone(),
        key_episode: name,
        delivered_revision: 1,
        ..outbox::new_row(state, &episode, &note.receiver, None)
    };
    Transition::Release.apply(&mut row, state.now());
    Transition::End.apply(&mut row, state.now());
    state.outbox.put(row);
}
