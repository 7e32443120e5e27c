//! Acknowledgements. A person acknowledges an incident to say "I am taking care of this".
//!
//! Acknowledging any alert acknowledges the open alerts of its incident, except those whose first
//! message is still under way. They keep firing, but routes no longer remind or escalate. Probity
//! forwards each acknowledgement to the receivers that support acknowledgements. A person can also
//! acknowledge in a receiver, such as PagerDuty. That acknowledgement reaches this module as an
//! event, and covers only what the person saw there.
//!
//! Roles are per namespace. So a namespace whose alerts only joined the incident of another
//! acknowledges just its own alerts.

use std::collections::BTreeSet;

use probity_proto::key;
use probity_proto::v1::*;

use super::unseen;
use crate::alerting::alerts::failure::{self, HasFailure};
use crate::alerting::alerts::named::named;
use crate::alerting::alerts::{decisions, timeline};
use crate::alerting::incidents::coverage::with_covered;
use crate::alerting::recipients::routes::{self, Audience};
use crate::alerting::{HasSource, incidents, outbox};
use crate::refusal::refused;
use crate::state::{State, audit, events};
use crate::table::{Key, Record, pair_key};

/// How far a receiver's clock may be ahead of the cluster's clock.
///
/// A receiver reports events, such as acknowledgements, with its own timestamps. Probity ignores an
/// event that is older than the previous one. One timestamp in the far future would therefore block
/// all further events, so timestamps are capped at now plus this limit.
const AHEAD_US: i64 = 600 * 1_000_000;

/// Acknowledges an incident on behalf of the command's author, or withdraws the acknowledgement.
pub(crate) fn change(
    state: &mut State,
    command: &Command,
    op: &Acknowledge,
) -> Result<(), Refused> {
    let (episodes, what) = match op.incident {
        0 => (of_alert(state, op)?, format!("alert {}", op.alert)),
        number => (of_incident(state, op)?, format!("incident {number}")),
    };
    let asked = if op.incident == 0 { episodes.clone() } else { Vec::new() };
    let mut episodes = with_their_incidents(state, episodes);
    let mut later = Vec::new();
    if !op.undo {
        let mut unsent = unseen::take_unsent(state, &mut episodes);
        episodes.extend(unsent.extract_if(.., |e| asked.iter().any(|own| own.number == e.number)));
        episodes = with_covered(state, episodes);
        later.extend(unsent.iter().flat_map(|episode| outbox::of_episode(state, &episode.id)));
    }
    if op.undo && episodes.iter().all(|e| e.acknowledgement.is_none()) {
        return Err(refused(RefusalCode::Invalid, format!("{what} is not acknowledged")));
    }
    let reason = if op.undo { None } else { Some(op.reason.as_str()) };
    let ids: Vec<String> = episodes.iter().map(|e| e.id.clone()).collect();
    unseen::take_back(state, &later, &ids);
    set(state, command, &ids, reason, "", &BTreeSet::new());
    Ok(())
}

fn of_alert<'a>(state: &'a State, op: &Acknowledge) -> Result<Vec<&'a EpisodeRecord>, Refused> {
    // A probe can have an alert for each target.
    let alerts = named(state, &op.namespace, &op.alert).into_iter();
    let episodes: Vec<&EpisodeRecord> = alerts
        .filter_map(|alert| state.episodes.get(&alert.episode))
        .filter(|e| e.resolved_at_us == 0)
        .collect();
    if episodes.is_empty() {
        let message = format!(
            "alert {:?} is not firing in namespace {} (`probity get alerts` shows those that are)",
            op.alert, op.namespace
        );
        return Err(refused(RefusalCode::NotFound, message));
    }
    Ok(episodes)
}

/// The open episodes of an incident that the command's namespace may acknowledge.
fn of_incident<'a>(state: &'a State, op: &Acknowledge) -> Result<Vec<&'a EpisodeRecord>, Refused> {
    let Acknowledge { namespace, incident: number, .. } = op;
    let Some(incident) = incidents::find(state, namespace, *number) else {
        let message =
            format!("namespace {namespace} has no incident {number} (see `probity get incidents`)");
        return Err(refused(RefusalCode::NotFound, message));
    };
    let episodes: Vec<_> = incident
        .current()
        .filter(|e| e.resolved_at_us == 0 && may_change(namespace, &incident, e))
        .collect();
    if episodes.is_empty() {
        let message = format!("incident {number} has no open alert in namespace {namespace}");
        return Err(refused(RefusalCode::Invalid, message));
    }
    Ok(episodes)
}

