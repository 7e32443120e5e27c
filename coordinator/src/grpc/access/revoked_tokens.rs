//! The leader's part in revoking a token. It replaces a pasted token with its id before it proposes
//! or quotes the request, so no secret reaches the Raft log or an error (rule R11). The members of
//! an older release understand the resulting commands, so this also works during an upgrade.

use std::collections::{BTreeMap, BTreeSet};

use probity_coordinator_node::{Node, ProposeError};
use probity_core::invitations::WITH_PROBERS;
use probity_core::token_text::{self, REDACTED, SECRET_BYTES};
use probity_core::{State, bounds, tokens};
use probity_proto::v1::Revoke;
use probity_proto::v1::command::Op;
use probity_rpc::enrol::secret_hash;
use probity_rpc::v1::RevokeRequest;
use tonic::Status;

use crate::auth::Admitted;

/// Revokes the other token of a `cluster grow` line. From command version 6 on, the first
/// revocation has already done so.
pub(super) async fn revoke_paired(
    node: &Node,
    admitted: &Admitted,
    first: Revoke,
) -> Result<(), ProposeError> {
    let remaining = node.query(move |state, _| {
        let other = tokens::paired(state, &first.what).filter(|t| t.revoked_at_us == 0)?;
        Some(Revoke { what: other.id.clone(), kind: String::new(), reason: first.reason })
    });
    if let Some(op) = remaining.await? {
        node.propose(admitted.command("", Op::Revoke(op))).await?;
    }
    Ok(())
}

/// Revokes the tokens of a revoked name. From command version 8 on, the revocation of the name has
/// already done so.
pub(super) async fn revoke_of_name(
    node: &Node,
    admitted: &Admitted,
    Revoke { what: name, reason, .. }: Revoke,
) -> Result<(), ProposeError> {
    for id in node.query(move |state, _| tokens::remaining_of_name(state, &name)).await? {
        let op = Revoke { what: id, kind: String::new(), reason: reason.clone() };
        node.propose(admitted.command("", Op::Revoke(op))).await?;
    }
    Ok(())
}

/// Returns the request without secrets. Fails if it names an unknown token, or several tokens.
pub(super) async fn replace_pasted(
    node: &Node,
    mut asked: RevokeRequest,
) -> Result<RevokeRequest, Status> {
    asked.reason = token_text::redact(&asked.reason);
    bounds::truncate(&mut asked.reason);
    bounds::truncate(&mut asked.what);
    node.query(move |state, _| resolve(state, asked)).await.map_err(Status::from)?
}

fn resolve(state: &State, mut asked: RevokeRequest) -> Result<RevokeRequest, Status> {
    for secret in find_secrets(state, &asked.reason).into_keys() {
        asked.reason = asked.reason.replace(&secret, REDACTED);
    }
    let reason = asked.reason.clone();
    for secret in token_text::find_possible_secrets(&reason) {
        if !is_known_name(state, secret) {
            asked.reason = asked.reason.replace(secret, REDACTED);
        }
    }
    let pasted = Vec::from_iter(token_text::find(&asked.what));
    let mut ids = BTreeSet::from_iter(find_secrets(state, &asked.what).into_values());
    if pasted.is_empty() && ids.is_empty() {
        let may_be_secret = token_text::find_possible_secrets(&asked.what).next().is_some();
        if may_be_secret && asked.kind != "name" && !is_known_name(state, &asked.what) {
            return Err(Status::not_found(
                "nothing was revoked: this looks like a mistyped secret (`probity get tokens` \
                 lists the ids); if it is a name, add --name",
            ));
        }
        return Ok(asked);
    }
    let named = pasted.iter().filter_map(|token| state.tokens.get(token.id()?));
    ids.extend(named.map(|token| token.id.clone()));
    if pasted.len() > 1 || ids.len() > 1 {
        return Err(Status::invalid_argument("nothing was revoked: give one token at a time"));
    }
    asked.what = ids.pop_first().ok_or_else(|| {
        Status::not_found(
            "nothing was revoked: the cluster does not know this token (`probity get tokens` lists \
             the ids)",
        )
    })?;
    if asked.kind != WITH_PROBERS {
        asked.kind.clear();
    }
    Ok(asked)
}

fn is_known_name(state: &State, name: &str) -> bool {
    state.probers.get(name).is_some()
        || state.invited.get(name).is_some()
        || state.members.iter().any(|member| member.name == name)
        || state.tokens.iter().any(|token| token.name == name)
        || state.audit.iter().any(|record| record.actor == name)
}

/// Maps each secret of a stored token in `text` to the token's id. The hash identifies a secret
/// even if its prefix and its id are missing.
fn find_secrets(state: &State, text: &str) -> BTreeMap<String, String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c));
    let candidates = words.filter_map(|word| word.get(word.len().checked_sub(SECRET_BYTES)?..));
    let mut by_hash: BTreeMap<_, _> = candidates.map(|text| (secret_hash(text), text)).collect();
    let found = state.tokens.iter().filter_map(|token| {
        by_hash.remove(&token.hash).map(|secret| (secret.to_owned(), token.id.clone()))
    });
    found.collect()
}
