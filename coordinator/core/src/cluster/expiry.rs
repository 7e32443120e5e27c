//! Finds the credentials that are in use and expire soon. All times are dates.
//!
//! Requests do not enter the log, so each member has a [`Watch`] for those that it serves. The
//! member reports the result as a warning, from which the watch resumes after a restart. A
//! credential leaves the warning when it is revoked, replaced or unused, but not when it expires.
//!
//! A later token or certificate of the same name and kind replaces a credential, and so does a
//! renewal. A pool invitation is in use while one of its probers is listed, or a host has recently
//! joined with it.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::calendar_time::CalendarTime;
use probity_proto::times::{DAY_US, SECOND_US};
use probity_proto::v1::{CredentialKind, ExpiringCredential, TokenRecord, TokenUse};

use super::{access, silent_members};
use crate::bounds::EXPIRING_MAX;
use crate::state::State;

/// The warning begins in the last quarter of a lifetime, and at most this long before its end.
const NOTICE_MAX_US: i64 = 30 * DAY_US;
/// A credential that lasts no longer than this is meant to expire.
const TEMPORARY_US: i64 = 7 * DAY_US;
/// After this long without a request, a credential is not in use.
const UNUSED_AFTER_US: i64 = 14 * DAY_US;
/// A command renews its certificate after its last request, so the warning waits this long.
const RENEWAL_US: i64 = 15 * SECOND_US;
/// A credential that is used again after this many replacements has another user, such as a CI
/// job with a stored copy. Additional replacements do not end its warning.
const REPLACEMENTS_MAX: u8 = 2;
/// Limit for the credentials of a watch. The one that expires last gives way.
const WATCHED_MAX: usize = 256;

/// Describes a token. Returns `None` if the token works only once.
pub fn of_token(token: &TokenRecord, calendar: CalendarTime<'_>) -> Option<ExpiringCredential> {
    let kind = match token.r#use() {
        TokenUse::Login => CredentialKind::Login,
        TokenUse::Read => CredentialKind::Read,
        TokenUse::Annotate => CredentialKind::Annotate,
        TokenUse::Enrol if is_pool(token) => CredentialKind::Pool,
        TokenUse::Enrol | TokenUse::Unspecified => return None,
    };
    Some(ExpiringCredential {
        kind: kind.into(),
        id: token.id.clone(),
        holder: token.name.clone(),
        grants: token.grants.clone(),
        invitation: token.invitation.clone(),
        starts_at_us: calendar.date_us(token.created_at_us),
        ends_at_us: calendar.date_us(token.expires_at_us),
        used_at_us: 0,
        revocation_id: 0,
    })
}

fn is_pool(token: &TokenRecord) -> bool {
    token.invitation.as_ref().is_some_and(|terms| terms.pool > 0)
}

fn ends_soon(credential: &ExpiringCredential, now: i64) -> bool {
    let lifetime_us = credential.ends_at_us - credential.starts_at_us;
    lifetime_us > TEMPORARY_US && now >= credential.ends_at_us - NOTICE_MAX_US.min(lifetime_us / 4)
}

fn replaces(new: &ExpiringCredential, old: &ExpiringCredential, now: i64) -> bool {
    new.kind == old.kind
        && new.holder == old.holder
        && new.ends_at_us > old.ends_at_us
        && !ends_soon(new, now)
}

fn is_revoked(state: &State, credential: &ExpiringCredential) -> bool {
    let ExpiringCredential { id, holder, starts_at_us, revocation_id, .. } = credential;
    let by_id = state.tokens.get(id).is_none_or(|token| token.revoked_at_us != 0);
    match credential.kind() {
        CredentialKind::Certificate => {
            access::is_revoked(state, holder, starts_at_us / SECOND_US, *revocation_id, id, &[])
        }
        CredentialKind::Login => {
            let records =
                state.tokens.get(id).zip(state.revocations.get(&format!("name/{holder}")));
            by_id || records.is_some_and(|(token, revoked)| token.created_at_us <= revoked.at_us)
        }
        CredentialKind::Read | CredentialKind::Annotate | CredentialKind::Pool => by_id,
    }
}

