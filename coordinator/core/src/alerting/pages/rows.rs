//! Keeps one row in the outbox for each episode and recipient, and its stage in step with the
//! episode.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use probity_proto::key;
use probity_proto::v1::*;

use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::scope::Scope;
use crate::alerting::conditions::rehearsals;
use crate::alerting::muting::{holds, hours};
use crate::alerting::outages::ending;
use crate::alerting::outbox;
use crate::alerting::outbox::stage::Stage;
use crate::alerting::recipients::routes::{self, Audience, Recipient};
use crate::alerting::recipients::{self};
use crate::state::State;
use crate::table::{Key, Record, pair_key, pair_prefix};

/// Returns the notifications that the recipients of an episode lack.
fn missing_rows(state: &State, episode: &EpisodeRecord) -> Vec<OutboxRecord> {
    let mut recipients = recipients::of_episode(state, episode);
    let waiting = hours::waiting(state, episode);
    recipients.retain(|receiver, _| !waiting.contains_key(receiver));
    // An alert that no route delivers is not diverted either, so that its game day finds the gap.
    if let Some(receiver) = rehearsals::diverted_to(episode).filter(|_| !recipients.is_empty()) {
        recipients = [(receiver.clone(), Recipient::default())].into();
    }
    recipients.retain(|receiver, _| {
        state.outbox.get(&pair_key(&episode.id, receiver)).is_none()
            && !(episode.is_over() && routes::is_for_people(state, &episode.namespace, receiver))
    });
    let row = |(name, to): (&String, &Recipient)| {
        outbox::new_row(state, episode, name, to.group.as_ref())
    };
    recipients.iter().map(row).collect()
}

/// The receivers that an alert would get if it fired now, each with the `groupWait` of its route.
pub(crate) fn foresee(state: &State, episode: &EpisodeRecord) -> Vec<(String, u64)> {
    let new =
        EpisodeRecord { id: String::new(), resolved_at_us: 0, over_at_us: 0, ..episode.clone() };
    let with_wait = |row: OutboxRecord| {
        let route = routes::find(state, &row.namespace, &row.route);
        (row.receiver, route.map_or(0, |route| route.group_wait_us))
    };
    missing_rows(state, &new).into_iter().map(with_wait).collect()
}

/// Adds the rows that the firing alerts of a scope lack, and takes back the unsent ones of
/// routes that have closed.
pub(crate) fn address(state: &mut State, scope: &Scope) {
    let (mut closed, mut missing) = (Vec::new(), Vec::new());
    for episode in scope.episodes(state).filter(|episode| episode.resolved_at_us == 0) {
        let waiting = hours::waiting(state, episode).into_keys();
        closed.extend(waiting.map(|name| pair_key(&episode.id, name)));
        missing.extend(missing_rows(state, episode));
    }
    for key in closed {
        state.outbox.remove(&key);
    }
    for row in missing {
        state.outbox.put(row);
    }
}

/// Pages by their receivers and keys.
type Pages<'a> = BTreeSet<(&'a String, u64)>;

enum Next {
    Send,
    Hold,
    End,
    /// A pager that could not be reached, or a webhook with a long queue, gets the alert and its
    /// end together.
    EndAfterFiring,
    /// The same, but another alert tells the pager of this key.
    EndUnsent,
}

/// The pages that their receivers have, or will get with an outage that goes on.
fn shown_pages<'a>(state: &'a State, namespace: &str) -> Pages<'a> {
    let is_shown = |row: &&OutboxRecord| {
        row.group != 0
            && (row.delivered_revision != 0
                || state.episodes.get(&row.episode).is_some_and(|episode| !episode.is_over()))
    };
    let rows = state.outbox.prefix(&key::prefix(&[namespace]));
    rows.filter(is_shown).map(|row| (&row.receiver, row.group)).collect()
}

/// Holds back, releases and ends the rows of a scope.
pub(crate) fn follow_episodes(state: &mut State, scope: &Scope) {
    // Only a pager that cannot be reached needs this.
    let shown = OnceCell::new();
    let rows = scope.episodes(state).flat_map(|e| state.outbox.prefix(&pair_prefix(&e.id)));
    let open = rows.filter(|row| !Stage::of(row).has_ended());
    let steps: Vec<(Key, Next)> =
        open.filter_map(|row| Some((row.key(), next(state, row, &shown)?))).collect();
    for (key, next) in steps {
        match next {
            Next::Send => outbox::hold_or_release(state, &key, false),
            Next::Hold => outbox::hold_or_release(state, &key, true),
            Next::End => outbox::end(state, &key),
            Next::EndUnsent => {
                outbox::hold_or_release(state, &key, true);
                outbox::end(state, &key);
            }
            Next::EndAfterFiring => {
                outbox::release(state, &key);
                outbox::end(state, &key);
            }
        }
    }
}

fn next<'a>(state: &'a State, row: &'a OutboxRecord, shown: &OnceCell<Pages<'a>>) -> Option<Next> {
    let episode = state.episodes.get(&row.episode)?;
    let audience = routes::audience(state, &row.namespace, &row.receiver);
    let is_for_people = matches!(audience, Some(Audience::Pager | Audience::Readers));
    if episode.is_ongoing() || !is_for_people && episode.resolved_at_us == 0 {
        let is_unsent = row.delivered_revision == 0;
        let is_held =
            episode.held || is_for_people && is_unsent && ending::is_recovering(state, episode);
        return Some(if is_held { Next::Hold } else { Next::Send });
    }
    if outbox::waits_for_group(row) {
        // `resolves.rs` decides whether it is reported as over.
        return None;
    }
    let is_pager = audience == Some(Audience::Pager);
    let is_unnotified = (is_pager || outbox::waits_in_queue(state, row, episode))
        && row.delivered_revision == 0
        && row.offered
        && !row.given_up
        && holds::of_episode(state, episode).is_empty();
    let shown = || shown.get_or_init(|| shown_pages(state, &row.namespace));
    Some(match is_unnotified {
        true if !is_pager => Next::EndAfterFiring,
        true if episode.awaits_outage_end() => Next::Hold,
        true if shown().contains(&(&row.receiver, row.group)) => Next::EndUnsent,
        true => Next::EndAfterFiring,
        false => Next::End,
    })
}
