//! Applies the values of `--accept`, and finds those that would let a review pass.
//!
//! A value names a subject, such as `probe/shop`, or all losses by a fingerprint. Nothing is
//! stored. A value that matches no loss fails the review, so it cannot stay in a CI job.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use probity_core::review::{Findings, Subject};

const REASON: &str = "--accept";
/// With more subjects, the advice is one fingerprint.
const ADVISED_MAX: usize = 5;

/// Accepts the losses that `values` name. Returns the values that name none.
pub(super) fn apply(findings: &mut Findings, namespace: &str, values: &[String]) -> Vec<String> {
    if values.is_empty() {
        return Vec::new();
    }
    let mut values: BTreeSet<String> = values.iter().cloned().collect();
    let known: BTreeSet<String> =
        findings.failures().flat_map(|(one, _)| names(one, namespace)).collect();
    findings.accept(REASON, |one| names(one, namespace).iter().any(|name| values.contains(name)));
    if values.remove(&fingerprint(findings)) {
        findings.accept(REASON, |_| true);
    }
    values.difference(&known).cloned().collect()
}

/// The values that accept the remaining losses. A shell reads each one as it is.
pub(super) fn advice(findings: &Findings, namespace: &str) -> Vec<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:/".contains(c);
    let all = findings.failures().map(|(one, _)| names(one, namespace).pop());
    let all: Option<BTreeSet<String>> =
        all.map(|name| name.filter(|name| name.chars().all(is_plain))).collect();
    match all {
        Some(all) if all.len() <= ADVISED_MAX => Vec::from_iter(all),
        Some(_) | None => vec![fingerprint(findings)],
    }
}

/// The names of a subject in the namespace of the request, the most exact one last.
fn names(subject: &Subject, namespace: &str) -> Vec<String> {
    if subject.namespace != namespace {
        return Vec::new();
    }
    let resource = format!("{}/{}", subject.kind.to_ascii_lowercase(), subject.name);
    if subject.target.is_empty() {
        return vec![resource];
    }
    let target = format!("{resource}/{}", subject.target);
    vec![resource, target]
}

/// Names exactly the remaining losses. It leaves out their times, which vary with the fleet.
fn fingerprint(findings: &Findings) -> String {
    let all = findings.failures().map(|(one, found)| (one, found.way.mode(), found.loss));
    let mut hasher = DefaultHasher::new();
    BTreeSet::from_iter(all).hash(&mut hasher);
    format!("change/{:08x}", hasher.finish() as u32)
}