/// The pool invitations that end soon, are in use, and have no successor with the same labels.
fn ending_pools(state: &State, now: i64) -> Vec<ExpiringCredential> {
    let calendar = state.calendar();
    let tokens = || state.tokens.iter().filter(|token| is_pool(token) && token.revoked_at_us == 0);
    let pools = Vec::from_iter(tokens().filter_map(|token| of_token(token, calendar)));
    let mut ending = Vec::from_iter(pools.iter().filter(|pool| ends_soon(pool, now)).cloned());
    if ending.is_empty() {
        return ending;
    }
    let present = state.invited.iter().filter(|prober| state.probers.holds(&prober.name));
    let mut in_use = BTreeSet::from_iter(present.map(|prober| &prober.token));
    let recent = tokens().filter(|t| now - calendar.date_us(t.used_at_us) < UNUSED_AFTER_US);
    in_use.extend(recent.map(|token| &token.id));
    let labels = |pool: &ExpiringCredential| pool.invitation.clone().map(|terms| terms.labels);
    ending.retain(|old| {
        in_use.contains(&old.id)
            && !pools.iter().any(|new| replaces(new, old, now) && labels(new) == labels(old))
    });
    ending
}

#[derive(Debug)]
struct Watched {
    credential: ExpiringCredential,
    /// When its warning begins. `None` if it was not used since its replacement.
    warn_at_us: Option<i64>,
    replacements: u8,
}

impl Watched {
    fn mark_replaced(&mut self) {
        if self.warn_at_us.is_some() && self.replacements < REPLACEMENTS_MAX {
            self.warn_at_us = None;
            self.replacements += 1;
        }
    }
}

/// The credentials that were used at one member shortly before their expiry.
#[derive(Debug, Default)]
pub struct Watch(BTreeMap<String, Watched>);

impl Watch {
    /// Takes over the credentials of the member's stored warning.
    pub fn resume(&mut self, stored: impl IntoIterator<Item = ExpiringCredential>) {
        for credential in stored.into_iter().filter(|one| one.kind() != CredentialKind::Pool) {
            let id = credential.id.clone();
            self.0.insert(id, Watched { credential, warn_at_us: Some(0), replacements: 0 });
        }
    }

    /// Records an accepted request.
    pub fn on_use(&mut self, credential: &ExpiringCredential, at_us: i64) {
        if !ends_soon(credential, at_us) {
            let all = self.0.values_mut();
            all.filter(|old| replaces(credential, &old.credential, at_us))
                .for_each(Watched::mark_replaced);
            return;
        }
        let watched = self.0.entry(credential.id.clone()).or_insert_with(|| Watched {
            credential: credential.clone(),
            warn_at_us: None,
            replacements: 0,
        });
        // Each change of the warning is committed, so it has only the day.
        watched.credential.used_at_us = watched.credential.used_at_us.max(at_us / DAY_US * DAY_US);
        let delay_us =
            if credential.kind() == CredentialKind::Certificate { RENEWAL_US } else { 0 };
        watched.warn_at_us.get_or_insert(at_us + delay_us);
        if self.0.len() > WATCHED_MAX {
            let last = self.0.iter().max_by_key(|(_, watched)| watched.credential.ends_at_us);
            let id = last.map(|(id, _)| id.clone()).unwrap_or_default();
            self.0.remove(&id);
        }
    }

    /// Records that the holder of a certificate requests its renewal.
    pub fn on_renewal(&mut self, serial: &str) {
        if let Some(watched) = self.0.get_mut(serial) {
            watched.mark_replaced();
        }
    }

    /// The credentials that `member` warns about. The first reachable member adds the pools.
    pub fn expiring(&mut self, state: &State, member: u64, now: i64) -> Vec<ExpiringCredential> {
        self.0.retain(|_, Watched { credential, .. }| {
            ends_soon(credential, now)
                && now < credential.used_at_us + DAY_US + UNUSED_AFTER_US
                && !is_revoked(state, credential)
        });
        let due = self.0.values().filter(|one| one.warn_at_us.is_some_and(|at_us| at_us <= now));
        let mut found = Vec::from_iter(due.map(|one| one.credential.clone()));
        let first = state.members.iter().find(|m| !silent_members::is_silent(state, m.id));
        if first.is_none_or(|first| first.id == member) {
            found.extend(ending_pools(state, now));
        }
        found.sort_by_key(|credential| credential.ends_at_us);
        found.truncate(EXPIRING_MAX);
        found
    }
}
