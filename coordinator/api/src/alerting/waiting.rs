//! Lists the notifications that are on their way: those that have failed, and those that wait for
//! their turn, their group, or the hours of their route. Also says why a notification is not sent.

use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::holds::{self, Hold};
use probity_core::alerting::stage::Stage;
use probity_core::alerting::undelivered::{has_destination, is_undelivered};
use probity_core::alerting::{hours, outbox};
use probity_core::{Key, Record, State, pair_prefix};
use probity_proto::key;
use probity_proto::v1::{Ending, EpisodeRecord, OutboxRecord};

const TURN: &str = "waits for its turn: the receiver is busy, asked for a pause, or is at its \
     budget, unless `probity status` says that the leader is stuck";
const ECHO: &str = "the alert is about an outage that was already reported";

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
        (why_unsent(state, episode, row)?, episode.routed_at_us)
    } else if outbox::due(row, state.now()) && row.delivered_revision != row.revision {
        (TURN.to_owned(), row.next_attempt_at_us)
    } else {
        return None;
    };
    Some(OutboxRecord {
        last_error: reason,
        last_status: 0,
        undelivered_since_us: since_us,
        next_attempt_at_us: 0,
        ..row.clone()
    })
}

/// Why a receiver has not got an alert. `None` if it has, or if the notification is on its way.
pub(crate) fn why_unsent(
    state: &State,
    episode: &EpisodeRecord,
    row: &OutboxRecord,
) -> Option<String> {
    if row.first_delivered_at_us != 0 || row.covered {
        return None;
    }
    match Stage::of(row) {
        Stage::Waiting | Stage::Held => Some(why_waiting(state, episode, row)),
        Stage::Dropped => Some(why_dropped(episode).to_owned()),
        Stage::Firing
        | Stage::FiringLate
        | Stage::ResolveWaits
        | Stage::Resolving
        | Stage::Resolved => None,
    }
}

fn why_waiting(state: &State, episode: &EpisodeRecord, row: &OutboxRecord) -> String {
    const RECOVERED: &str = "the runs are good again; it is sent if they fail again";
    match holds::in_effect(state, episode).first() {
        Some(Hold::Recovering) if episode.is_echo => ECHO.to_owned(),
        Some(Hold::Recovering) => RECOVERED.to_owned(),
        Some(hold) => format!("suppressed by {hold}"),
        None if !episode.is_ongoing() || episode.cooling_since_us != 0 => RECOVERED.to_owned(),
        None if outbox::waits_for_group(row) => "waits for its group".to_owned(),
        None => "suppressed".to_owned(),
    }
}

fn why_dropped(episode: &EpisodeRecord) -> &'static str {
    match episode.ending() {
        Ending::Replaced => "a later alert replaced it",
        Ending::Deleted => "the alert was deleted",
        Ending::ZoneRemoved => "the failing zone was removed",
        Ending::Recovered if episode.is_echo => ECHO,
        Ending::Recovered if episode.held || episode.routed_at_us == 0 => {
            "it was suppressed until the problem was over"
        }
        Ending::Recovered => "the problem was over before it was due",
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notification_that_is_not_sent_says_why() {
        let firing = EpisodeRecord { routed_at_us: 1, ..EpisodeRecord::default() };
        let over = EpisodeRecord { over_at_us: 2, ..firing.clone() };
        let route = "tickets".to_owned();
        let waiting = OutboxRecord { route, suppressed: true, ..OutboxRecord::default() };
        let dropped = OutboxRecord { resolved: true, ..waiting.clone() };
        for (episode, row, expected) in [
            (&firing, &waiting, "waits for its group"),
            (&over, &dropped, "the problem was over before it was due"),
            (&EpisodeRecord { is_echo: true, ..over.clone() }, &dropped, ECHO),
        ] {
            assert_eq!(why_unsent(&State::new(), episode, row).as_deref(), Some(expected));
        }
    }
}
