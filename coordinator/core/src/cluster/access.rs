//! Stores the tokens and revocations for access control (rule R13). Only the hash of each token's
//! secret is stored.
//!
//! This module does not verify the signatures of certificates or certificate requests. The
//! coordinator does that before it proposes a command.
//!
//! The revocation of a name covers its certificates up to the latest date that the clocks have
//! shown. After a wrong clock, that date is in the future. So a certificate that is issued after
//! the revocation carries the revocation's id, which exempts it. No earlier one has that id.

use std::collections::BTreeSet;

use probity_proto::v1::*;

use super::invitations;
use super::tokens::{self, InvalidToken};
use crate::refusal::refused;
use crate::state::{Rule, State, audit, log_gap};

/// Maximum number of stored tokens, of all kinds together. The limit is high because each new host
/// needs its own token to join.
pub const TOKENS_KEPT: usize = 10_000;
/// Maximum number of stored revocations. A revocation is never dropped, so new ones are refused at
/// this limit.
pub const REVOCATIONS_KEPT: usize = 10_000;
/// How long a used or expired token is kept, so that an error can say why it is rejected.
const TOKEN_KEPT_US: i64 = 30 * 86_400 * 1_000_000;
/// How long a client can retry with a join token, counted from the token's first use. The retry
/// must present the same public key as the first request. A client needs to retry if the
/// coordinator's response gets lost.
const RETRY_US: i64 = 15 * 60 * 1_000_000;

/// Adds a new token.
pub(crate) fn create(
    state: &mut State,
    command: &Command,
    op: &CreateToken,
) -> Result<TokenRecord, Refused> {
    let Some(requested) = &op.token else {
        return Err(refused(RefusalCode::Invalid, "the command has no token"));
    };
    let now = state.now();
    let token = TokenRecord {
        created_at_us: now,
        created_by: command.actor.clone(),
        expires_at_us: now.saturating_add(i64::try_from(op.valid_us).unwrap_or(i64::MAX)),
        used_at_us: 0,
        used_from: String::new(),
        used_key: Vec::new(),
        revoked_at_us: 0,
        ..requested.clone()
    };
    if token.id.is_empty() || token.hash.len() != 32 || state.tokens.get(&token.id).is_some() {
        return Err(refused(
            RefusalCode::Invalid,
            "a token needs an unused id and a hash of 32 bytes",
        ));
    }
    drop_old_tokens(state);
    if state.tokens.len() >= TOKENS_KEPT {
        return Err(refused(
            RefusalCode::Invalid,
            format!(
                "the limit of {TOKENS_KEPT} tokens is reached; a token is dropped 30 days after it \
                 expires"
            ),
        ));
    }
    let kind = use_word(token.r#use());
    let mut after = format!(
        "{kind} as {} ({}) until {}",
        token.name,
        token.grants.join(", "),
        token.expires_at_us
    );
    after.extend(token.invitation.as_ref().map(invitations::describe));
    audit::record(state, command, "create", &format!("Token/{}", token.id), "", &after);
    state.tokens.put(token.clone());
    state.meta_mut().access_revision += 1;
    Ok(token)
}

/// Binds a prober to the invitation in its certificate. If the token is lost too, its record
/// returns without a secret, and so admits no further host.
pub(crate) fn recover_invitation(
    state: &mut State,
    command: &Command,
    op: &RecoverInvitation,
) -> Result<(), Refused> {
    let now = state.now();
    let CertifiedInvitation { id, terms } = op.invitation.clone().unwrap_or_default();
    if state.tokens.len() >= TOKENS_KEPT || state.invited.len() >= invitations::INVITED_KEPT {
        let message = format!("cannot recover invitation {id}: too many tokens or invited probers");
        return Err(refused(RefusalCode::Invalid, message));
    }
    let terms = terms.unwrap_or_default();
    let after = format!("from the certificate of {}{}", op.prober, invitations::describe(&terms));
    audit::record(state, command, "recover", &format!("Token/{id}"), "", &after);
    let token = state.tokens.get(&id).cloned().unwrap_or_else(|| TokenRecord {
        id: id.clone(),
        r#use: TokenUse::Enrol.into(),
        name: terms.labels.get(probity_proto::zone::LABEL).cloned().unwrap_or_default(),
        grants: vec!["prober".to_owned()],
        created_at_us: now,
        expires_at_us: now,
        invitation: Some(terms),
        ..TokenRecord::default()
    });
    state.tokens.put(TokenRecord { used_at_us: now, used_from: command.origin.clone(), ..token });
    let certified_us = state.calendar().date_us(now);
    state.invited.put(InvitedProberRecord {
        name: op.prober.clone(),
        token: id,
        key: Vec::new(),
        joined_at_us: now,
        certified_us,
    });
    state.meta_mut().access_revision += 1;
    Ok(())
}

/// The name of a token's purpose: `enrol`, `read`, `annotate` or `login`.
pub fn use_word(token_use: TokenUse) -> &'static str {
    match token_use {
        TokenUse::Unspecified | TokenUse::Enrol => "enrol",
        TokenUse::Read => "read",
        TokenUse::Annotate => "annotate",
        TokenUse::Login => "login",
    }
}

