//! Finds the alerts that a person cannot have known of when they acknowledged, and takes them off
//! the acknowledged key, where they would never ring.

use probity_proto::v1::*;

use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::outbox;
use crate::alerting::outbox::stage::{Stage, Transition};
use crate::state::State;
use crate::table::{Key, pair_prefix};

/// Whether a row has a message that has not arrived yet.
fn is_under_way(row: &OutboxRecord) -> bool {
    !row.route.is_empty() && row.delivered_revision == 0 && !row.given_up
}

/// Removes and returns the episodes whose first message is still under way. If that holds for all,
/// the person has seen them in Probity itself.
pub(super) fn take_unsent<'a>(
    state: &State,
    episodes: &mut Vec<&'a EpisodeRecord>,
) -> Vec<&'a EpisodeRecord> {
    let is_unsent = |episode: &EpisodeRecord| {
        let rows = state.outbox.prefix(&pair_prefix(&episode.id));
        let mut to_people = rows.filter(|row| !row.route.is_empty()).peekable();
        !episode.held && to_people.peek().is_some() && to_people.all(is_under_way)
    };
    if episodes.iter().all(|e| e.held || is_unsent(e)) {
        return Vec::new();
    }
    episodes.extract_if(.., |episode| is_unsent(episode)).collect()
}

/// Removes and returns the rows of a key that its receiver did not have at `at_us`. The key's first
/// message always counts, because that time is by the receiver's clock.
pub(super) fn take_later<'a>(
    state: &State,
    rows: &mut Vec<&'a OutboxRecord>,
    at_us: i64,
) -> Vec<&'a OutboxRecord> {
    let first_us = rows.iter().map(|row| row.first_delivered_at_us).filter(|us| *us != 0).min();
    let Some(first_us) = first_us else { return Vec::new() };
    let is_later = |row: &mut &OutboxRecord| {
        (row.delivered_revision == 0 || row.first_delivered_at_us > at_us.max(first_us))
            && state.episodes.get(&row.episode).is_some_and(|e| e.number != row.group)
    };
    rows.extract_if(.., is_later).collect()
}

/// Lets these rows wait for another key, unless their alerts are acknowledged after all.
pub(crate) fn take_back(state: &mut State, keys: &[Key], acknowledged: &[String]) {
    for key in keys {
        let Some(row) = state.outbox.get(key) else { continue };
        let is_news = |episode: &EpisodeRecord| {
            episode.is_ongoing() && episode.acknowledgement.is_none() && episode.number != row.group
        };
        if row.group != 0
            && !acknowledged.contains(&row.episode)
            && Stage::of(row).is_live()
            && state.episodes.get(&row.episode).is_some_and(is_news)
        {
            state.current.routed.insert(row.namespace.clone());
            outbox::advance(state, key, Transition::TakeBack);
        }
    }
}
