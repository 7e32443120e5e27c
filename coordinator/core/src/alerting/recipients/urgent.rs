//! Finds the receivers that urgent alerts would reach. These are told when Probity as a whole
//! cannot work, because routes that match a team's labels do not match Probity's own alerts.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use probity_proto::{ResourceKind, key, severity};

use crate::alerting::alerts::definitions;
use crate::alerting::alerts::labels::Labels;
use crate::alerting::recipients::routes;
use crate::slo;
use crate::state::State;
use crate::state::resource_change::{After, Change};

/// The labels that say what an alert is about, and not whose it is.
const OF_ONE_ALERT: [&str; 5] = ["alertname", "rule", "probe", "slo", "target"];
/// The limit for the alerts that one Alertmanager gets about one problem.
const LABEL_SETS_MAX: usize = 50;

/// The labels of the urgent alerts of one Alertmanager, which finds each team by them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LabelSets {
    pub(crate) sets: BTreeSet<Labels>,
    dropped: BTreeSet<String>,
}

impl LabelSets {
    /// Beyond the limit, the label with the most values goes: `host` rather than `team`.
    fn add(&mut self, mut labels: Labels) {
        labels.retain(|name, _| {
            !OF_ONE_ALERT.contains(&name.as_str()) && !self.dropped.contains(name)
        });
        self.sets.insert(labels);
        while self.sets.len() > LABEL_SETS_MAX {
            let names: BTreeSet<&String> = self.sets.iter().flat_map(Labels::keys).collect();
            let values = |name: &&String| {
                BTreeSet::from_iter(self.sets.iter().map(|set| set.get(*name))).len()
            };
            let Some(name) = names.into_iter().max_by_key(values).cloned() else { return };
            for mut set in std::mem::take(&mut self.sets) {
                set.remove(&name);
                self.sets.insert(set);
            }
            self.dropped.insert(name);
        }
    }
}

/// The receivers of urgent alerts, by namespace and name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UrgentReceivers(pub BTreeMap<(String, String), LabelSets>);

impl UrgentReceivers {
    /// The kinds of resources that have alerts.
    pub const KINDS: [ResourceKind; 2] = [ResourceKind::Probe, ResourceKind::Slo];

    /// Examines all probes and SLOs at once.
    pub fn of(state: &State) -> UrgentReceivers {
        let mut found = UrgentReceivers::default();
        for kind in Self::KINDS {
            for resource in state.resources.prefix(&key::prefix(&[kind.name()])) {
                found.add(state, resource);
            }
        }
        found
    }

    /// Adds the receivers of one probe or SLO.
    pub fn add(&mut self, state: &State, resource: &Resource) {
        let after = After { state, change: &Change::default() };
        let rules = if let Some(Spec::Slo(_)) = resource.spec {
            let objectives = slo::objectives::resolve(resource, &after.lookup(&resource.namespace));
            objectives.iter().flat_map(|one| definitions::labels_of_rules(&after, one)).collect()
        } else {
            definitions::labels_of_rules(&after, resource)
        };
        for (_, labels) in rules {
            if labels.get("severity").is_some_and(|text| severity::is_urgent(text)) {
                self.add_alert(state, &resource.namespace, &labels);
            }
        }
    }

    fn add_alert(&mut self, state: &State, namespace: &str, labels: &Labels) {
        for (_, route) in routes::of_any_target(state, namespace, labels) {
            // The labels stand for all targets of a probe.
            let mut labels = labels.clone();
            labels
                .extend(route.r#match.get_key_value("target").map(|(k, v)| (k.clone(), v.clone())));
            if !routes::matches(route, &labels) {
                continue;
            }
            for receiver in &route.receivers {
                let sets = self.0.entry((namespace.to_owned(), receiver.clone())).or_default();
                let routes_itself = routes::audience(state, namespace, receiver)
                    == Some(routes::Audience::Alertmanager);
                sets.add(if routes_itself { labels.clone() } else { Labels::new() });
            }
        }
    }
}