/// Deletes the tokens that have been expired for longer than [`TOKEN_KEPT_US`]. If a token's first
/// use is later than its expiry, the time counts from that use instead. An invitation stays as long
/// as its probers.
fn drop_old_tokens(state: &mut State) {
    let now = log_gap::aged_until_us(state);
    invitations::drop_expired(state);
    let in_use: BTreeSet<&String> = state.invited.iter().map(|prober| &prober.token).collect();
    let old = |t: &&TokenRecord| {
        now.saturating_sub(t.expires_at_us.max(t.used_at_us)) > TOKEN_KEPT_US
            && !in_use.contains(&t.id)
            && !invitations::locks_out(state, t)
    };
    let gone: Vec<String> = state.tokens.iter().filter(old).map(|t| t.id.clone()).collect();
    for id in gone {
        state.tokens.remove(&id);
    }
}

/// Checks a request to enrol before the leader proposes it, so that attempts with guessed tokens do
/// not fill the log. It also rejects a `cluster grow` line of which an older release has revoked
/// only one token. That need not wait for the upgrade, because no member applies the request.
pub fn check_request(state: &State, op: &UseToken, now: i64) -> Result<(), Refused> {
    let token = check_use(state, op, now)?;
    if tokens::paired(state, &token.id).is_some_and(|other| other.revoked_at_us != 0) {
        return Err(reject(state, &token, InvalidToken::Revoked));
    }
    Ok(())
}

fn reject(state: &State, token: &TokenRecord, why: InvalidToken) -> Refused {
    let command = tokens::paired(state, &token.id).map_or("ca token", |_| "cluster grow");
    let message = format!("token {} {why} (`probity {command}` creates another)", token.id);
    refused(RefusalCode::Invalid, message)
}

