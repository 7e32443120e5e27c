//! Finds routes that can never match, because no alert has the label value that they require. An
//! example is the typo `service: serch`.

use std::collections::{BTreeMap, HashSet};

use probity_core::alerting::reach::RuleReach;
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;

/// The labels whose values in a route are compared with those of the alerts. Each of these labels
/// has the same value in all alerts of one SLO or probe.
const LABELS: [&str; 3] = ["service", "slo", "probe"];

/// Collects the labels of all alerts and up to `ROUTES_MAX` routes, in order to find routes that
/// match no alert.
#[derive(Debug, Default)]
pub(super) struct AlertLabels {
    /// The label values that alerts can have, as (namespace, label, value).
    known: HashSet<(String, String, String)>,
    routes: Vec<(String, String, BTreeMap<String, String>)>,
}

impl AlertLabels {
    /// Maximum number of routes that are examined.
    const ROUTES_MAX: usize = 1_000;

    pub(super) fn add(&mut self, resource: &Resource, rules: &[RuleReach]) {
        let namespace = &resource.namespace;
        let mut add = |label: &str, value: &str| {
            self.known.insert((namespace.clone(), label.to_owned(), value.to_owned()));
        };
        for label in LABELS {
            if let Some(value) = rules.first().and_then(|rule| rule.labels.get(label)) {
                add(label, value);
            }
        }
        if resource.kind == "Probe" {
            // Any probe can get Probity's built-in alert about held targets.
            add("probe", &resource.name);
        }
        if let Some(Spec::Route(route)) = &resource.spec
            && self.routes.len() < Self::ROUTES_MAX
        {
            self.routes.push((namespace.clone(), resource.name.clone(), route.r#match.clone()));
        }
    }

    /// Describes each route that requires a label value that no alert has.
    pub(super) fn dead_routes(self) -> impl Iterator<Item = String> {
        let AlertLabels { known, routes } = self;
        routes.into_iter().filter_map(move |(namespace, route, wanted)| {
            let has = |label: &str, value: &str| {
                known.contains(&(namespace.clone(), label.to_owned(), value.to_owned()))
            };
            let is_missing = |(label, value): &(&String, &String)| {
                LABELS.contains(&label.as_str()) && !has(label, value)
            };
            let (label, value) = wanted.iter().find(is_missing)?;
            Some(format!(
                "route {route} matches no alert: no alert of namespace {namespace} has `{label}: \
                 {value}`"
            ))
        })
    }
}
