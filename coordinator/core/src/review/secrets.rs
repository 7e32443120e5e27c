//! Lists the secrets of a probe, and the hosts that can receive them.
//!
//! The caller of a review compares these with the `.allow` files that it can read.

use std::collections::BTreeSet;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckKind, CheckSpec, Resource};
use probity_proto::{endpoint, lower};

use crate::checks::older_documents;
use crate::state::State;

/// A secret of one check.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretUse {
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the secret.
    pub secret: String,
    /// All hosts that the check names. At least one of them receives the secret.
    pub hosts: Vec<String>,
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
    let secrets = secrets_of(state, probe);
    if secrets.is_empty() {
        return Vec::new();
    }
    let checks = spec.targets.iter().flat_map(|target| lower::check_spec(spec, target));
    checks.flat_map(|check| uses_of_check(&probe.namespace, &secrets, &check)).collect()
}

/// Empty if only a run can tell the hosts.
pub(super) fn uses_of_check(
    namespace: &str,
    secrets: &[String],
    check: &CheckSpec,
) -> Vec<SecretUse> {
    let Some(CheckKind { kind: Some(kind) }) = &check.kind else { return Vec::new() };
    let addresses = kind.description().addresses();
    let hosts =
        BTreeSet::from_iter(addresses.iter().map(|one| endpoint::host_and_port(one.text).0));
    if hosts.is_empty() || hosts.iter().any(|host| host.contains("$(")) {
        return Vec::new();
    }
    let of_secret = |secret: &String| SecretUse {
        namespace: namespace.to_owned(),
        secret: secret.clone(),
        hosts: hosts.iter().copied().map(str::to_owned).collect(),
    };
    secrets.iter().map(of_secret).collect()
}