/// Checks whether a join token can be used at `now`.
fn check_use(state: &State, op: &UseToken, now: i64) -> Result<TokenRecord, Refused> {
    // An unknown id and a wrong secret give the same error, so that a guess reveals no ids.
    let known =
        state.tokens.get(&op.id).filter(|t| t.hash == op.hash && t.r#use() == TokenUse::Enrol);
    let Some(token) = known else {
        return Err(refused(
            RefusalCode::NotFound,
            format!(
                "token {:?} is not known here, or its secret is wrong (`probity ca token` creates \
                 a token)",
                op.id
            ),
        ));
    };
    if token.invitation.is_some() {
        return invitations::check_use(state, token, op, now).map(|_| token.clone());
    }
    let is_retry =
        token.used_at_us != 0 && token.used_key == op.key && now <= token.used_at_us + RETRY_US;
    if token.used_at_us != 0 && !is_retry {
        let message = format!(
            "token {} was used already, from {} (a token works once; `probity ca token` creates \
             another)",
            token.id, token.used_from
        );
        return Err(refused(RefusalCode::Invalid, message));
    }
    // A retry is allowed after the token expired, but not after a revocation.
    let used_at_us = if is_retry { token.used_at_us } else { now };
    tokens::check_validity(token, used_at_us).map_err(|why| reject(state, token, why))?;
    if is_retry
        && state
            .revocations
            .get(&format!("name/{}", token.name))
            .is_some_and(|r| r.at_us >= token.used_at_us)
    {
        return Err(refused(
            RefusalCode::Invalid,
            format!(
                "{:?} was revoked since token {} was used (`probity ca token` creates another)",
                token.name, token.id
            ),
        ));
    }
    Ok(token.clone())
}

/// Marks a join token as used, and binds it to the client's public key.
pub(crate) fn use_token(
    state: &mut State,
    command: &Command,
    op: &UseToken,
) -> Result<TokenRecord, Refused> {
    let now = state.now();
    let token = check_use(state, op, now)?;
    let used = if token.invitation.is_some() {
        invitations::admit(state, command, token, op)?
    } else {
        // A retry does not change the time of first use. Otherwise retries could go on for ever.
        let used_at_us = if token.used_at_us == 0 { now } else { token.used_at_us };
        let used = TokenRecord {
            used_at_us,
            used_from: command.origin.clone(),
            used_key: op.key.clone(),
            ..token
        };
        invitations::release_name(state, &used.name);
        state.tokens.put(used.clone());
        used
    };
    let after = format!("certificate {} ({})", op.serial, used.grants.join(", "));
    let enrolment = Command { actor: used.name.clone(), ..command.clone() };
    audit::record(state, &enrolment, "enrol", &format!("Certificate/{}", used.name), "", &after);
    state.meta_mut().access_revision += 1;
    Ok(used)
}

/// Whether the text looks like the serial number of a certificate: at least 16 lowercase
/// hexadecimal digits. The name in a certificate can also look like this. To revoke by such a name,
/// the operator sets `Revoke.kind` to `name`.
fn is_serial(what: &str) -> bool {
    what.len() >= 16 && what.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
}

/// Revokes a token by its id, a certificate by its serial number, or all credentials of a name.
/// Returns which of the three it was.
pub(crate) fn revoke(
    state: &mut State,
    command: &Command,
    op: &Revoke,
) -> Result<&'static str, Refused> {
    let now = state.now();
    if op.what.is_empty() || op.what.len() > 253 {
        return Err(refused(
            RefusalCode::Invalid,
            format!(
                "expected a name, a serial number or the id of a token, of 1 to 253 bytes; got {} \
                 bytes",
                op.what.len()
            ),
        ));
    }
    if op.kind == invitations::WITH_PROBERS {
        return invitations::revoke(state, command, op).map(|()| invitations::WITH_PROBERS);
    }
    if op.kind.is_empty() && state.tokens.holds(&op.what) {
        tokens::revoke(state, &op.what);
        audit::record(state, command, "revoke", &format!("Token/{}", op.what), "", &op.reason);
        return Ok("token");
    }
    let kind = match op.kind.as_str() {
        "serial" => "serial",
        "name" => "name",
        _ if is_serial(&op.what) => "serial",
        _ => "name",
    };
    let subject = format!("{kind}/{}", op.what);
    let before = state.revocations.get(&subject).map(|r| r.at_us.to_string()).unwrap_or_default();
    if before.is_empty() && state.revocations.len() >= REVOCATIONS_KEPT {
        return Err(refused(
            RefusalCode::Invalid,
            format!(
                "the limit of {REVOCATIONS_KEPT} revocations is reached: create a new root \
                 certificate"
            ),
        ));
    }
    let at_us = match state.revocations.get(&subject) {
        // The id must change even if log time stands still.
        Some(earlier) => now.max(earlier.at_us.saturating_add(1)),
        None => now,
    };
    let ahead_us = at_us - latest_date_us(state);
    state.revocations.put(RevocationRecord {
        subject,
        ahead_us,
        at_us,
        actor: command.actor.clone(),
        reason: op.reason.clone(),
    });
    state.meta_mut().access_revision += 1;
    audit::record(
        state,
        command,
        "revoke",
        &format!("Certificate/{}", op.what),
        &before,
        &op.reason,
    );
    if kind == "name" && state.follows(Rule::NameEndsTokens) {
        revoke_tokens_of_name(state, command, op);
    }
    Ok(kind)
}

