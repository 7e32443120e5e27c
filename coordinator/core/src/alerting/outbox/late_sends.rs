//! Corrects a "firing" message that may have arrived after its resolve.
//!
//! A member confirms its lead before it sends, but it can freeze between the two. When it wakes,
//! its message opens a page that the next leader has closed. So a member reports each such message
//! whose outcome it could not commit, and the leader sends the resolve once more.

use probity_proto::bugs::{self, Bug};
use probity_proto::key;
use probity_proto::v1::{OutboxRecord, SentLate};

use super::stage::{Stage, Transition};
use crate::state::State;
use crate::table::{Key, Record, pair_key};

/// Whether the receiver may now believe in an alert that has ended.
pub fn needs_correction(state: &State, sent: &SentLate) -> bool {
    undone_resolves(state, sent).next().is_some()
}

/// Makes the resolves due again. `pages/resolves.rs` holds back those whose page is open.
pub(crate) fn correct(state: &mut State, sent: &SentLate) {
    let rows: Vec<(Key, String)> =
        undone_resolves(state, sent).map(|row| (row.key(), row.namespace.clone())).collect();
    let now = state.now();
    for (key, namespace) in rows {
        if let Some(row) = state.outbox.get_mut(&key) {
            Transition::End.apply(row, now);
        }
        state.current.routed.insert(namespace);
    }
}

fn undone_resolves<'a>(
    state: &'a State,
    sent: &'a SentLate,
) -> impl Iterator<Item = &'a OutboxRecord> {
    let corrects = !bugs::is_active(Bug::LateSendStays);
    let episodes = if corrects { sent.episodes.as_slice() } else { &[] };
    let rows = episodes.iter().filter_map(|id| state.outbox.get(&pair_key(id, &sent.receiver)));
    rows.filter_map(|row| resolve_of(state, row))
}

/// The row whose resolve has ended `row` for its receiver, or may be doing so now.
fn resolve_of<'a>(state: &'a State, row: &'a OutboxRecord) -> Option<&'a OutboxRecord> {
    let is_sent =
        |row: &&OutboxRecord| matches!(Stage::of(row), Stage::Resolving | Stage::Resolved);
    if Stage::of(row) != Stage::Dropped || row.group == 0 {
        return Some(row).filter(is_sent);
    }
    // Another alert of its page has taken over.
    let all = state.outbox.prefix(&key::prefix(&[&row.namespace]));
    all.filter(|other| other.group == row.group && other.receiver == row.receiver).find(is_sent)
}