/// Whether a person who acknowledges another alert can know of this one.
fn is_known(episode: &EpisodeRecord) -> bool {
    !failure::is_unseen(episode)
}

fn may_change(namespace: &str, incident: &incidents::Incident<'_>, e: &EpisodeRecord) -> bool {
    let is_copy =
        |own: &EpisodeRecord| own.namespace == namespace && own.former_ids.contains(&e.id);
    namespace == e.namespace
        || namespace == incident.lead().namespace
        // An alert that has moved here still has its page at the former receivers.
        || e.is_left_behind && incident.open().any(is_copy)
}

/// Adds the other open episodes of the incidents of `named`, as far as their namespaces may.
fn with_their_incidents<'a>(
    state: &'a State,
    mut named: Vec<&'a EpisodeRecord>,
) -> Vec<&'a EpisodeRecord> {
    let mut seen: BTreeSet<u64> = named.iter().map(|episode| episode.number).collect();
    let asked: BTreeSet<(u64, &str)> =
        named.iter().map(|e| (incidents::current_number(e), e.namespace.as_str())).collect();
    let all = incidents::all(state);
    for (number, namespace) in asked {
        let Some(incident) = all.get(&number) else { continue };
        let open = incident.open().filter(|e| may_change(namespace, incident, e) && is_known(e));
        named.extend(open.filter(|episode| seen.insert(episode.number)));
    }
    named
}

/// Applies an event from a receiver: a person acknowledged, unacknowledged or closed an alert or a
/// group there. An event that arrives twice, or after a newer one, changes nothing.
pub(crate) fn on_event(
    state: &mut State,
    command: &Command,
    op: &ReceiverEvent,
) -> Result<(), Refused> {
    let mut rows = rows_of_event(state, op);
    if rows.is_empty() {
        let message = format!("receiver {} was not notified of {:?}", op.receiver, op.episode);
        return Err(refused(RefusalCode::NotFound, message));
    }
    if rows.iter().any(|row| op.at_us <= row.event_at_us) {
        return Ok(());
    }
    let mut later = Vec::new();
    if matches!(op.kind(), ReceiverEventKind::Acknowledged | ReceiverEventKind::Closed) {
        later.extend(unseen::take_later(state, &mut rows, op.at_us).into_iter().map(Record::key));
    }
    // A user can act on a key while its resolve waits. A recurrence then needs another key.
    let keys: BTreeSet<Key> = rows.iter().map(|row| row.key()).collect();
    let episodes = rows.iter().filter_map(|row| state.episodes.get(&row.episode));
    let episodes: Vec<_> = episodes.filter(|episode| episode.resolved_at_us == 0).collect();
    let reason = match op.kind() {
        ReceiverEventKind::Acknowledged => Some(""),
        ReceiverEventKind::Unacknowledged | ReceiverEventKind::Unspecified => None,
        ReceiverEventKind::Closed => Some("closed the incident, but the alert still fires"),
    };
    // A receiver also reports the acknowledgements that Probity sent to it. Such an echo must not
    // spread to an alert that has joined the incident since.
    let changes = |e: &&EpisodeRecord| e.acknowledgement.is_some() != reason.is_some();
    let is_news = op.kind() != ReceiverEventKind::Unspecified && episodes.iter().any(changes);
    // Alertmanager reports silences, and a silence is about one alert only.
    let changed = match routes::audience(state, &op.namespace, &op.receiver) {
        Some(Audience::Alertmanager) => episodes,
        Some(Audience::Pager | Audience::Readers | Audience::Webhook) | None => {
            with_covered(state, episodes)
        }
    };
    let changed = changed.into_iter().filter(changes);
    let ids: Vec<String> = changed.filter(|_| is_news).map(|e| e.id.clone()).collect();
    let at_us = op.at_us.min(state.now() + AHEAD_US);
    for key in &keys {
        if let Some(row) = state.outbox.get_mut(key) {
            row.event_at_us = at_us;
        }
    }
    unseen::take_back(state, &later, &ids);
    set(state, command, &ids, reason, &op.receiver, &keys);
    Ok(())
}

