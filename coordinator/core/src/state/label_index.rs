//! Finds the probes and SLOs whose alerts get a label from them, without a scan of the namespace.
//! These are the labels of the resource, and for an SLO also `probe` and `service`.

use std::collections::BTreeSet;

use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;

use crate::table::{Key, path_key};

/// Each entry has a kind, a namespace, a label and its value, and then the name of a resource.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LabelIndex(BTreeSet<(Key, Key)>);

fn entries(resource: &Resource) -> Vec<(Key, Key)> {
    let added = match &resource.spec {
        Some(Spec::Slo(slo)) => vec![("probe", &slo.probe), ("service", &slo.service)],
        Some(Spec::Probe(_)) => Vec::new(),
        _ => return Vec::new(),
    };
    let own = resource.labels.iter().map(|(label, value)| (label.as_str(), value));
    let Resource { kind, namespace, name, .. } = resource;
    let entry = |(label, value): (&str, &String)| {
        (path_key([kind.as_str(), namespace, label, value]), Key::from(name))
    };
    own.chain(added).map(entry).collect()
}

impl LabelIndex {
    pub(crate) fn add(&mut self, resource: &Resource) {
        self.0.extend(entries(resource));
    }

    pub(crate) fn remove(&mut self, resource: &Resource) {
        for entry in entries(resource) {
            self.0.remove(&entry);
        }
    }

    /// The names of the resources with a label, in order.
    pub(crate) fn names<'a>(
        &'a self,
        kind: &str,
        namespace: &str,
        (label, value): (&str, &str),
    ) -> impl Iterator<Item = &'a Key> + use<'a> {
        let wanted = path_key([kind, namespace, label, value]);
        let later = self.0.range((wanted.clone(), Key::default())..);
        later.take_while(move |(found, _)| *found == wanted).map(|(_, name)| name)
    }
}
