//! The values that all parts of the operator share.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::Timestamp;
pub(crate) use probity_api::OWNER;
use probity_proto::ResourceKind;
use probity_rpc::v1::Diagnosis;
use serde_json::Value;

/// The annotation of a Probe that accepts its held targets.
pub(crate) const ACCEPT_TARGETS: &str = "probity.dev/accept-targets";
/// The annotation of a Receiver whose new value sends a test notification.
pub(crate) const TEST: &str = "probity.dev/test";

/// The value of [`ACCEPT_TARGETS`] for a set. The revisions of a probe that is created again start
/// anew, so an annotation that was left behind must not fit by its revision alone.
pub(crate) fn hold_id(held: &probity_api::HeldTargets) -> String {
    format!("{}-{}", held.revision, held.since.as_second())
}

/// The settings of an operator.
#[derive(Debug, Clone)]
pub struct Config {
    /// Tells this operator from others that use the same coordinators.
    pub name: String,
    /// The namespaces to serve. Empty: all.
    pub namespaces: BTreeSet<String>,
    /// The namespaces whose resources may reach beyond them.
    pub trusted: BTreeSet<String>,
}

impl Config {
    /// The value of [`OWNER`]. It names the resource, so a person's renamed copy is not owned.
    pub(crate) fn mark(&self, key: &Key) -> String {
        format!("{}/{}/{}", self.name, key.namespace, key.name)
    }

    /// What the coordinators store with the game day or the drill of an object.
    pub(crate) fn owner_of_run(&self, uid: &str) -> String {
        format!("{}/{uid}", self.name)
    }

    pub(crate) fn owns(&self, key: &Key, stored: &Stored) -> bool {
        stored.content.annotations[OWNER] == self.mark(key)
    }

    /// The namespaces to list. `None` stands for all.
    pub(crate) fn served(&self) -> Vec<Option<String>> {
        let mut namespaces: Vec<_> = self.namespaces.iter().cloned().map(Some).collect();
        if namespaces.is_empty() {
            namespaces.push(None);
        }
        namespaces
    }

    /// The lists that together contain all served resources.
    pub(crate) fn scopes(&self) -> Vec<Scope> {
        let of = |namespace: Option<String>| {
            ResourceKind::ALL.map(|kind| Scope { kind, namespace: namespace.clone() })
        };
        self.served().into_iter().flat_map(of).collect()
    }
}

/// The resources of one kind, in one namespace or in all.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Scope {
    pub(crate) kind: ResourceKind,
    pub(crate) namespace: Option<String>,
}

impl Scope {
    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.kind == key.kind && self.namespace.as_ref().is_none_or(|own| *own == key.namespace)
    }
}

/// Names an object in Kubernetes, and its resource in Probity.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    pub(crate) namespace: String,
    pub(crate) kind: ResourceKind,
    pub(crate) name: String,
}

/// `Kind/name`, which is also how the coordinators name a resource in a problem.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.name)
    }
}

/// What the author of a resource decides, in the form in which the coordinators store it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Content {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: Value,
    pub(crate) spec: Value,
}

/// A resource of the coordinators.
pub(crate) struct Stored {
    pub(crate) content: Content,
    pub(crate) updated_at: Option<Timestamp>,
    pub(crate) health: Health,
    /// Absent for kinds that notify nobody.
    pub(crate) diagnosis: Option<Diagnosis>,
}

impl Stored {
    /// The set of targets that waits to be accepted.
    pub(crate) fn held(&self) -> Option<&probity_api::HeldTargets> {
        let Health::Probe(probe) = &self.health else { return None };
        probe.discovery.as_ref()?.held.as_ref()
    }
}

/// The kinds that have the condition `Notifies`.
pub(crate) const NOTIFYING: [ResourceKind; 4] =
    [ResourceKind::Probe, ResourceKind::Slo, ResourceKind::Route, ResourceKind::Receiver];

/// The part of a resource's status that Kubernetes shows.
pub(crate) enum Health {
    Probe(Box<probity_api::Probe>),
    /// The share of the budget that is left, if it is known and current.
    Slo {
        left: Option<f64>,
        is_estimated: bool,
    },
    None,
}

/// Why an object is not in effect as it is written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    Invalid(String),
    Forbidden(String),
    Refused(String),
    ReferenceDeleted(String),
}

/// A problem without line and column, which the author of an object could not find.
pub(crate) fn describe_problem(path: &str, message: &str, hint: &str) -> String {
    let text = if path.is_empty() { message.to_owned() } else { format!("{path}: {message}") };
    if hint.is_empty() { text } else { format!("{text} ({hint})") }
}
