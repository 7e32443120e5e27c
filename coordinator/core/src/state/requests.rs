//! Makes it safe for a client to retry a request. Each request has an id, and the cluster remembers
//! the request's result for 15 minutes. A retry with the same id gets the remembered result, so the
//! change is applied only once.
//!
//! The timestamps in the Raft log serve as the clock.

use probity_proto::bugs::{self, Bug};
use probity_proto::names;
use probity_proto::v1::{Command, CommandResult, RefusalCode, RequestRecord, command_result};
use prost::Message;

use super::State;
use crate::table::{Key, Record, pair_key, refill};

/// How long the result of a client's request is remembered, in case the client retries. The
/// timestamps in the Raft log serve as the clock.
const KEPT_US: i64 = 15 * 60 * 1_000_000;
/// Maximum number of client requests whose results are remembered for retries. Above this limit,
/// the oldest requests are forgotten first.
pub(crate) const REQUESTS_KEPT: usize = 20_000;

/// Returns the key under which the result of a request is stored. The key includes the request's
/// sender (`actor`). So two people can use the same request id, and neither gets the other's
/// result.
fn key_of(actor: &str, id: &str) -> Key {
    pair_key(actor, id)
}

/// Returns the stored result if `actor` sent a request with this id before.
pub fn find(state: &State, actor: &str, id: &str) -> Option<CommandResult> {
    if id.is_empty() || bugs::is_active(Bug::RequestForgotten) {
        return None;
    }
    let known =
        state.requests.get(&key_of(actor, id)).filter(|r| r.at_us + KEPT_US >= state.now())?;
    CommandResult::decode(known.result.as_slice()).ok()
}

/// Stores the result of a command under its request id, so that a retry gets the same result.
///
/// A conflict with a concurrent change is not stored. After a conflict, the client retries with the
/// same id, and that retry must be able to succeed.
pub(crate) fn remember(state: &mut State, command: &Command, result: &CommandResult) {
    let id = &command.request_id;
    let conflict = matches!(
        &result.result,
        Some(command_result::Result::Refused(r)) if r.code() == RefusalCode::Conflict
    );
    if id.is_empty() || names::request_id(id).is_err() || conflict {
        return;
    }
    let now = state.now();
    let mut request = RequestRecord { at_us: now, ..state.requests.blank() };
    refill(&mut request.id, &key_of(&command.actor, id));
    // A `Vec` has no size limit, so the encoding cannot fail.
    let _ = result.encode(&mut request.result);
    request.result.shrink_to(2 * request.result.len());
    state.index.add_request(&request);
    // Remove the index entry of a replaced request, unless it has the same time: then it is the
    // entry that was just added.
    if let Some(old) = state.requests.put(request).filter(|old| old.at_us != now) {
        state.index.requests.remove(&(old.at_us, old.key()));
    }
}

/// Forgets the results of old client requests. Removes the oldest first, until the limits on age
/// and number are met.
pub(crate) fn prune(state: &mut State) {
    let now = state.now();
    let due =
        |state: &State| {
            state.index.requests.first().is_some_and(|(at_us, _)| {
                at_us + KEPT_US < now || state.requests.len() > REQUESTS_KEPT
            })
        };
    while due(state)
        && let Some((_, id)) = state.index.requests.pop_first()
    {
        state.requests.recycle(&id);
    }
}
