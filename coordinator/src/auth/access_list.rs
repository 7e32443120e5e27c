//! Caches the cluster's bearer tokens and certificate revocations, so that a request does not have
//! to read the replicated state.
//!
//! A background task updates the cache shortly after this coordinator applies a revocation from the
//! Raft log. From then on, the coordinator rejects requests with that certificate. The task also
//! closes the certificate's open connections.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::{State, access, expiry, invited, tokens};
use probity_proto::v1::{
    ExpiringCredential, InvitedProberRecord, RevocationRecord, TokenRecord, TokenUse,
};
use probity_rpc::access::{Caller, Credential, Grant, READ, Role};
use probity_rpc::enrol::secret_hash;
use probity_rpc::tls::{Certified, format_time};
use probity_server::beat;
use probity_server::connections::Connections;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Interval at which connections and long responses are checked for expired credentials.
pub(super) const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A pause for the task that watches tokens and revocations. Every state change wakes this task. If
/// the change is unrelated, the task sleeps this long, so that it handles a burst of changes in one
/// wake-up.
const COALESCE: Duration = Duration::from_millis(20);

/// A copy of the revocations and bearer tokens in the state.
#[derive(Debug, Default)]
pub(super) struct AccessList {
    revision: u64,
    /// The revocations of names.
    names: HashMap<String, RevocationRecord>,
    serials: HashSet<String>,
    /// The probers that were revoked with their invitation.
    uninvited: HashSet<String>,
    /// Whether the probers of each known invitation are revoked.
    invitations: HashMap<String, bool>,
    /// The bearer tokens, which clients send with each request.
    bearers: HashMap<String, TokenRecord>,
    /// The same tokens, as the warning about their expiry describes them.
    pub(super) expiries: HashMap<String, ExpiringCredential>,
}