/// The notifications that an event refers to: those of a group, or that of one episode.
fn rows_of_event<'a>(state: &'a State, op: &ReceiverEvent) -> Vec<&'a OutboxRecord> {
    let rows = state.outbox.prefix(&key::prefix(&[&op.namespace]));
    let number = number_of(op).filter(|number| *number != 0);
    let group: Vec<_> =
        rows.filter(|r| Some(r.group) == number && r.receiver == op.receiver).collect();
    if !group.is_empty() {
        return group;
    }
    let row = state.outbox.get(&pair_key(&episode_id(state, op), &op.receiver));
    row.into_iter().filter(|row| row.namespace == op.namespace).collect()
}

fn number_of(op: &ReceiverEvent) -> Option<u64> {
    op.episode.rsplit_once('#')?.1.parse().ok()
}

/// Finds the id of the episode that a receiver's event refers to. Some receivers cannot store the
/// full id, and use a shorter key. The id and the key both end with the episode's number, so this
/// function finds the episode by that number.
fn episode_id(state: &State, op: &ReceiverEvent) -> String {
    let prefix = key::prefix(&[&op.namespace]);
    let by_number = |number| state.episodes.prefix(&prefix).find(|e| e.number == number);
    match state.episodes.get(&op.episode) {
        Some(_) => op.episode.clone(),
        None => number_of(op).and_then(by_number).map_or(op.episode.clone(), |e| e.id.clone()),
    }
}

/// Marks the episodes `ids` as acknowledged, or removes the acknowledgement if `reason` is `None`.
/// Then notifies their receivers.
///
/// If a person made the change in a receiver, such as PagerDuty, `receiver` is its name, and
/// `known` has the keys of the notifications that the person acted on.
fn set(
    state: &mut State,
    command: &Command,
    ids: &[String],
    reason: Option<&str>,
    receiver: &str,
    known: &BTreeSet<Key>,
) {
    let now = state.now();
    let mut recorded = BTreeSet::new();
    for id in ids {
        let Some(episode) = state.episodes.get(id) else { continue };
        // The history keeps who has handled an outage.
        if episode.is_over() && failure::acknowledged_in_time(episode).is_some() {
            continue;
        }
        let given = reason.map(|reason| Acknowledgement {
            actor: command.actor.clone(),
            reason: reason.to_owned(),
            at_us: now,
            receiver: receiver.to_owned(),
            ..Acknowledgement::default()
        });
        if recorded.insert((episode.namespace.clone(), incidents::current_number(episode))) {
            record(state, command, id, reason, receiver);
        }
        decisions::acknowledge(state, id, given);
        state.current.episodes.insert(id.clone());
        timeline::note(state, id, timeline::acknowledgement(now, &command.actor, reason, receiver));
    }
    let notice = if reason.is_some() { Notice::Acknowledged } else { Notice::Unacknowledged };
    outbox::tell_acknowledged(state, ids, notice, known);
}

/// Adds the audit record and the event. An incident gets one of each in a namespace, however many
/// alerts it has.
fn record(state: &mut State, command: &Command, id: &str, reason: Option<&str>, receiver: &str) {
    let Some(episode) = state.episodes.get(id) else { return };
    let (namespace, rule) = (episode.namespace.clone(), episode.rule.clone());
    let subject = episode.source().subject();
    let alert = format!("Alert/{}/{rule}", episode.slo);
    let (action, word) = match reason {
        Some(_) => ("acknowledge", "acknowledged"),
        None => ("unacknowledge", "no longer acknowledged"),
    };
    let reason = reason.unwrap_or_default();
    audit::record_in(state, command, &namespace, action, &alert, "", reason);
    let at = if receiver.is_empty() { String::new() } else { format!(" at receiver {receiver}") };
    let colon = if reason.is_empty() { "" } else { ": " };
    let message = format!("{rule} {word} by {}{at}{colon}{reason}", command.actor);
    events::record(state, "alert", &namespace, &subject, message);
}
