//! Finds routes that can never match, because no alert has the label value that they require. An
//! example is the typo `service: serch`.

use std::collections::{BTreeMap, HashSet};

use probity_core::alerting::reach::RuleReach;
use probity_proto::ResourceKind;
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;

/// The labels that are checked for typos in routes. A route selects alerts by label, so a typo such
/// as `service: serch` would select nothing.
///
/// All alert rules of one SLO or probe have the same values for these labels. So the typo check
/// reads only the first rule.
const LABELS: [&str; 3] = ["service", "slo", "probe"];

/// Finds notification routes that match no alert. To do so, it collects the label values that
/// alerts can have, and compares up to `ROUTES_MAX` routes with those values.
#[derive(Debug, Default)]
pub(super) struct AlertLabels {
    /// The label values that alerts can have, as (namespace, label, value).
    known: HashSet<(String, String, String)>,
    routes: Vec<(String, String, BTreeMap<String, String>)>,
}

impl AlertLabels {
    /// The search for typos in notification routes covers at most this many routes. Further routes
    /// are ignored.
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
        if resource.kind == ResourceKind::Probe {
            // Any probe can get Probity's built-in alert about held targets.
            add("probe", &resource.name);
        }
        if let Some(Spec::Route(route)) = &resource.spec
            && self.routes.len() < Self::ROUTES_MAX
        {
            self.routes.push((namespace.clone(), resource.name.clone(), route.r#match.clone()));
        }
    }

    /// Returns a warning for each notification route that requires a label value that no alert has,
    /// such as `service: serch`. Only the labels in `LABELS` are checked.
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
