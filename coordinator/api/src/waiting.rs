//! Lists the notifications that are on their way: those that have failed, and those that wait for
//! their turn, their group, or the hours of their route.

use probity_core::alerting::undelivered::{has_destination, is_undelivered};
use probity_core::alerting::{hours, outbox};
use probity_core::{Key, Record, State, pair_prefix};
use probity_proto::key;
use probity_proto::v1::{EpisodeRecord, OutboxRecord};

const TURN: &str = "waits for its turn: the receiver is busy, asked for a pause, or is at its \
     budget, unless `probity status` says that the leader is stuck";

/// Returns the notifications whose keys follow `after`, in order. For one that waits, `last_error`
/// has the reason.
pub(crate) fn after(state: &State, after: Key) -> impl Iterator<Item = OutboxRecord> {
    let first = after.split(key::UNIT).next().unwrap_or_default();
    let episodes = state.episodes.get(first).into_iter().chain(state.episodes.after(first));
    episodes.flat_map(|episode| of_episode(state, episode)).filter(move |row| row.key() > after)
}

fn of_episode(state: &State, episode: &EpisodeRecord) -> Vec<OutboxRecord> {
    let rows = state.outbox.prefix(&pair_prefix(&episode.id));
    let mut rows: Vec<_> = rows.filter_map(|row| of_row(state, row)).collect();
    if !state.route_hours.is_empty() {
        rows.extend(of_closed_routes(state, episode));
        rows.sort_by_cached_key(Record::key);
    }
    rows.retain(|row| has_destination(state, row));
    rows
}

fn of_row(state: &State, row: &OutboxRecord) -> Option<OutboxRecord> {
    if is_undelivered(row) {
        return Some(row.clone());
    }
    let (reason, since_us) = if outbox::waits_for_group(row) {
        let episode = state.episodes.get(&row.episode).filter(|episode| !episode.held)?;
        ("waits for its group", episode.routed_at_us)
    } else if outbox::due(row, state.now()) && row.delivered_revision != row.revision {
        (TURN, row.next_attempt_at_us)
    } else {
        return None;
    };
    Some(OutboxRecord {
        last_error: reason.to_owned(),
        last_status: 0,
        undelivered_since_us: since_us,
        next_attempt_at_us: 0,
        ..row.clone()
    })
}

fn of_closed_routes(state: &State, episode: &EpisodeRecord) -> impl Iterator<Item = OutboxRecord> {
    hours::waiting(state, episode).into_iter().map(|(receiver, wait)| OutboxRecord {
        episode: episode.id.clone(),
        namespace: episode.namespace.clone(),
        receiver: receiver.clone(),
        last_error: format!("waits for the hours of route {}", wait.route),
        undelivered_since_us: episode.fired_at_us,
        next_attempt_at_us: wait.until_us,
        ..OutboxRecord::default()
    })
}
