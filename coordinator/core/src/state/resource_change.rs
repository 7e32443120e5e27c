//! Types for validating a change of resources before the change is applied. `Change` lists the
//! resources to create, replace and delete. `After` shows all resources as they would be after the
//! change.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::OnceLock;

use probity_proto::ResourceKind;
use probity_proto::key;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::label_index::LabelIndex;
use super::route_index::RouteIndex;
use super::{State, resource_key};
use crate::table::Key;

/// A problem with one resource of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdmissionProblem {
    /// The resource.
    pub key: ResourceKey,
    /// The path of the field with the problem, in the resource's document.
    pub path: String,
    /// What is wrong.
    pub message: String,
    /// How to fix it.
    pub hint: String,
    /// If a deletion is refused: the resource that still refers to the deleted one.
    pub referrer: Option<ResourceKey>,
}

/// One change of resources: the resources to create or replace, and the resources to delete. Both
/// lists have an index, so validation can quickly find a resource by its name.
#[derive(Debug, Default)]
pub struct Change<'a> {
    /// The resources to create or replace.
    pub puts: Cow<'a, [Resource]>,
    /// The resources to delete.
    pub deletes: Vec<ResourceKey>,
    /// The index in `puts` of each key.
    pub(crate) put_at: BTreeMap<Key, usize>,
    pub(crate) deleted: BTreeMap<Key, usize>,
    /// Made when it is first needed, which only a review does.
    indexes: OnceLock<(RouteIndex, LabelIndex)>,
}

impl<'a> Change<'a> {
    /// Creates a change. If `puts` lists a resource twice, the later entry wins. The same happens
    /// when the cluster applies the change.
    pub fn new(puts: impl Into<Cow<'a, [Resource]>>, deletes: Vec<ResourceKey>) -> Change<'a> {
        let puts = puts.into();
        let mut put_at = BTreeMap::new();
        put_at.extend(puts.iter().enumerate().map(|(i, r)| (key_of(r), i)));
        let mut change = Change { puts, put_at, ..Change::default() };
        deletes.into_iter().for_each(|key| change.delete(key));
        change
    }

    fn indexes(&self) -> &(RouteIndex, LabelIndex) {
        self.indexes.get_or_init(|| {
            let (mut routes, mut labels) = (RouteIndex::default(), LabelIndex::default());
            for resource in self.put_at.values().filter_map(|i| self.puts.get(*i)) {
                routes.add(resource);
                labels.add(resource);
            }
            (routes, labels)
        })
    }

    /// Adds a deletion.
    pub fn delete(&mut self, key: ResourceKey) {
        self.deleted.insert(resource_key(&key.kind, &key.namespace, &key.name), self.deletes.len());
        self.deletes.push(key);
    }

    /// Truncates the list of deletions. `first` is the number of deletions to keep. The resources
    /// to create or replace are not affected.
    pub fn deletes_only(&mut self, first: usize) {
        self.deletes.truncate(first);
        self.deleted.retain(|_, i| *i < first);
    }

    /// Whether resources outside the change must be validated too. This is true if the change
    /// deletes any resource, or writes one that SLOs share, such as a policy. Resources that refer
    /// to it might become invalid.
    pub fn concerns_others(&self) -> bool {
        use ResourceKind::{AlertCondition, AlertPolicy, BurnRatePolicy, DataSource, Sli};
        let is_shared = |r: &Resource| {
            matches!(
                r.resource_kind(),
                Some(BurnRatePolicy | Sli | DataSource | AlertPolicy | AlertCondition)
            )
        };
        !self.deletes.is_empty() || self.puts.iter().any(is_shared)
    }

    /// Whether the change could leave existing alerts without a route to a receiver. This is true
    /// if it writes a route, deletes a route, or deletes a receiver. Only then does validation need
    /// to check the routing of all SLOs and probes.
    pub fn reroutes(&self) -> bool {
        self.deletes
            .iter()
            .any(|key| key.kind == ResourceKind::Route || key.kind == ResourceKind::Receiver)
            || self.puts.iter().any(|r| r.kind == ResourceKind::Route)
    }

    /// Returns the new version of the named resource. Returns `None` if the change neither creates
    /// nor replaces that resource.
    pub fn put(&self, kind: &str, namespace: &str, name: &str) -> Option<&Resource> {
        self.put_at.get(&resource_key(kind, namespace, name)).and_then(|i| self.puts.get(*i))
    }

    /// Whether the change deletes this resource.
    pub fn deletes(&self, resource: &Resource) -> bool {
        self.deleted.contains_key(&key_of(resource))
    }

    /// Whether the change creates or replaces `resource`.
    pub fn puts(&self, resource: &Resource) -> bool {
        self.put_at.contains_key(&key_of(resource))
    }
}

pub(crate) fn key_of(resource: &Resource) -> Key {
    resource_key(&resource.kind, &resource.namespace, &resource.name)
}

pub(crate) fn resource_key_of(resource: &Resource) -> ResourceKey {
    ResourceKey {
        kind: resource.kind.clone(),
        namespace: resource.namespace.clone(),
        name: resource.name.clone(),
    }
}

/// The resources as they would be after a change: the state with the change laid over it. The cost
/// depends on the size of the change, not on the size of the state.
pub(crate) struct After<'a> {
    pub(crate) state: &'a State,
    pub(crate) change: &'a Change<'a>,
}

