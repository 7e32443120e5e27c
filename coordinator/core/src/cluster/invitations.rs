//! Decides which hosts an invitation admits, and under which names.
//!
//! An invitation is a join token whose host proposes its own name. A record binds that name to the
//! invitation until the certificate has expired. The certificate has a copy of the terms, from
//! which `access.rs` recovers a lost record.
//! `state/invited.rs` reads the terms for a prober that has joined.

use probity_proto::names::{self, NAME_BYTES_MAX};
use probity_proto::times::DAY_US;
use probity_proto::v1::*;

use super::tokens::{self, InvalidToken};
use crate::refusal::refused;
use crate::state::{State, audit, invited, log_gap};

/// The `kind` of a revocation that ends an invitation together with its probers.
pub const WITH_PROBERS: &str = "invitation";
/// The lifetime of an invited prober's certificate.
const LIFETIME_US: i64 = 365 * DAY_US;
/// The same in a pool, whose hosts come and go, and can use their invitation again.
pub const POOL_LIFETIME_US: i64 = 30 * DAY_US;
/// The largest pool. Each hello of one of its probers counts them.
pub const POOL_MAX: u32 = 1_000;
/// Limit for the invited probers whose certificates may be valid, including those that have left.
pub(crate) const INVITED_KEPT: usize = 10_000;
/// The same for one invitation, so that a stolen one cannot lock out the others.
const PER_INVITATION_MAX: usize = INVITED_KEPT / 2;
/// For this long, a host can repeat its request, and its pool keeps a place for its first hello.
const ARRIVAL_US: i64 = 120 * 1_000_000;

/// Returns the record that a host gets for a request with the right secret.
pub(super) fn check_use(
    state: &State,
    token: &TokenRecord,
    op: &UseToken,
    now: i64,
) -> Result<InvitedProberRecord, Refused> {
    let refuse = |why: &str| {
        let message = format!("invitation {} {why} (`probity invite` creates another)", token.id);
        Err(refused(RefusalCode::Invalid, message))
    };
    let terms = token.invitation.clone().unwrap_or_default();
    let kept = || state.invited.iter().filter(|prober| !has_expired(state, prober));
    let own = || kept().filter(|prober| prober.token == token.id);
    let is_arriving = |prober: &InvitedProberRecord| {
        now <= prober.joined_at_us + ARRIVAL_US && !is_name_revoked(state, prober)
    };
    let has_place = |prober: &&InvitedProberRecord| match state.probers.get(&prober.name) {
        Some(known) => known.alive,
        None => is_arriving(prober),
    };
    // A retry is allowed after the invitation expired, but not after a revocation.
    let validity = tokens::check_validity(token, now);
    if let Err(why @ InvalidToken::Revoked) = validity {
        return refuse(&why.to_string());
    }
    if let Some(first_try) = own().find(|prober| prober.key == op.key && is_arriving(prober)) {
        return Ok(first_try.clone());
    }
    if terms.pool == 0 && token.used_at_us != 0 {
        return refuse(
            "works once, and was used already; a host that loses its files, such as a container \
             without a volume, needs an invitation with --pool",
        );
    }
    if let Err(why) = validity {
        return refuse(&why.to_string());
    }
    if terms.pool > 0 && own().filter(has_place).count() >= terms.pool as usize {
        return refuse(&format!("is for a pool of {}, which is full", terms.pool));
    }
    if own().count() >= PER_INVITATION_MAX {
        return refuse(&format!("has admitted {PER_INVITATION_MAX} probers within a month"));
    }
    if kept().count() >= INVITED_KEPT {
        let message = format!("the limit of {INVITED_KEPT} invited probers is reached");
        return Err(refused(RefusalCode::Invalid, message));
    }
    Ok(InvitedProberRecord {
        name: choose_name(state, &terms, op)?,
        token: token.id.clone(),
        key: op.key.clone(),
        joined_at_us: now,
        certified_us: state.calendar().date_us(now),
    })
}

fn choose_name(state: &State, terms: &Invitation, op: &UseToken) -> Result<String, Refused> {
    let is_proposed = terms.name.is_empty();
    let mut name = if is_proposed { op.name.clone() } else { terms.name.clone() };
    names::check_party(&name).map_err(|message| refused(RefusalCode::Invalid, message))?;
    // The hosts of a pool often come from one image, and no person is there to rename them.
    if terms.pool > 0 && (is_of_prober(state, &name) || is_of_other_party(state, &name)) {
        let suffix: Vec<_> = op.key.iter().take(3).map(|byte| format!("{byte:02x}")).collect();
        name.truncate(NAME_BYTES_MAX - "-000000".len());
        name = format!("{name}-{}", suffix.concat());
    }
    let remedy = if !is_proposed && state.probers.get(&name).is_some_and(|known| known.alive) {
        "that prober is connected, so stop it first".to_owned()
    } else if is_proposed && is_of_prober(state, &name) {
        format!(
            "choose another with --name; if this host replaces that prober, use the line from \
             `probity invite --zone ZONE --name {name}`"
        )
    } else if is_proposed && is_of_other_party(state, &name) {
        "choose another with --name".to_owned()
    } else {
        return Ok(name);
    };
    Err(refused(RefusalCode::AlreadyExists, format!("the name {name:?} is in use: {remedy}")))
}

