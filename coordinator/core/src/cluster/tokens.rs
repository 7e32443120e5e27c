//! Decides whether a stored token is valid, and marks it as revoked. All kinds of token go through
//! [`check_validity`].
//!
//! A `cluster grow` line is one secret with two records: an invitation for the host's prober, and a
//! token for its coordinator. The two are called paired, and are revoked together.

use probity_proto::v1::{LogGap, TokenRecord};

use crate::state::State;

const COORDINATOR_SUFFIX: &str = "-c";

/// Why a token with the correct secret is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidToken {
    /// An admin or an upgrade has revoked the token.
    #[error("was revoked")]
    Revoked,
    /// The token's validity has ended.
    #[error("has expired")]
    Expired,
}

/// Checks that a token is neither revoked nor expired at `now`.
pub fn check_validity(token: &TokenRecord, now: i64) -> Result<(), InvalidToken> {
    if token.revoked_at_us != 0 {
        Err(InvalidToken::Revoked)
    } else if now >= token.expires_at_us {
        Err(InvalidToken::Expired)
    } else {
        Ok(())
    }
}

/// The id of the coordinator's token that `cluster grow` creates beside an invitation.
pub fn coordinator_id(invitation: &str) -> String {
    format!("{invitation}{COORDINATOR_SUFFIX}")
}

/// The id that the other token has, if `id` belongs to a `cluster grow` line.
pub fn paired_id(id: &str) -> String {
    id.strip_suffix(COORDINATOR_SUFFIX).map_or_else(|| coordinator_id(id), str::to_owned)
}

/// The other token of the same `cluster grow` line.
pub fn paired<'s>(state: &'s State, id: &str) -> Option<&'s TokenRecord> {
    let token = state.tokens.get(id)?;
    state.tokens.get(&paired_id(id)).filter(|other| other.hash == token.hash)
}

/// Whether a token is not revoked, although its name was revoked after its creation. A used
/// enrolment token has become a certificate, and the name of an invitation is a zone.
pub(crate) fn outlives_its_name(state: &State, token: &TokenRecord) -> bool {
    let revocation = state.revocations.get(&format!("name/{}", token.name));
    revocation.is_some_and(|revocation| token.created_at_us <= revocation.at_us)
        && token.revoked_at_us == 0
        && token.used_at_us == 0
        && token.invitation.is_none()
}

/// The ids of the tokens that the revocation of `name` still has to end.
pub fn remaining_of_name(state: &State, name: &str) -> Vec<String> {
    let own = state.tokens.iter().filter(|token| token.name == name);
    own.filter(|token| outlives_its_name(state, token)).map(|token| token.id.clone()).collect()
}

/// Revokes a token, and its paired token.
pub(crate) fn revoke(state: &mut State, id: &str) {
    let now = state.now();
    let mut ids = vec![id.to_owned()];
    let valid = paired(state, id).filter(|other| other.revoked_at_us == 0);
    ids.extend(valid.map(|other| other.id.clone()));
    for id in ids {
        if let Some(token) = state.tokens.get_mut(&id) {
            token.revoked_at_us = now;
        }
    }
    state.meta_mut().access_revision += 1;
}

/// Gives back the time that a wrong clock has skipped, so that each token keeps its expiry date.
/// Any other step back leaves the tokens alone, and so cannot revive an expired one.
pub(super) fn restore_expiry(state: &mut State, gap: LogGap, back_us: i64) {
    let was_valid = |t: &&TokenRecord| (t.created_at_us..t.expires_at_us).contains(&gap.from_us);
    for mut token in Vec::from_iter(state.tokens.iter().filter(was_valid).cloned()) {
        token.expires_at_us = token.expires_at_us.saturating_add(back_us);
        state.tokens.put(token);
    }
    state.meta_mut().access_revision += 1;
}
