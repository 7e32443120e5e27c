//! Gives secrets to namespaces, and takes them back (rule R22).
//!
//! A user with rights in the whole cluster gives a namespace each use of a secret in the resources
//! that they apply. A grant outlives its resource, so that the namespace's own users can edit,
//! rename or recreate that. `migrations/grants.rs` makes the grants for older resources.

use std::collections::BTreeSet;

use probity_proto::secret_uses::Standing;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, names};

use super::check_sync;
use crate::cluster::secret_uses::{grant_for, needed_grants};
use crate::fleet::placement::Fleet;
use crate::refusal::refused;
use crate::state::grants::Grants;
use crate::state::{State, audit, resource_key};
use crate::table::{Record, path_key};

/// Each time the table grows past a multiple of this, the grants that no resource uses are removed.
/// So the limits of resources also limit the table, and the search for them is rare.
const PRUNE_STEP: usize = 50_000;

/// How a user with rights in the whole cluster hands in a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handover {
    /// As a file, for all of which the user vouches.
    File,
    /// As an edit in a form, where the user vouches only for the changes.
    Form,
}

/// The grants that such a user would add with `new`.
pub fn added_by(state: &State, new: &Resource, handover: Handover) -> Vec<GrantRecord> {
    let grants = Grants::of(state);
    let mut needed = needed_grants(new);
    needed.retain(|(secret, route)| {
        grants.of_route(&new.namespace, secret, route) == Standing::NotGiven
    });
    // The Kubernetes operator has rights in the whole cluster, but applies what tenants write.
    if needed.is_empty() || new.document_json.contains(&format!("\"{}\":", names::OWNER)) {
        return Vec::new();
    }
    if handover == Handover::Form
        && let Some(stored) = state.resources.get(&new.key())
    {
        needed = &needed - &needed_grants(stored);
    }
    needed.into_iter().map(|one| grant_for(&new.namespace, one)).collect()
}

/// Adds the grants of a change, before its resources are stored. Returns the probes that lacked
/// one of these secrets, as (namespace, name).
pub(super) fn give(
    state: &mut State,
    command: &Command,
    op: &ApplyResources,
) -> BTreeSet<(String, String)> {
    let mut probes = BTreeSet::new();
    if op.grants_nothing || !Grants::of(state).are_enforced() {
        return probes;
    }
    let handover = if command.browser_edit.is_some() { Handover::Form } else { Handover::File };
    let added = Vec::from_iter(op.put.iter().flat_map(|new| added_by(state, new, handover)));
    if added.is_empty() {
        return probes;
    }
    if (state.grants.len() + added.len()) / PRUNE_STEP > state.grants.len() / PRUNE_STEP {
        prune(state, &op.put);
    }
    let secrets = BTreeSet::from_iter(added.iter().map(|new| (&*new.namespace, &*new.secret)));
    for (namespace, secret) in secrets {
        let lacking = state.index.grants.checks_lacking(namespace, secret);
        let checks = lacking.into_iter().filter_map(|check| state.checks.get(check));
        probes.extend(checks.map(|check| (check.namespace.clone(), check.probe.clone())));
    }
    record_unchanged(state, command, op, &added);
    for grant in added {
        let at_us = state.now();
        state.put_grant(GrantRecord { actor: command.actor.clone(), at_us, ..grant });
    }
    state.meta_mut().grant_revision += 1;
    probes
}

/// An unchanged resource has no audit record, so the grants in its namespace get one.
fn record_unchanged(
    state: &mut State,
    command: &Command,
    op: &ApplyResources,
    added: &[GrantRecord],
) {
    let is_unchanged = |new: &&Resource| {
        state.resources.get(&new.key()).is_some_and(|old| old.document_json == new.document_json)
    };
    let unchanged = op.put.iter().filter(is_unchanged);
    let namespaces = BTreeSet::from_iter(unchanged.map(|new| new.namespace.as_str()));
    let given = added.iter().filter(|grant| namespaces.contains(grant.namespace.as_str()));
    for (namespace, secret) in BTreeSet::from_iter(given.map(|g| (&g.namespace, &g.secret))) {
        audit::record_in(state, command, namespace, "give", &format!("Grant/{secret}"), "", "");
    }
}

/// Removes the grants to whose server neither a stored resource nor one of `new` sends the secret.
fn prune(state: &mut State, new: &[Resource]) {
    let mut used = BTreeSet::new();
    for resource in state.resources.iter().chain(new) {
        for (secret, route) in needed_grants(resource) {
            used.insert(path_key([&resource.namespace, &secret, &route.server]));
        }
    }
    let is_used = |grant: &GrantRecord| {
        let GrantRecord { namespace, secret, server, .. } = grant;
        // Any grant of a secret permits the uses in which it stays on its host.
        used.contains(&path_key([namespace, secret, server]))
            || used.contains(&path_key([namespace, secret, ""]))
    };
    let unused = state.grants.iter().filter(|grant| !is_used(grant));
    for key in Vec::from_iter(unused.map(Record::key)) {
        state.remove_grant(&key);
    }
}

/// Removes grants, and takes the secret from the checks that relied on them.
pub(crate) fn revoke(
    state: &mut State,
    command: &Command,
    op: &RevokeGrants,
) -> Result<(), Refused> {
    let RevokeGrants { namespace, secret, server } = op;
    let of_secret = state.grants.prefix(&key::prefix(&[namespace, secret]));
    let found = of_secret.filter(|grant| server.as_ref().is_none_or(|one| *one == grant.server));
    let keys = Vec::from_iter(found.map(Record::key));
    let name = names::of_grant(secret, server.as_deref().unwrap_or_default());
    if keys.is_empty() {
        let message = format!("no grant {name:?} in namespace {namespace:?}");
        return Err(refused(RefusalCode::NotFound, message));
    }
    for key in &keys {
        state.remove_grant(key);
    }
    state.meta_mut().grant_revision += 1;
    audit::record_in(state, command, namespace, "revoke", &format!("Grant/{name}"), "", "");
    let probes = state.resources.prefix(&resource_key(ResourceKind::Probe.name(), namespace, ""));
    let users = probes.filter(|probe| needed_grants(probe).iter().any(|(name, _)| name == secret));
    let fleet = Fleet::of(state);
    for probe in Vec::from_iter(users.map(|probe| probe.name.clone())) {
        check_sync::sync(state, &fleet, namespace, &probe);
    }
    Ok(())
}