impl AccessList {
    /// Starts a background task that copies tokens and revocations from the replicated state, and
    /// returns a receiver for the latest copy. The task also closes each connection whose
    /// certificate is revoked or expired. It runs until `stop` is cancelled.
    pub(super) async fn follow(
        node: Node,
        connections: Arc<Connections>,
        stop: CancellationToken,
    ) -> watch::Receiver<Arc<AccessList>> {
        // Read what this member already knows before the first request.
        let first = AccessList::read(&node).await.unwrap_or_default();
        let (tx, list) = watch::channel(Arc::new(first));
        tokio::spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = follow_access_list(node, tx, connections) => {}
            }
        });
        list
    }

    /// Copies the revocations and bearer tokens from the state, a few at a time.
    ///
    /// The state can change midway, so this function notes the revision number before it starts.
    /// After a change, the background task sees that this number is outdated, and makes a new copy.
    async fn read(node: &Node) -> Result<AccessList, ProposeError> {
        let revision = node.query(|state, _| state.meta().access_revision).await?;
        let list = AccessList { revision, ..AccessList::default() };
        let revoked = |list: &mut AccessList, _: &State, _: &Live<'_>, r: &RevocationRecord| match r
            .subject
            .split_once('/')
        {
            Some(("name", name)) => {
                list.names.insert(name.to_owned(), r.clone());
            }
            Some(("serial", serial)) => {
                list.serials.insert(serial.to_owned());
            }
            _ => {}
        };
        let list = api::fold(node, |state| &state.revocations, list, revoked).await?;
        let prober =
            |list: &mut AccessList, state: &State, _: &Live<'_>, p: &InvitedProberRecord| {
                if invited::terms(state, &p.name).is_some_and(|terms| terms.probers_revoked) {
                    list.uninvited.insert(p.name.clone());
                }
            };
        let list = api::fold(node, |state| &state.invited, list, prober).await?;
        let token = |list: &mut AccessList, state: &State, _: &Live<'_>, t: &TokenRecord| {
            if let Some(terms) = &t.invitation {
                list.invitations.insert(t.id.clone(), terms.probers_revoked);
            }
            if matches!(t.r#use(), TokenUse::Read | TokenUse::Annotate | TokenUse::Login) {
                list.bearers.insert(t.id.clone(), t.clone());
                let described = expiry::of_token(t, state.calendar());
                list.expiries.extend(described.map(|described| (t.id.clone(), described)));
            }
        };
        api::fold(node, |state| &state.tokens, list, token).await
    }

    /// The reason to reject a certificate now, if there is one.
    pub(super) fn refuses(&self, certified: &Certified, now_s: i64) -> Option<String> {
        let revoked = self.names.get(&certified.name);
        let named = revoked
            .is_some_and(|r| access::covers(r, certified.not_before_s, certified.revocation_id));
        if named || self.serials.contains(&certified.serial) {
            return Some(format!(
                "the certificate of {:?} ({}) was revoked",
                certified.name, certified.serial
            ));
        }
        let Certified { name, grants, .. } = certified;
        // `ca revoke` takes the id of a lost invitation for a name.
        let is_uninvited = certified.invitation.as_ref().is_some_and(|invitation| {
            let known = self.invitations.get(&invitation.id).copied();
            known.unwrap_or_else(|| self.names.contains_key(&invitation.id))
        });
        if is_uninvited
            || self.uninvited.contains(name) && grants.contains(&Grant::everywhere(Role::Prober))
        {
            return Some(format!(
                "prober {name:?} was revoked with its invitation (`probity ca revoke {name}` frees \
                 the name for a new token)"
            ));
        }
        if let Some(issuer) = certified.issuer_serials.iter().find(|s| self.serials.contains(*s)) {
            return Some(format!(
                "the issuer ({issuer}) of the certificate of {:?} was revoked",
                certified.name
            ));
        }
        (now_s > certified.not_after_s).then(|| {
            format!(
                "the certificate of {:?} has expired at {}",
                certified.name,
                format_time(certified.not_after_s)
            )
        })
    }

    /// Returns the caller that owns a bearer token, or why the token is rejected.
    pub(super) fn bearer(
        &self,
        token: &str,
        now_us: i64,
        origin: String,
    ) -> Result<Caller, String> {
        let (id, secret) = token.split_once('.').unwrap_or((token, ""));
        let record = self
            .bearers
            .get(id)
            .filter(|t| t.hash == secret_hash(secret))
            .ok_or("the token is not known here")?;
        tokens::check_validity(record, now_us).map_err(|why| format!("token {id} {why}"))?;
        let is_login = record.r#use() == TokenUse::Login;
        if is_login && self.names.get(&record.name).is_some_and(|r| record.created_at_us <= r.at_us)
        {
            return Err(format!("the access of {:?} was revoked", record.name));
        }
        // A read token of an earlier release can list a role such as operator, but only reads.
        let grants = record.grants.iter().filter_map(|g| Grant::parse(g).ok());
        Ok(Caller {
            name: record.name.clone(),
            grants: if is_login { grants.collect() } else { bearer_grants(grants) },
            credential: Credential::Token { id: id.to_owned() },
            origin,
        })
    }
}

/// The grants of a bearer token that is not a login: it can only read and annotate, in the
/// namespaces where its roles apply.
pub(super) fn bearer_grants(grants: impl IntoIterator<Item = Grant>) -> Vec<Grant> {
    let held = grants.into_iter().filter_map(|grant| match grant.role {
        Role::Annotator => Some(grant),
        role if READ.contains(&role) => Some(Grant { role: Role::Viewer, ..grant }),
        _ => None,
    });
    held.collect()
}

/// This host's wall clock in Unix seconds, for checking the validity of certificates.
pub(super) fn wall_s() -> i64 {
    jiff::Timestamp::now().as_second()
}

