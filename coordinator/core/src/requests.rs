//! Remembers the results of requests by their ids, for 15 minutes of log time. A client that lost
//! the reply retries with the same id, and the change is applied only once.

use probity_proto::bugs::{self, Bug};
use probity_proto::names;
use probity_proto::v1::{Command, CommandResult, RefusalCode, RequestRecord, command_result};
use prost::Message;

use crate::state::State;
use crate::table::{Key, Record, pair_key};

/// How long a result is remembered, in microseconds of log time.
const KEPT_US: i64 = 15 * 60 * 1_000_000;
/// How many results are remembered. If there are more, the oldest are forgotten first.
pub(crate) const REQUESTS_KEPT: usize = 20_000;

/// Returns the key of a stored result. The key contains the actor, so two people may use the same
/// request id. Otherwise one of them could store a result that the other gets as an answer.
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

/// Remembers the result of a command. A conflict with a concurrent change is not remembered: the
/// client evaluates the new state and retries with the same id.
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
    request.id.push_str(&key_of(&command.actor, id));
    // A `Vec` has no size limit, so the encoding cannot fail.
    let _ = result.encode(&mut request.result);
    state.index.add_request(&request);
    // Remove the index entry of a replaced request, unless it has the same time: then it is the
    // entry that was just added.
    if let Some(old) = state.requests.put(request).filter(|old| old.at_us != now) {
        state.index.requests.remove(&(old.at_us, old.key()));
    }
}

/// Forgets expired results.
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
