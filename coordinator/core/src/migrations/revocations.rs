//! Completes the revocations that had no effect in an earlier release.
//!
//! Up to 0.5.0, `ca revoke` stored a pasted token as a name. The token stayed valid, and viewers
//! could read its secret in the audit log. The command also revoked only one of the two tokens of a
//! `cluster grow` line. Up to 0.6.0, it took `serial=HEX`, and an id in other text, for names too.
//! Any older store or backup can hold such records.

use std::collections::BTreeSet;

use probity_proto::v1::*;
use prost::Message as _;

use crate::cluster::tokens;
use crate::state::{State, audit};
use crate::token_text::{self, PastedToken};

/// Revokes these tokens, and redacts their secrets. A second call changes nothing.
pub(super) fn complete(state: &mut State) {
    for id in exposed_ids(state) {
        revoke(state, &id, "its secret was stored by `ca revoke`");
    }
    for misread in Vec::from_iter(state.revocations.iter().cloned()) {
        complete_misread(state, misread);
    }
    let revoked = state.tokens.iter().filter(|token| token.revoked_at_us != 0);
    let paired = revoked.filter_map(|token| tokens::paired(state, &token.id));
    for id in Vec::from_iter(paired.map(|token| token.id.clone())) {
        revoke(state, &id, "its `cluster grow` line was revoked");
    }
    redact_revocations(state);
    redact_audit(state);
    redact_errors(state);
}

/// Up to 0.7.0, the revocation of a name left its read, annotation and enrolment tokens valid.
pub(super) fn end_tokens_of_names(state: &mut State) {
    let remaining = state.tokens.iter().filter(|token| tokens::outlives_its_name(state, token));
    for id in Vec::from_iter(remaining.map(|token| token.id.clone())) {
        revoke(state, &id, "its name was revoked");
    }
}

/// Revokes the token or the certificate that a revoked name stands for.
fn complete_misread(state: &mut State, misread: RevocationRecord) {
    let subject = misread.subject.to_ascii_lowercase();
    if let Some(id) = subject.strip_prefix("name/").and_then(token_text::find_quoted_id) {
        return revoke(state, &id, "`ca revoke` took its id for a name");
    }
    // openssl prints whole bytes without leading zeros, as the cluster stores them.
    let Some(serial) = subject.strip_prefix("name/serial=") else { return };
    let subject = format!("serial/{serial}");
    if serial.bytes().all(|byte| byte.is_ascii_hexdigit()) && !state.revocations.holds(&subject) {
        state.revocations.remove(&misread.subject);
        state.revocations.put(RevocationRecord { subject, ..misread });
        state.meta_mut().access_revision += 1;
        let reason = "`ca revoke` took its serial number for a name";
        record_audit(state, &format!("Certificate/{serial}"), reason);
    }
}

fn record_audit(state: &mut State, subject: &str, reason: &str) {
    let command = Command { actor: "upgrade".to_owned(), ..Command::default() };
    audit::record(state, &command, "revoke", subject, "", reason);
}

/// The ids of the stored tokens that a revocation or its reason contains.
fn exposed_ids(state: &State) -> BTreeSet<String> {
    let audited = state.audit.iter().filter(|record| record.action == "revoke");
    let texts = audited.flat_map(|record| [&record.subject, &record.after_json]);
    let texts = texts.chain(state.revocations.iter().flat_map(|r| [&r.subject, &r.reason]));
    let pasted = texts.flat_map(|text| token_text::find(text));
    pasted.filter_map(|pasted| find_stored(state, pasted)).map(|token| token.id.clone()).collect()
}

/// A mistyped id does not protect a secret, because the audit log also shows the correct id.
fn find_stored<'s>(state: &'s State, pasted: PastedToken<'_>) -> Option<&'s TokenRecord> {
    let exact = pasted.id().and_then(|id| state.tokens.get(id));
    exact.or_else(|| state.tokens.iter().find(|token| pasted.resembles(&token.id)))
}

fn revoke(state: &mut State, id: &str, reason: &str) {
    if state.tokens.get(id).is_some_and(|token| token.revoked_at_us == 0) {
        tokens::revoke(state, id);
        record_audit(state, &format!("Token/{id}"), reason);
    }
}

fn has_token(text: &str) -> bool {
    token_text::find(text).next().is_some()
}

/// Keeps only the kind and the id, because other words may be fragments of the secret.
fn redact_subject(subject: &str) -> String {
    match (subject.split_once('/'), token_text::find(subject).next()) {
        (Some((kind, _)), Some(pasted)) => format!("{kind}/{}", pasted.redacted()),
        _ => subject.to_owned(),
    }
}

fn redact_revocations(state: &mut State) {
    let exposing =
        state.revocations.iter().filter(|r| has_token(&r.subject) || has_token(&r.reason));
    for mut record in Vec::from_iter(exposing.cloned()) {
        state.revocations.remove(&record.subject);
        record.subject = redact_subject(&record.subject);
        record.reason = token_text::redact(&record.reason);
        state.revocations.put(record);
        state.meta_mut().access_revision += 1;
    }
}

fn redact_audit(state: &mut State) {
    let audited = state.audit.iter().filter(|record| record.action == "revoke");
    let exposing = audited.filter(|r| has_token(&r.subject) || has_token(&r.after_json));
    for mut record in Vec::from_iter(exposing.cloned()) {
        record.subject = redact_subject(&record.subject);
        record.after_json = token_text::redact(&record.after_json);
        state.audit.put(record);
    }
}

/// The error of `--with-probers` quoted its argument, and errors are stored for retries.
fn redact_errors(state: &mut State) {
    let redacted = state.requests.iter().filter_map(|request| {
        let mut result = CommandResult::decode(request.result.as_slice()).ok()?;
        let Some(command_result::Result::Refused(refused)) = &mut result.result else {
            return None;
        };
        if !has_token(&refused.message) {
            return None;
        }
        refused.message = token_text::redact(&refused.message);
        Some(RequestRecord { result: result.encode_to_vec(), ..request.clone() })
    });
    for request in Vec::from_iter(redacted) {
        state.requests.put(request);
    }
}
