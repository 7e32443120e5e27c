//! The timeline of an episode: when it fired, cooled down and resolved, who acknowledged it, and
//! when each receiver learned of it.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

use super::permit::episodes_mut;
use crate::state::State;
use crate::table::pair_key;

/// The most entries of a timeline. An alert that comes and goes for days loses those in the middle.
const EVENTS_KEPT: usize = 64;

/// An episode records this many silences and maintenance windows. It then loses the oldest ended.
const MUTINGS_KEPT: usize = 32;

/// An entry that needs no details.
pub(crate) fn event(at_us: i64, kind: EpisodeEventKind) -> EpisodeEvent {
    EpisodeEvent { at_us, kind: kind as i32, ..EpisodeEvent::default() }
}

/// The entry for an acknowledgement, or for its withdrawal if `reason` is `None`.
pub(crate) fn acknowledgement(
    at_us: i64,
    actor: &str,
    reason: Option<&str>,
    receiver: &str,
) -> EpisodeEvent {
    let kind = match reason {
        Some(_) => EpisodeEventKind::Acknowledged,
        None => EpisodeEventKind::Unacknowledged,
    };
    EpisodeEvent {
        actor: actor.to_owned(),
        reason: reason.unwrap_or_default().to_owned(),
        receiver: receiver.to_owned(),
        ..event(at_us, kind)
    }
}

/// The entry for a notification that `receiver` accepted.
pub(crate) fn delivery(at_us: i64, kind: EpisodeEventKind, receiver: &str) -> EpisodeEvent {
    EpisodeEvent { receiver: receiver.to_owned(), ..event(at_us, kind) }
}

/// Adds an entry to the timeline of the episode `id`.
pub(crate) fn note(state: &mut State, id: &str, event: EpisodeEvent) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    if episode.timeline.len() >= EVENTS_KEPT {
        episode.timeline.remove(EVENTS_KEPT / 2);
    }
    let place = episode.timeline.partition_point(|earlier| earlier.at_us <= event.at_us);
    episode.timeline.insert(place, event);
}

/// Records that exactly these silences and maintenance windows apply to the episode `id` now.
pub(crate) fn note_mutings(state: &mut State, id: &str, active: Vec<Muting>) {
    let Some(episode) = state.episodes.get(id) else { return };
    let is_same = |a: &Muting, b: &Muting| a.kind == b.kind && a.name == b.name;
    let mut all = episode.mutings.clone();
    for known in all.iter_mut().filter(|known| known.until_us == 0) {
        if !active.iter().any(|muting| is_same(known, muting)) {
            known.until_us = state.now();
        }
    }
    for muting in active {
        if all.iter().any(|known| known.until_us == 0 && is_same(known, &muting)) {
            continue;
        }
        if all.len() >= MUTINGS_KEPT {
            let Some(oldest) = all.iter().position(|known| known.until_us != 0) else { break };
            all.remove(oldest);
        }
        all.push(muting);
    }
    if all != episode.mutings
        && let Some(episode) = episodes_mut(state).get_mut(id)
    {
        episode.mutings = all;
    }
}

/// Records an attempt to notify a receiver, if the receiver thereby learned that the alert fires or
/// has resolved. Call this before the outbox is updated.
pub(crate) fn note_delivery(state: &mut State, effect: &EffectDone) {
    let key = pair_key(&effect.episode, &effect.receiver);
    let Some(row) = state.outbox.get_mut(&key).filter(|_| effect.delivered) else { return };
    let is_first = row.first_delivered_at_us == 0 && row.delivered_revision == 0;
    if is_first || bugs::is_active(Bug::FirstDeliveryMoves) {
        row.first_delivered_at_us = effect.at_us;
    }
    // The alert can resolve while an earlier notification is on its way.
    let kind = match row.resolved && row.revision == effect.revision {
        true if row.delivered_revision != effect.revision => EpisodeEventKind::NotifiedResolved,
        false if is_first => EpisodeEventKind::Notified,
        true | false => return,
    };
    note(state, &effect.episode, delivery(effect.at_us, kind, &effect.receiver));
}