fn revoke_tokens_of_name(state: &mut State, command: &Command, op: &Revoke) {
    for id in tokens::remaining_of_name(state, &op.what) {
        tokens::revoke(state, &id);
        audit::record(state, command, "revoke", &format!("Token/{id}"), "", &op.reason);
    }
}

/// The latest date that the clocks have shown, which a certificate may therefore have.
pub fn latest_date_us(state: &State) -> i64 {
    state.calendar().date_us(state.now()).max(state.meta().latest_date_us)
}

/// The date up to which the revocation of a name covers its certificates.
pub fn revoked_until_us(revocation: &RevocationRecord) -> i64 {
    revocation.at_us - revocation.ahead_us
}

/// Returns the last date at which all certificates with this name were revoked, or 0 if that never
/// happened. A revocation covers every certificate issued up to and including the second of the
/// revocation.
pub fn name_revoked_us(state: &State, name: &str) -> i64 {
    state.revocations.get(&format!("name/{name}")).map_or(0, revoked_until_us)
}

/// The id is the log time, so the revocations of older releases have one too.
fn id_of(revocation: &RevocationRecord) -> u64 {
    revocation.at_us.unsigned_abs()
}

/// The revocation id for a new certificate of this name, or 0 for none.
pub fn revocation_id(state: &State, name: &str) -> u64 {
    state.revocations.get(&format!("name/{name}")).map_or(0, id_of)
}

/// Whether the revocation of a name covers a certificate of that name.
pub fn covers(revocation: &RevocationRecord, not_before_s: i64, revocation_id: u64) -> bool {
    let is_exempt = revocation_id != 0 && revocation_id == id_of(revocation);
    !is_exempt && not_before_s <= revoked_until_us(revocation) / 1_000_000
}

/// Whether a certificate is revoked by its name, its serial number, or that of an issuer.
pub fn is_revoked(
    state: &State,
    name: &str,
    not_before_s: i64,
    revocation_id: u64,
    serial: &str,
    issuers: &[String],
) -> bool {
    let by_name = state
        .revocations
        .get(&format!("name/{name}"))
        .is_some_and(|r| covers(r, not_before_s, revocation_id));
    let by_serial = |serial: &str| state.revocations.get(&format!("serial/{serial}")).is_some();
    by_name || by_serial(serial) || issuers.iter().any(|issuer| by_serial(issuer))
}

/// Records the renewal of a certificate. Refuses the renewal if the client's current certificate is
/// revoked. The coordinator checked this before it proposed the command, but a revocation may have
/// been committed since then. A pod that enrols with its service account has no certificate yet.
pub(crate) fn record_issue(
    state: &mut State,
    command: &Command,
    op: &RecordIssue,
) -> Result<(), Refused> {
    if is_revoked(
        state,
        &op.name,
        op.shown_not_before_s,
        op.shown_revocation_id,
        &op.shown_serial,
        &op.shown_issuers,
    ) {
        return Err(refused(
            RefusalCode::Invalid,
            format!("the certificate of {:?} ({}) was revoked", op.name, op.shown_serial),
        ));
    }
    invitations::on_renewal(state, &op.name);
    audit::record(
        state,
        command,
        if op.before.is_empty() && op.shown_serial.is_empty() { "enrol" } else { "renew" },
        &format!("Certificate/{}", op.name),
        &op.before,
        &op.after,
    );
    Ok(())
}
