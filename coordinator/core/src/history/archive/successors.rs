//! Finds the probe or SLO to which an archived alert belongs today.
//!
//! A reader gives each alert its present name and namespace, and only then checks rights. So an
//! archived incident follows a move like one that is still in the state.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use probity_proto::ResourceKind;
use probity_proto::v1::*;

use crate::state::{State, resource_key, slos};
use crate::table::Key;

/// A former name of a resource, and its present one.
#[derive(Debug, Clone)]
pub(crate) struct Successor {
    /// The serial numbers of the records that were archived under the former name.
    serials: Range<u64>,
    pub(crate) from: ResourceKey,
    pub(crate) to: ResourceKey,
    /// The present service of an SLO.
    pub(crate) service: Option<String>,
}

/// A copy of the renames that concern archived records, for use without the state.
#[derive(Debug, Clone, Default)]
pub struct Successors {
    by_former: BTreeMap<Key, Vec<Successor>>,
    /// For each namespace, those to which its records have moved.
    moves: BTreeMap<String, BTreeSet<String>>,
}

impl Successors {
    /// Copies the renames of a state.
    pub fn of(state: &State) -> Successors {
        let mut all = Successors::default();
        for record in state.past_names.iter() {
            for former in &record.former {
                all.add(state, record, former);
            }
        }
        all
    }

    fn add(&mut self, state: &State, record: &PastNamesRecord, former: &PastName) {
        let serials =
            former.since.unwrap_or_default().serial..former.until.unwrap_or_default().serial;
        if serials.is_empty() {
            return;
        }
        let key = |namespace: &str, name: &str| ResourceKey {
            kind: record.kind.clone(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        let from = key(&former.namespace, &former.name);
        let to = key(&record.namespace, &record.name);
        if from.namespace != to.namespace {
            self.moves.entry(from.namespace.clone()).or_default().insert(to.namespace.clone());
        }
        let present = state.resources.get(&resource_key(&to.kind, &to.namespace, &to.name));
        let service = present.and_then(slos::spec_of).map(|spec| spec.service.clone());
        let own = self.by_former.entry(resource_key(&from.kind, &from.namespace, &from.name));
        own.or_default().push(Successor { serials, from, to, service });
    }

    /// The rename of the resource that had this name when a record was archived.
    pub(crate) fn find(
        &self,
        kind: ResourceKind,
        [namespace, name]: [&str; 2],
        serial: u64,
    ) -> Option<&Successor> {
        let own = self.by_former.get(&resource_key(kind.name(), namespace, name))?;
        own.iter().find(|successor| successor.serials.contains(&serial))
    }

    /// Whether the files of `namespace` can have alerts whose present namespace is wanted.
    pub fn leads_to(&self, namespace: &str, is_wanted: impl Fn(&str) -> bool) -> bool {
        let mut moved = self.moves.get(namespace).into_iter().flatten();
        is_wanted(namespace) || moved.any(|to| is_wanted(to))
    }

    /// The namespaces whose files can have alerts that are now in `namespace`.
    pub fn origins(&self, namespace: &str) -> Vec<String> {
        let left = self.moves.iter().filter(|(_, to)| to.contains(namespace));
        left.map(|(from, _)| from.clone()).chain([namespace.to_owned()]).collect()
    }
}
