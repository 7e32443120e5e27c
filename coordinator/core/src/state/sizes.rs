//! The number and the size of the resources, for each namespace and for the cluster.

use std::collections::BTreeMap;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

use crate::table::Key;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) resources: usize,
    pub(crate) bytes: usize,
}

impl Size {
    pub(crate) fn add(&mut self, bytes: usize) {
        self.resources += 1;
        self.bytes += bytes;
    }

    pub(crate) fn remove(&mut self, bytes: usize) {
        self.resources = self.resources.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

/// The sizes of all namespaces that have resources, and their sum.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sizes {
    pub(crate) cluster: Size,
    pub(crate) namespaces: BTreeMap<Key, Size>,
}

impl Sizes {
    pub(crate) fn add(&mut self, resource: &Resource) {
        let bytes = bytes(resource);
        self.cluster.add(bytes);
        self.namespaces.entry(resource.namespace.as_str().into()).or_default().add(bytes);
    }

    pub(crate) fn remove(&mut self, resource: &Resource) {
        let bytes = bytes(resource);
        self.cluster.remove(bytes);
        if let Some(size) = self.namespaces.get_mut(resource.namespace.as_str()) {
            size.remove(bytes);
            if size.resources == 0 {
                self.namespaces.remove(resource.namespace.as_str());
            }
        }
    }

    pub(crate) fn of(&self, namespace: &str) -> Size {
        self.namespaces.get(namespace).copied().unwrap_or_default()
    }
}

/// Returns how many bytes a resource counts towards the size limits.
///
/// Every resource counts the size of its document. A probe also counts its options once per listed
/// target, because each target's check has a copy of them. Discovered targets do not count.
pub(crate) fn bytes(resource: &Resource) -> usize {
    let options = match &resource.spec {
        Some(Spec::Probe(probe)) => {
            probe.targets.len() * probe.kind.as_ref().map_or(0, Message::encoded_len)
        }
        Some(
            Spec::Slo(_)
            | Spec::BurnRatePolicy(_)
            | Spec::Receiver(_)
            | Spec::Route(_)
            | Spec::Maintenance(_)
            | Spec::Scenario(_)
            | Spec::GameDayPolicy(_)
            | Spec::Service(_)
            | Spec::Sli(_)
            | Spec::DataSource(_)
            | Spec::AlertPolicy(_)
            | Spec::AlertCondition(_)
            | Spec::AlertNotificationTarget(_)
            | Spec::StatusPage(_),
        )
        | None => 0,
    };
    resource.document_json.len() + options
}
