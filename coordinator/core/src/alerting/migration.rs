//! Alerts during and after an upgrade from a release that stored their texts (rule R16).
//!
//! Such a release can get its state from a newer member, and then sends the texts that it finds. So
//! at command version 1, episodes also store their words. The upgrade removes these again. An
//! episode that the older release opened has no evidence, and keeps its texts whole.

use probity_proto::v1::*;

use super::{HasSource, outage, timeline, words};
use crate::state::{Rule, State};
use crate::table::{Key, Record, pair_prefix};

/// Stores the present words of an episode, if the cluster may have members of an older release.
pub(super) fn write_for_older_members(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id).filter(|_| !state.follows(Rule::TypedAlerts)) else {
        return;
    };
    let annotations = words::of(state, episode).annotations;
    let Some(episode) = state.episodes.get_mut(id) else { return };
    if episode.evidence.is_some() && episode.resolved_at_us == 0 {
        let added = annotations.keys().filter(|name| !episode.annotations.contains_key(*name));
        episode.written_for_older = added.cloned().collect();
        if !episode.annotations.contains_key(words::SUMMARY) {
            episode.summary = words::summary_at_firing(episode);
        }
    }
    episode.annotations = annotations;
}

/// Gives all alerts and episodes their typed form, as far as their stored facts allow.
pub(crate) fn type_alerts(state: &mut State) {
    for key in state.alerts.iter().map(Record::key).collect::<Vec<Key>>() {
        if let Some(alert) = state.alerts.get_mut(&key) {
            alert.source = Some(alert.source().record());
        }
    }
    for key in state.outbox.iter().map(Record::key).collect::<Vec<Key>>() {
        // Only the newest delivery was stored. It is the first one unless it is repeated.
        if let Some(row) = state.outbox.get_mut(&key)
            && row.first_delivered_at_us == 0
            && row.delivered_revision == 1
            && row.next_attempt_at_us == 0
        {
            row.first_delivered_at_us = row.delivered_at_us;
        }
    }
    for mut episode in state.episodes.iter().cloned().collect::<Vec<_>>() {
        episode.source = Some(episode.source().record());
        episode.outage = episode.outage.or_else(|| outage::reconstruct(state, &episode));
        if episode.evidence.is_some() {
            episode.summary.clear();
            for name in std::mem::take(&mut episode.written_for_older) {
                episode.annotations.remove(&name);
            }
        } else {
            episode.timeline = stored_timeline(state, &episode);
        }
        state.episodes.put(episode);
    }
}

/// Builds a timeline from the times that an older release stored.
fn stored_timeline(state: &State, episode: &EpisodeRecord) -> Vec<EpisodeEvent> {
    let mut events = vec![timeline::event(episode.fired_at_us, EpisodeEventKind::Fired)];
    if let Some(a) = &episode.acknowledgement {
        events.push(timeline::acknowledgement(a.at_us, &a.actor, Some(&a.reason), &a.receiver));
    }
    if episode.cooling_since_us != episode.resolved_at_us {
        events.push(timeline::event(episode.cooling_since_us, EpisodeEventKind::Cooling));
    }
    events.push(timeline::event(episode.resolved_at_us, EpisodeEventKind::Resolved));
    for row in state.outbox.prefix(&pair_prefix(&episode.id)) {
        let delivery = |at_us, kind| timeline::delivery(at_us, kind, &row.receiver);
        events.push(delivery(row.first_delivered_at_us, EpisodeEventKind::Notified));
        if row.resolved && row.delivered_revision == row.revision {
            events.push(delivery(row.delivered_at_us, EpisodeEventKind::NotifiedResolved));
        }
    }
    events.retain(|event| event.at_us != 0);
    events.sort_by_key(|event| event.at_us);
    events
}