fn is_of_prober(state: &State, name: &str) -> bool {
    let is_valid = |prober| !is_name_revoked(state, prober) && !has_expired(state, prober);
    state.probers.holds(name) || state.invited.get(name).is_some_and(is_valid)
}

/// Whether a coordinator, a person, a program or an expected host has this name.
fn is_of_other_party(state: &State, name: &str) -> bool {
    let revoked_us = revoked_at_us(state, name);
    let names_it = |token: &TokenRecord| {
        let holder = token.invitation.as_ref().map_or(&token.name, |terms| &terms.name);
        token.created_at_us > revoked_us && (holder == name || token.created_by == name)
    };
    state.members.iter().any(|member| member.name == name) || state.tokens.iter().any(names_it)
}

fn revoked_at_us(state: &State, name: &str) -> i64 {
    state.revocations.get(&format!("name/{name}")).map_or(i64::MIN, |revocation| revocation.at_us)
}

fn is_name_revoked(state: &State, prober: &InvitedProberRecord) -> bool {
    revoked_at_us(state, &prober.name) >= prober.joined_at_us
}

/// Whether a prober is gone, and its last certificate too. A day allows for wrong clocks.
fn has_expired(state: &State, prober: &InvitedProberRecord) -> bool {
    let lasts_a_year = invited::terms(state, &prober.name).is_some_and(|terms| terms.pool == 0);
    let lifetime_us = if lasts_a_year { LIFETIME_US } else { POOL_LIFETIME_US };
    state.calendar().date_us(state.now()) > prober.certified_us + lifetime_us + DAY_US
        && !state.probers.holds(&prober.name)
}

/// Admits a host. Returns the token as if it had been made for this host alone.
pub(super) fn admit(
    state: &mut State,
    command: &Command,
    mut token: TokenRecord,
    op: &UseToken,
) -> Result<TokenRecord, Refused> {
    let prober = check_use(state, &token, op, state.now())?;
    token.used_at_us = prober.joined_at_us;
    token.used_from = command.origin.clone();
    state.tokens.put(token.clone());
    token.name = prober.name.clone();
    drop_expired(state);
    state.invited.put(prober);
    Ok(token)
}

/// Deletes the records that no certificate needs any more.
pub(super) fn drop_expired(state: &mut State) {
    let expired = state.invited.iter().filter(|prober| has_expired(state, prober));
    for name in Vec::from_iter(expired.map(|prober| prober.name.clone())) {
        state.invited.remove(&name);
    }
}

/// Whether a certificate that was revoked with this invitation may still be valid. The token must
/// stay until then, even if another invitation has reclaimed the prober's name.
pub(super) fn locks_out(state: &State, token: &TokenRecord) -> bool {
    let calendar = state.calendar();
    let age_us =
        calendar.date_us(log_gap::aged_until_us(state)) - calendar.date_us(token.revoked_at_us);
    token.invitation.as_ref().is_some_and(|terms| terms.probers_revoked)
        && age_us <= LIFETIME_US + DAY_US
}

/// Frees a name of its invitation when an ordinary token takes it over. The terms stay while the
/// earlier certificate is valid, because its holder would gain by their end.
pub(super) fn release_name(state: &mut State, name: &str) {
    if state.invited.get(name).is_some_and(|prober| is_name_revoked(state, prober)) {
        state.invited.remove(name);
    }
}

pub(super) fn on_renewal(state: &mut State, name: &str) {
    let date_us = state.calendar().date_us(state.now());
    if let Some(prober) = state.invited.get_mut(name) {
        prober.certified_us = prober.certified_us.max(date_us);
    }
}

/// Revokes an invitation and its probers. It does not revoke their names: a host may have chosen
/// that of a person whom the cluster has not seen yet.
pub(super) fn revoke(state: &mut State, command: &Command, op: &Revoke) -> Result<(), Refused> {
    let Some(TokenRecord { invitation: Some(terms), .. }) = state.tokens.get_mut(&op.what) else {
        let message = format!(
            "{:?} is not the id of an invitation: see `probity get tokens`; if a restore has \
             lost it, leave out --with-probers, which locks out its probers too",
            op.what
        );
        return Err(refused(RefusalCode::NotFound, message));
    };
    terms.probers_revoked = true;
    tokens::revoke(state, &op.what);
    let after = format!("with its probers: {}", op.reason);
    audit::record(state, command, "revoke", &format!("Token/{}", op.what), "", &after);
    Ok(())
}

/// The terms in words, for the audit log.
pub(super) fn describe(terms: &Invitation) -> String {
    let labels: Vec<_> = terms.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let secrets = if terms.kubernetes_secrets { "with" } else { "without" };
    format!(
        "; an invitation for {}, {secrets} Secrets of Kubernetes, with {}",
        terms.pool.max(1),
        labels.join(",")
    )
}
