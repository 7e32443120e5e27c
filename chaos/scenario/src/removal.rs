//! The faults `pod.evict` and `pod.delete`. The leader asks the API server of Kubernetes for them,
//! so they need no injector. A Role in the pod's namespace takes the place of an allow list.

use std::collections::BTreeMap;

use probity_proto::units::{SECOND_US, parse_duration};

/// A way to remove a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemovalKind {
    /// As in the drain of a node: the pod has its usual time to stop.
    Evict,
    /// The pod has one second.
    Delete,
}

/// The parameters of a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    /// The time that the pod has to stop. `None`: its own setting.
    pub grace_s: Option<u64>,
    /// Whether the pod goes even if its PodDisruptionBudget forbids that.
    pub ignores_budget: bool,
}

impl RemovalKind {
    pub(crate) const ALL: [RemovalKind; 2] = [RemovalKind::Evict, RemovalKind::Delete];

    pub(crate) fn name(self) -> &'static str {
        match self {
            RemovalKind::Evict => "pod.evict",
            RemovalKind::Delete => "pod.delete",
        }
    }

    /// Reads the parameters. An error has the name of a parameter, and a message.
    pub fn parse(self, given: &BTreeMap<String, String>) -> Result<Removal, (String, String)> {
        let (grace_s, known) = match self {
            RemovalKind::Evict => (None, "grace"),
            RemovalKind::Delete => (Some(1), "grace, ignoreBudget"),
        };
        let mut removal = Removal { grace_s, ignores_budget: false };
        for (name, value) in given {
            let invalid = |expected| (name.clone(), format!("{value:?}: expected {expected}"));
            match name.as_str() {
                "pod" => {}
                // With 0, Kubernetes would start a successor while the pod still runs.
                "grace" => match parse_duration(value).map(|us| us.div_ceil(SECOND_US)) {
                    Ok(seconds @ 1..=3_600) => removal.grace_s = Some(seconds),
                    Ok(_) | Err(_) => return Err(invalid("1s to 1h")),
                },
                "ignoreBudget" if self == RemovalKind::Delete => {
                    removal.ignores_budget = value.parse().map_err(|_| invalid("true or false"))?;
                }
                _ => return Err((name.clone(), format!("unknown parameter (known: {known})"))),
            }
        }
        Ok(removal)
    }
}
