//! Lists the secrets of a probe, and where it sends them.
//!
//! The caller of a review compares these with the `.allow` files that it can read.

use probity_proto::lower;
use probity_proto::secret_uses::{Destinations, SecretUses};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckSpec, Resource};

use crate::checks::older_documents;
use crate::state::State;

/// A secret of one check.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretUse {
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the secret.
    pub secret: String,
    /// Where the check sends it.
    pub to: Destinations,
}

/// The secrets that a probe needs on its probers.
pub(super) fn secrets_of(state: &State, probe: &Resource) -> Vec<String> {
    let Some(Spec::Probe(spec)) = &probe.spec else { return Vec::new() };
    let mut names = older_documents::written_settings(state, probe).secret_refs;
    names.extend_from_slice(&spec.secrets);
    names.retain(|name| !name.contains("$("));
    names
}

/// The uses by the listed targets of a probe.
pub(super) fn uses_of_probe(state: &State, probe: &Resource) -> Vec<SecretUse> {
    let Some(Spec::Probe(spec)) = &probe.spec else { return Vec::new() };
    if secrets_of(state, probe).is_empty() {
        return Vec::new();
    }
    let checks = spec.targets.iter().flat_map(|target| lower::check_spec(spec, target));
    checks.flat_map(|check| uses_of_check(&probe.namespace, &check)).collect()
}

pub(super) fn uses_of_check(namespace: &str, check: &CheckSpec) -> Vec<SecretUse> {
    let all = SecretUses::of_check(check).0.into_iter();
    all.map(|(secret, to)| SecretUse { namespace: namespace.to_owned(), secret, to }).collect()
}
