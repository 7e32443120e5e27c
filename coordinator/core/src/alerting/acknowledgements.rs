//! Acknowledgements. A person acknowledges a firing alert to say "I am taking care of this".
//!
//! The alert keeps firing, and the acknowledgement ends when the alert resolves. Probity forwards
//! each acknowledgement to the receivers that support acknowledgements. A person can also
//! acknowledge in a receiver, such as PagerDuty. That acknowledgement reaches this module as an
//! event.

use probity_proto::key;
use probity_proto::v1::*;

use super::{HasSource, named, outbox, timeline};
use crate::refusal::refused;
use crate::state::{State, audit, events};
use crate::table::pair_key;

/// How far a receiver's clock may be ahead of the cluster's clock.
///
/// A receiver reports events, such as acknowledgements, with its own timestamps. Probity ignores an
/// event that is older than the previous one. One timestamp in the far future would therefore block
/// all further events, so timestamps are capped at now plus this limit.
const AHEAD_US: i64 = 600 * 1_000_000;

/// Acknowledges a firing alert on behalf of the command's author, or withdraws the acknowledgement.
pub(crate) fn change(
    state: &mut State,
    command: &Command,
    op: &Acknowledge,
) -> Result<(), Refused> {
    // A probe can have an alert for each target.
    let alerts = named(state, &op.namespace, &op.alert).into_iter();
    let episodes: Vec<&EpisodeRecord> = alerts
        .filter_map(|alert| state.episodes.get(&alert.episode))
        .filter(|e| e.resolved_at_us == 0)
        .collect();
    if episodes.is_empty() {
        let message = format!(
            "alert {:?} is not firing in namespace {} (`probity alert list` shows those that are)",
            op.alert, op.namespace
        );
        return Err(refused(RefusalCode::NotFound, message));
    }
    if op.undo && episodes.iter().all(|e| e.acknowledgement.is_none()) {
        let message = format!("alert {} is not acknowledged", op.alert);
        return Err(refused(RefusalCode::Invalid, message));
    }
    let change = if op.undo { None } else { Some(op.reason.as_str()) };
    let ids: Vec<String> = episodes.iter().map(|e| e.id.clone()).collect();
    ids.iter().for_each(|id| set(state, command, id, change, ""));
    Ok(())
}

/// Applies an event from a receiver: a person acknowledged, unacknowledged or closed the alert
/// there. An event that arrives twice, or after a newer one, changes nothing.
pub(crate) fn on_event(
    state: &mut State,
    command: &Command,
    op: &ReceiverEvent,
) -> Result<(), Refused> {
    let now = state.now();
    let episode = episode_id(state, op);
    let key = pair_key(&episode, &op.receiver);
    let row = state.outbox.get_mut(&key).filter(|row| row.namespace == op.namespace);
    let Some(row) = row else {
        let message = format!("receiver {} was not notified of {:?}", op.receiver, op.episode);
        return Err(refused(RefusalCode::NotFound, message));
    };
    if op.at_us <= row.event_at_us || row.resolved {
        return Ok(());
    }
    row.event_at_us = op.at_us.min(now + AHEAD_US);
    let is_acknowledged = state.episodes.get(&episode).is_some_and(|e| e.acknowledgement.is_some());
    let change = match op.kind() {
        ReceiverEventKind::Unspecified => return Ok(()),
        ReceiverEventKind::Acknowledged => Some(""),
        ReceiverEventKind::Unacknowledged => None,
        ReceiverEventKind::Closed => Some("closed the incident, but the alert still fires"),
    };
    if change.is_some() != is_acknowledged {
        set(state, command, &episode, change, &op.receiver);
    }
    Ok(())
}

/// Finds the id of the episode that a receiver's event refers to. Some receivers cannot store the
/// full id, and use a shorter key. The id and the key both end with the episode's number, so this
/// function finds the episode by that number.
fn episode_id(state: &State, op: &ReceiverEvent) -> String {
    let number = || op.episode.rsplit_once('#')?.1.parse::<u64>().ok();
    let prefix = key::prefix(&[&op.namespace]);
    let by_number = |number| state.episodes.prefix(&prefix).find(|e| e.number == number);
    match state.episodes.get(&op.episode) {
        Some(_) => op.episode.clone(),
        None => number().and_then(by_number).map_or(op.episode.clone(), |e| e.id.clone()),
    }
}

/// Marks the episode `id` as acknowledged, or removes the acknowledgement if `reason` is `None`.
/// Then notifies the episode's receivers.
///
/// If a person made the change in a receiver, such as PagerDuty, `receiver` is its name. That
/// receiver is not notified.
fn set(state: &mut State, command: &Command, id: &str, reason: Option<&str>, receiver: &str) {
    let now = state.now();
    let Some(episode) = state.episodes.get_mut(id) else { return };
    episode.acknowledgement = reason.map(|reason| Acknowledgement {
        actor: command.actor.clone(),
        reason: reason.to_owned(),
        at_us: now,
        receiver: receiver.to_owned(),
    });
    let event = timeline::acknowledgement(now, &command.actor, reason, receiver);
    let (namespace, rule) = (episode.namespace.clone(), episode.rule.clone());
    let subject = episode.source().subject();
    let alert = format!("Alert/{}/{rule}", episode.slo);
    let (action, word, notice) = match reason {
        Some(_) => ("acknowledge", "acknowledged", Notice::Acknowledged),
        None => ("unacknowledge", "no longer acknowledged", Notice::Unacknowledged),
    };
    let reason = reason.unwrap_or_default();
    audit::record_in(state, command, &namespace, action, &alert, "", reason);
    let at = if receiver.is_empty() { String::new() } else { format!(" at receiver {receiver}") };
    let colon = if reason.is_empty() { "" } else { ": " };
    let message = format!("{rule} {word} by {}{at}{colon}{reason}", command.actor);
    events::record(state, "alert", &namespace, &subject, message);
    outbox::tell_acknowledged(state, id, notice, receiver);
    timeline::note(state, id, event);
}
