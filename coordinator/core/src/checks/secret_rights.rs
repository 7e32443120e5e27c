//! Writes into a check which of its secrets have a grant, for the prober to enforce.
//!
//! The rights are part of the check, so a drill or an ended assignment cannot combine the servers
//! of one version of a probe with the rights of another. A probe that discovers its targets has the
//! rights of its text and of the source that has listed them.

use probity_proto::secret_uses::{Origin, SecretUses, Standing};
use probity_proto::v1::*;

use crate::state::State;
use crate::state::grants::Grants;
use crate::table::path_key;

/// The secrets in the text of a probe, before the values of a target are filled in.
pub(crate) fn uses_of_text(probe: &ProbeSpec) -> SecretUses {
    let (kind, net) = (probe.kind.clone(), probe.net.clone());
    SecretUses::of_check(&CheckSpec { kind, net, ..CheckSpec::default() })
}

/// The rights of a check of `probe`.
pub(crate) fn of_check(
    state: &State,
    grants: Grants<'_>,
    (probe, spec): (&Resource, &ProbeSpec),
    check: &CheckSpec,
) -> Option<Box<SecretRights>> {
    if !grants.are_enforced() {
        return None;
    }
    let (uses, origin) = if spec.discovery.is_some() {
        let known = state.discoveries.get(&path_key([&probe.namespace, &probe.name]));
        let source = known.map_or("", |record| &record.source);
        (uses_of_text(spec), Origin { kind: spec.kind.as_ref(), source })
    } else {
        (SecretUses::of_check(check), Origin { kind: check.kind.as_ref(), source: "" })
    };
    let mut rights = SecretRights::default();
    for (secret, to) in uses.0.iter().filter(|(secret, _)| needs_grant(secret)) {
        match grants.standing(&probe.namespace, secret, to, origin) {
            Standing::Kept => rights.kept.push(secret.clone()),
            Standing::Given => rights.given.push(secret.clone()),
            Standing::NotGiven => rights.not_given.push(secret.clone()),
        }
    }
    // The upgrade then changes no check.
    let is_all_kept = rights.given.is_empty() && rights.not_given.is_empty();
    (!is_all_kept).then(|| rights.into())
}

/// Whether a secret is a file of a host. `SECRET/KEY` already belongs to a namespace of Kubernetes.
pub(crate) fn needs_grant(secret: &str) -> bool {
    !secret.contains('/')
}
