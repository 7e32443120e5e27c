//! Answers `/healthz` and `/readyz`. A rollout stops the next member when this one is ready, so
//! "ready" means that this member can take that member's part in a quorum.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use probity_api::ErrorCode;
use probity_coordinator_node::Node;
use probity_coordinator_node::pulse::STUCK;

use super::errors::error;
use super::shared::Shared;

/// A member without a quorum is healthy, because a restart would not help it.
pub(super) async fn health(State(shared): State<Shared>) -> Response {
    if shared.node.shared.pulse.is_stuck() {
        return error(ErrorCode::Unavailable, STUCK.to_owned());
    }
    "ok\n".into_response()
}

pub(super) async fn answer(State(shared): State<Shared>) -> Response {
    match check(&shared.node).await {
        Ok(()) => "ready\n".into_response(),
        Err((code, why)) => error(code, why.to_owned()),
    }
}

async fn check(node: &Node) -> Result<(), (ErrorCode, &'static str)> {
    // The caller has no credential, so only one check at a time may load the replica.
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    if node.shared.pulse.is_stuck() {
        return Err((ErrorCode::Unavailable, STUCK));
    }
    if node.leadership.borrow().leader.is_none() {
        return Err(match node.membership_error() {
            Some(_) => (ErrorCode::Unavailable, "this member has lost its data: see its log"),
            None => (ErrorCode::NoQuorum, "no leader is known"),
        });
    }
    let _turn = TURN.lock().await;
    let votes = node.query(|state, live| {
        !state.meta().cluster_id.is_empty() && live.status.voters.contains(&live.status.identity.id)
    });
    if votes.await.unwrap_or(false) && node.read_index().await.is_ok() {
        return Ok(());
    }
    Err((ErrorCode::Unavailable, "this member has not caught up with the leader"))
}
