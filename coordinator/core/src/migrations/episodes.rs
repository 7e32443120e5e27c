//! Converts the alerts of a store of 0.1.0, which has texts instead of facts, and no incidents.
//!
//! An episode that this release opened has no evidence, and keeps its texts whole. One that a later
//! release opened beside it has both, and loses the texts.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::alerting::HasSource;
use crate::alerting::alerts::decisions::{self, Place};
use crate::alerting::alerts::{observations, timeline};
use crate::alerting::incidents::topics::{self, Topic};
use crate::alerting::outages::alert_counts;
use crate::state::State;
use crate::table::{Key, Record, pair_prefix};

/// Gives all alerts and episodes their typed form, as far as their stored facts allow.
pub(super) fn type_alerts(state: &mut State) {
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
    for episode in state.episodes.iter().cloned().collect::<Vec<_>>() {
        let runs = episode.outage.or_else(|| alert_counts::reconstruct(state, &episode));
        let events = stored_timeline(state, &episode);
        observations::convert_to_facts(state, &episode.id, runs, events);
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

/// Gives each episode an incident: that of an earlier episode with the same topic and outage, or
/// else its own.
pub(super) fn form_incidents(state: &mut State) {
    let mut episodes: Vec<&EpisodeRecord> = state.episodes.iter().collect();
    episodes.sort_unstable_by_key(|episode| episode.number);
    let mut members: BTreeMap<u64, Vec<&EpisodeRecord>> = BTreeMap::new();
    let mut newest: BTreeMap<Topic<'_>, u64> = BTreeMap::new();
    let mut joined = Vec::new();
    for episode in episodes {
        let topics = topics::of(state, episode);
        let mut earlier = topics.iter().filter_map(|topic| newest.get(topic).copied());
        let same = earlier.find(|incident| is_same_outage(&members[incident], episode));
        let incident = same.unwrap_or(episode.number);
        members.entry(incident).or_default().push(episode);
        newest.extend(topics.into_iter().map(|topic| (topic, incident)));
        joined.push((episode.key(), incident));
    }
    for (key, incident) in joined {
        decisions::place_in_incident(state, &key, Place { incident, is_consequence: false });
    }
}

/// Whether `episode` fired in the outage of the earlier episodes `members`. A burn alert can still
/// fire after its outage, so it counts only if no other member was repaired before.
fn is_same_outage(members: &[&EpisodeRecord], episode: &EpisodeRecord) -> bool {
    let was_open =
        |e: &&EpisodeRecord| e.resolved_at_us == 0 || e.resolved_at_us > episode.fired_at_us;
    let (open, resolved): (Vec<_>, Vec<_>) = members.iter().copied().partition(was_open);
    if open.iter().copied().any(topics::ends_with_its_outage) {
        return true;
    }
    let began_us = episode.outage.map_or(episode.fired_at_us, |runs| runs.first_us);
    let repaired_us = resolved.iter().map(|e| e.cooling_since_us).max();
    !open.is_empty() && repaired_us.is_none_or(|at_us| at_us >= began_us)
}