/// Updates `list` whenever tokens or revocations change in the replicated state. After each update,
/// and once a second, closes all connections whose client certificate is revoked or expired.
async fn follow_access_list(
    node: Node,
    list: watch::Sender<Arc<AccessList>>,
    connections: Arc<Connections>,
) {
    let mut changed = node.changed();
    let mut look = tokio::time::interval_at(beat::next(LOOK_EVERY), LOOK_EVERY);
    loop {
        tokio::select! {
            end = changed.changed() => {
                if end.is_err() {
                    return;
                }
                let known = list.borrow().revision;
                let Ok(now) = node.query(|state, _| state.meta().access_revision).await else {
                    return;
                };
                if now == known {
                    tokio::time::sleep(COALESCE).await;
                    continue;
                }
                let Ok(newer) = AccessList::read(&node).await else { return };
                list.send_replace(Arc::new(newer));
            }
            _ = look.tick() => {}
        }
        let now_s = wall_s();
        let current = list.borrow().clone();
        connections.close_refused(|certified| current.refuses(certified, now_s).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certified(name: &str, serial: &str, not_before_s: i64) -> Certified {
        Certified {
            name: name.to_owned(),
            grants: Vec::new(),
            hosts: Vec::new(),
            serial: serial.to_owned(),
            issuer_serials: vec!["1551".to_owned()],
            not_before_s,
            not_after_s: not_before_s + 1_000,
            lifetime_s: 1_000,
            invitation: None,
            revocation_id: 0,
        }
    }

    #[test]
    fn who_was_revoked_is_refused_and_who_came_later_is_not() {
        let mut list = AccessList::default();
        assert_eq!(list.refuses(&certified("e1", "5f", 100), 200), None);
        assert!(
            list.refuses(&certified("e1", "5f", 100), 1_101)
                .is_some_and(|why| why.contains("has expired at 1970-01-01T00:18:20Z"))
        );
        list.names.insert(
            "e1".to_owned(),
            RevocationRecord { at_us: 950_000_000, ahead_us: 800_000_000, ..Default::default() },
        );
        assert!(
            list.refuses(&certified("e1", "5f", 100), 200)
                .is_some_and(|why| why.contains("was revoked"))
        );
        assert!(list.refuses(&certified("e1", "5f", 150), 200).is_some());
        assert_eq!(list.refuses(&certified("e1", "60", 151), 200), None, "enrolled again after it");
        for (revocation_id, is_rejected) in [(950_000_000, false), (940_000_000, true)] {
            let shown = Certified { revocation_id, ..certified("e1", "60", 100) };
            assert_eq!(list.refuses(&shown, 200).is_some(), is_rejected, "{revocation_id}");
        }
        assert_eq!(list.refuses(&certified("e2", "61", 100), 200), None);
        list.serials.insert("61".to_owned());
        assert!(list.refuses(&certified("e2", "61", 100), 200).is_some());
        list.serials.insert("1551".to_owned());
        assert!(
            list.refuses(&certified("e3", "62", 100), 200)
                .is_some_and(|why| why.contains("issuer (1551)")),
            "what it issued goes with it"
        );
    }

    #[test]
    fn revoked_invitation_locks_out_a_prober_that_the_state_has_lost() {
        let mut prober = certified("vps", "5f", 100);
        prober.invitation.get_or_insert_default().id = "t-1".to_owned();
        for (known, is_named, is_refused) in [
            (None, false, false),
            (None, true, true),
            (Some(true), false, true),
            (Some(false), true, false),
        ] {
            let mut list = AccessList::default();
            list.invitations.extend(known.map(|revoked| ("t-1".to_owned(), revoked)));
            if is_named {
                list.names.insert("t-1".to_owned(), RevocationRecord::default());
            }
            assert_eq!(list.refuses(&prober, 200).is_some(), is_refused, "{list:?}");
        }
    }

    #[test]
    fn bearer_reads_and_annotates_and_nothing_else() {
        let grants = ["admin", "operator:shop", "prober", "annotator:shop"].map(str::to_owned);
        let grants = grants.to_vec();
        let token = TokenRecord {
            id: "t-1".to_owned(),
            hash: secret_hash("s"),
            name: "grafana".to_owned(),
            grants,
            expires_at_us: 100,
            ..TokenRecord::default()
        };
        let mut list = AccessList::default();
        list.bearers.insert("t-1".to_owned(), token);
        let caller = list.bearer("t-1.s", 50, String::new()).expect("known");
        assert_eq!(caller.described(), "grafana (viewer, viewer:shop, annotator:shop)");
        for (shown, now, why) in [
            ("t-1.x", 50, "not known"),
            ("t-2.s", 50, "not known"),
            ("t-1", 50, "not known"),
            ("t-1.s", 100, "has expired"),
        ] {
            assert!(
                list.bearer(shown, now, String::new()).expect_err(shown).contains(why),
                "{shown}"
            );
        }
    }
}