/// Maximum number of resource names that an error message suggests when a resource is not found.
const NAMES_MAX: usize = 20;

impl<'a> After<'a> {
    /// Returns the named resource as it would be after the change. Returns `None` if it would not
    /// exist then.
    pub(crate) fn get(&self, kind: &str, namespace: &str, name: &str) -> Option<&'a Resource> {
        let key = resource_key(kind, namespace, name);
        match self.change.put_at.get(&key) {
            Some(i) => self.change.puts.get(*i),
            None if self.change.deleted.contains_key(&key) => None,
            None => self.state.resources.get(&key),
        }
    }

    /// The routes whose names `search` finds in an index.
    pub(crate) fn routes<I: IntoIterator<Item = &'a String>>(
        &self,
        namespace: &str,
        search: impl Fn(&'a RouteIndex) -> I,
    ) -> impl Iterator<Item = &'a Resource> {
        let (put, stored) = (search(&self.change.indexes().0), search(&self.state.index.routes));
        self.named(ResourceKind::Route, namespace, put, stored)
    }

    /// The probes or SLOs that give their alerts this label.
    pub(crate) fn with_label(
        &self,
        kind: ResourceKind,
        namespace: &str,
        label: (&str, &str),
    ) -> impl Iterator<Item = &'a Resource> {
        let indexes = [&self.change.indexes().1, &self.state.index.labels];
        let [put, stored] = indexes.map(|index| index.names(kind.name(), namespace, label));
        self.named(kind, namespace, put, stored)
    }

    /// The resources of the change with the names `put`, and the `stored` ones that it leaves.
    fn named<N: AsRef<str>>(
        &self,
        kind: ResourceKind,
        namespace: &str,
        put: impl IntoIterator<Item = N>,
        stored: impl IntoIterator<Item = N>,
    ) -> impl Iterator<Item = &'a Resource> {
        let After { state, change } = *self;
        let new = move |name: N| change.put(kind.name(), namespace, name.as_ref());
        let staying = move |name: N| {
            let key = resource_key(kind.name(), namespace, name.as_ref());
            let stays = !change.put_at.contains_key(&key) && !change.deleted.contains_key(&key);
            if stays { state.resources.get(&key) } else { None }
        };
        put.into_iter().filter_map(new).chain(stored.into_iter().filter_map(staying))
    }

    /// Finds the resources of one namespace by their kind and name.
    pub(crate) fn lookup(
        &self,
        namespace: &str,
    ) -> impl Fn(ResourceKind, &str) -> Option<&'a Resource> {
        move |kind: ResourceKind, name: &str| self.get(kind.name(), namespace, name)
    }

    /// The resources whose key begins with `prefix`.
    pub(crate) fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = &'a Resource> + use<'a> {
        let (prefix, change) = (Key::from(prefix), self.change);
        let stays = self.state.resources.prefix(&prefix).filter(|r| {
            let key = key_of(r);
            !change.put_at.contains_key(&key) && !change.deleted.contains_key(&key)
        });
        let first = (Bound::Included(prefix.clone()), Bound::Unbounded);
        let put = change
            .put_at
            .range::<Key, _>(first)
            .take_while(move |(key, _)| key.starts_with(prefix.as_str()))
            .filter_map(|(_, i)| change.puts.get(*i));
        put.chain(stays)
    }

    /// Whether `name` refers to a probe with alerts. A scenario names the source of an alert
    /// without saying whether it is a probe or an SLO. If an SLO has this name, the name refers to
    /// the SLO.
    ///
    /// A probe that the change deletes still counts. This lets the caller report "missing probe"
    /// rather than "missing SLO".
    pub(crate) fn has_alerts(&self, namespace: &str, name: &str) -> bool {
        let deleted =
            self.state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name));
        let probe = self.get(ResourceKind::Probe.name(), namespace, name).or(deleted);
        let has_alerts = probe.is_some_and(|probe| match &probe.spec {
            Some(Spec::Probe(spec)) => !spec.alerts.is_empty(),
            _ => false,
        });
        has_alerts && self.get(ResourceKind::Slo.name(), namespace, name).is_none()
    }

    pub(crate) fn names(&self, kind: &str, namespace: &str) -> String {
        let mut all = self.with_prefix(&key::prefix(&[kind, namespace])).map(|r| r.name.as_str());
        let mut names: Vec<&str> = all.by_ref().take(NAMES_MAX).collect();
        names.sort_unstable();
        let more = if all.next().is_some() { ", ..." } else { "" };
        if names.is_empty() {
            format!("there is no {kind} in namespace {namespace:?}")
        } else {
            format!("there are: {}{more}", names.join(", "))
        }
    }
}
