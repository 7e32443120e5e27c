//! Finds the routes that match an alert without a scan of all routes.
//!
//! A route matches labels by equality. The routes of 500 teams differ in the values of their
//! labels, but share a few sets of names, such as `team` and `severity, team`. So a search makes
//! one lookup for each set of names.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::resource::Spec;
use probity_proto::v1::{Resource, RouteSpec};

use crate::table::{Key, pair_key};

/// A property that few routes have, and that costs time if any has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trait {
    Hours,
    Reminders,
    Escalation,
    /// The route matches the label `target`.
    Target,
}

/// All receivers that a route names, including those of its escalation.
pub fn receivers(route: &RouteSpec) -> impl Iterator<Item = &String> {
    route.receivers.iter().chain(route.escalate.iter().flat_map(|step| &step.receivers))
}

/// What a route is found by.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Tag {
    /// The names and the values of its `match`.
    Labels(Vec<Key>),
    Receiver(Key),
    Trait(Trait),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Routes {
    /// Each set of label names that a route matches, with the number of these routes.
    label_names: BTreeMap<Vec<String>, usize>,
    tagged: BTreeMap<Tag, BTreeSet<String>>,
}

/// The names of the routes, by namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RouteIndex(BTreeMap<String, Routes>);

fn tags(route: &RouteSpec) -> BTreeSet<Tag> {
    let labels = route.r#match.iter().map(|(name, value)| pair_key(name, value)).collect();
    let traits = [
        (Trait::Hours, route.hours.is_some()),
        (Trait::Reminders, route.repeat_every_us != 0),
        (Trait::Escalation, !route.escalate.is_empty()),
        (Trait::Target, route.r#match.contains_key("target")),
    ];
    let traits = traits.into_iter().filter(|(_, has)| *has).map(|(one, _)| Tag::Trait(one));
    let named = receivers(route).map(|name| Tag::Receiver(name.into()));
    traits.chain(named).chain([Tag::Labels(labels)]).collect()
}

impl RouteIndex {
    /// Adds a resource, if it is a route.
    pub(crate) fn add(&mut self, resource: &Resource) {
        let Some(Spec::Route(route)) = &resource.spec else { return };
        let routes = self.0.entry(resource.namespace.clone()).or_default();
        *routes.label_names.entry(route.r#match.keys().cloned().collect()).or_default() += 1;
        for tag in tags(route) {
            routes.tagged.entry(tag).or_default().insert(resource.name.clone());
        }
    }

    pub(crate) fn remove(&mut self, resource: &Resource) {
        let Some(Spec::Route(route)) = &resource.spec else { return };
        let Some(routes) = self.0.get_mut(&resource.namespace) else { return };
        let names: Vec<String> = route.r#match.keys().cloned().collect();
        if let Some(count) = routes.label_names.remove(&names).filter(|count| *count > 1) {
            routes.label_names.insert(names, count - 1);
        }
        for tag in tags(route) {
            let Some(tagged) = routes.tagged.get_mut(&tag) else { continue };
            tagged.remove(&resource.name);
            if tagged.is_empty() {
                routes.tagged.remove(&tag);
            }
        }
        if routes.tagged.is_empty() {
            self.0.remove(&resource.namespace);
        }
    }

    fn tagged<'a>(
        &'a self,
        namespace: &str,
        tag: &Tag,
    ) -> impl Iterator<Item = &'a String> + use<'a> {
        self.0.get(namespace).and_then(|routes| routes.tagged.get(tag)).into_iter().flatten()
    }

    /// The routes that match an alert with these labels, in no order.
    pub(crate) fn matching(
        &self,
        namespace: &str,
        labels: &BTreeMap<String, String>,
    ) -> Vec<&String> {
        let tag_of = |names: &Vec<String>| {
            let pairs = names.iter().map(|name| Some(pair_key(name, labels.get(name)?)));
            pairs.collect::<Option<_>>().map(Tag::Labels)
        };
        let sets = self.0.get(namespace).into_iter().flat_map(|routes| routes.label_names.keys());
        sets.filter_map(tag_of).flat_map(|tag| self.tagged(namespace, &tag)).collect()
    }

    /// The routes that name a receiver.
    pub(crate) fn naming<'a>(
        &'a self,
        namespace: &str,
        receiver: &str,
    ) -> impl Iterator<Item = &'a String> + use<'a> {
        self.tagged(namespace, &Tag::Receiver(receiver.into()))
    }

    pub(crate) fn with<'a>(
        &'a self,
        namespace: &str,
        one: Trait,
    ) -> impl Iterator<Item = &'a String> + use<'a> {
        self.tagged(namespace, &Tag::Trait(one))
    }

    /// Whether any route of a namespace has this property.
    pub(crate) fn has(&self, namespace: &str, one: Trait) -> bool {
        self.with(namespace, one).next().is_some()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn labels() -> impl Strategy<Value = BTreeMap<String, String>> {
        btree_map("[abc]", "[xy]?", 0..4)
    }

    fn route(number: usize, r#match: &BTreeMap<String, String>) -> Resource {
        let spec = RouteSpec { r#match: r#match.clone(), ..RouteSpec::default() };
        Resource { name: number.to_string(), spec: Some(Spec::Route(spec)), ..Resource::default() }
    }

    proptest! {
        #[test]
        fn index_finds_what_a_scan_finds(all in vec(labels(), 0..30), alert in labels()) {
            let mut index = RouteIndex::default();
            all.iter().enumerate().for_each(|(n, wanted)| index.add(&route(n, wanted)));
            all.iter().enumerate().step_by(3).for_each(|(n, old)| index.remove(&route(n, old)));

            let found: BTreeSet<String> = index.matching("", &alert).into_iter().cloned().collect();

            let matches = |n: &usize| all[*n].iter().all(|(k, v)| alert.get(k) == Some(v));
            let scanned = (0..all.len()).filter(|n| !n.is_multiple_of(3)).filter(matches);
            prop_assert_eq!(found, scanned.map(|n| n.to_string()).collect::<BTreeSet<_>>());
        }
    }
}
