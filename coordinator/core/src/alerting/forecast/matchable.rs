//! The labels that the alerts of a namespace can have, before any of them fires. A route or a
//! silence that asks for other labels matches nothing, usually because of a typo.

use std::fmt;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, lower};

use crate::alerting::alerts::catalog::{self, BuiltInAlert};
use crate::alerting::alerts::definitions;
use crate::alerting::alerts::labels::{self, Labels};
use crate::alerting::alerts::regional;
use crate::state::resource_change::{After, Change};
use crate::state::{State, slos};
use crate::{checks, slo};

/// The labels that a probe's alerts get from Probity.
const OF_PROBE_ALERTS: [&str; 7] =
    [regional::LABEL, "alertname", "namespace", "probe", "rule", "severity", "target"];

/// Before a search through the namespace, this many resources with each label are tried.
const TRIED_MAX: usize = 8;

/// Labels that no alert of a namespace can have together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unmatched {
    namespace: String,
    labels: Labels,
}

impl Unmatched {
    /// The name of the label, if one alone is at fault.
    pub fn only_label(&self) -> Option<&str> {
        self.labels.keys().next().filter(|_| self.labels.len() == 1).map(String::as_str)
    }
}

impl fmt::Display for Unmatched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels: Vec<String> = self.labels.iter().map(|(k, v)| format!("`{k}: {v}`")).collect();
        let labels = labels.join(" together with ");
        write!(f, "no alert of namespace {} has {labels}", self.namespace)
    }
}

/// Tells why no alert can have the `wanted` labels once `change` is applied. `None` if one can.
pub fn unmatched(
    state: &State,
    change: &Change<'_>,
    namespace: &str,
    wanted: &Labels,
) -> Option<Unmatched> {
    let after = After { state, change };
    if can_match(&after, namespace, wanted) {
        return None;
    }
    let mut singles = wanted.iter().map(|(k, v)| Labels::from([(k.clone(), v.clone())]));
    let alone = singles.find(|one| wanted.len() == 1 || !can_match(&after, namespace, one));
    Some(Unmatched { namespace: namespace.to_owned(), labels: alone.unwrap_or(wanted.clone()) })
}

fn can_match(after: &After<'_>, namespace: &str, wanted: &Labels) -> bool {
    // The label `probe` or `slo` saves the search through a large namespace.
    let candidates = |kind: ResourceKind, label: &str| {
        let named =
            wanted.get(label).map(|name| after.get(kind.name(), namespace, slo::slo_name(name)));
        let all =
            named.is_none().then(|| after.with_prefix(&key::prefix(&[kind.name(), namespace])));
        named.flatten().into_iter().chain(all.into_iter().flatten())
    };
    let of_slo = |slo: &Resource| {
        let objectives = slo::objectives::resolve(slo, &after.lookup(namespace));
        let mut rules =
            objectives.iter().flat_map(|objective| definitions::labels_of_rules(after, objective));
        // A group with any value can appear.
        let mut wanted = wanted.clone();
        for label in slos::spec_of(slo).iter().flat_map(|spec| &spec.group_by) {
            wanted.retain(|name, _| name != label && name != labels::GROUP);
        }
        rules.any(|(_, labels)| labels::has_all(&labels, &wanted))
    };
    // Most routes have an alert, which one of their labels finds without that search.
    let with = |kind, label: (&str, &str)| {
        Vec::from_iter(after.with_label(kind, namespace, label).take(TRIED_MAX)).into_iter()
    };
    let is_found = |(name, value): (&String, &String)| {
        with(ResourceKind::Slo, (name, value)).any(of_slo)
            || with(ResourceKind::Probe, (name, value)).any(|probe| {
                of_probe(after, probe, wanted)
                    || with(ResourceKind::Slo, ("probe", &probe.name)).any(of_slo)
            })
    };
    // A firing alert keeps the labels that its probe had when it fired.
    let mut episodes = after.state.episodes.prefix(&key::prefix(&[namespace]));
    catalog::can_have(namespace, wanted)
        || wanted.iter().any(is_found)
        || candidates(ResourceKind::Probe, "probe").any(|probe| of_probe(after, probe, wanted))
        || candidates(ResourceKind::Slo, "slo").any(of_slo)
        || candidates(ResourceKind::Scenario, "scenario")
            .filter_map(of_schedule)
            .flatten()
            .any(|labels| labels::has_all(&labels, wanted))
        || episodes.any(|e| e.resolved_at_us == 0 && labels::has_all(&e.labels, wanted))
}

/// The labels of the alerts about the failed and the skipped game days of a scenario's schedule.
pub(crate) fn of_schedule(scenario: &Resource) -> Option<[Labels; 2]> {
    let Resource { namespace, name, spec: Some(Spec::Scenario(spec)), .. } = scenario else {
        return None;
    };
    spec.schedule.as_ref()?;
    let failed = BuiltInAlert::GameDayFailed { namespace, scenario: name };
    let skipped = BuiltInAlert::GameDaySkipped { namespace, scenario: name };
    Some([failed, skipped].map(|alert| {
        let mut labels = alert.labels();
        labels::add_of_probe(&mut labels, Some(scenario));
        labels
    }))
}

fn of_probe(after: &After<'_>, probe: &Resource, wanted: &Labels) -> bool {
    let Some(Spec::Probe(spec)) = &probe.spec else { return false };
    let mut own = wanted.iter().filter(|(name, _)| !OF_PROBE_ALERTS.contains(&name.as_str()));
    let can_have = |(name, value): (&String, &String)| {
        probe
            .labels
            .get(name)
            .is_some_and(|own| own == value || lower::only_target_label(own).is_some())
    };
    if !own.all(can_have) {
        return false;
    }
    let Resource { namespace, name, .. } = probe;
    let is_scheduled = |probe| after.state.drill_schedules.holds(&key::joined(&[namespace, probe]));
    let built_in = [
        (BuiltInAlert::PastOutage { namespace, probe: name }, true),
        (BuiltInAlert::TargetsHeld { namespace, probe: name }, spec.discovery.is_some()),
        (
            BuiltInAlert::DrillRegressed { namespace, probe: name },
            is_scheduled(name) || is_scheduled(""),
        ),
    ];
    for (alert, _) in built_in.into_iter().filter(|(_, can_fire)| *can_fire) {
        let mut labels = alert.labels();
        labels::add_of_probe(&mut labels, Some(probe));
        if labels::has_all(&labels, wanted) {
            return true;
        }
    }
    let mut shared = wanted.clone();
    let has_target = shared.remove("target").is_none_or(|key| {
        let mut discovered = checks::records_of_probe(after.state, namespace, name);
        spec.targets.iter().any(|target| target.key == key)
            || spec.discovery.is_some() && discovered.any(|check| check.target_key == key)
    });
    has_target
        && definitions::labels_by_target(after, probe).into_iter().any(|(_, mut labels)| {
            let is_own = labels::has_all(&labels, &shared);
            regional::mark(&mut labels);
            is_own || regional::has_ticket(&labels) && labels::has_all(&labels, &shared)
        })
}
