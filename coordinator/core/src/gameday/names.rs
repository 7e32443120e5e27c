//! Resolves the names of alerts in a scenario. An alert that does not exist never fires, so a
//! misspelt name would switch off a guard, and would meet `fires: never`.

use probity_proto::ResourceKind;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::slo::policy;
use crate::state::State;
use crate::state::resource_change::{AdmissionProblem, After, Change, resource_key_of};

/// The rules of the SLO and of the probe with the name `source`, each with the probe that it reads.
/// `get` finds a resource. `None` if there is no such source.
fn rules_of<'a>(
    source: &str,
    get: impl Fn(ResourceKind, &str) -> Option<&'a Resource>,
) -> Option<Vec<(String, &'a str)>> {
    let (slo, probe) = (get(ResourceKind::Slo, source), get(ResourceKind::Probe, source));
    let mut rules = Vec::new();
    if let Some(Spec::Slo(spec)) = slo.and_then(|slo| slo.spec.as_ref())
        && let Some(policy) =
            policy::in_force(spec, get(ResourceKind::BurnRatePolicy, &spec.policy))
    {
        let no_data = policy.no_data.filter(|rule| rule.missing_ppm > 0);
        let names = policy.rules.into_iter().map(|rule| rule.name);
        let names = names.chain(no_data.map(|_| policy::NO_DATA.to_owned()));
        rules.extend(names.map(|name| (name, spec.probe.as_str())));
    }
    if let Some(Resource { name, spec: Some(Spec::Probe(spec)), .. }) = probe {
        rules.extend(spec.alerts.iter().map(|alert| (alert.name.clone(), name.as_str())));
    }
    slo.or(probe).map(|_| rules)
}

/// The probe whose runs make an alert fire. `None` if Probity has no such alert.
pub fn probe_of_alert<'a>(state: &'a State, namespace: &str, alert: &str) -> Option<&'a str> {
    let (source, rule) = alert.split_once('/')?;
    let get = |kind: ResourceKind, name: &str| {
        state.resources.get(&crate::resource_key(kind.name(), namespace, name))
    };
    rules_of(source, get)?.into_iter().find(|(name, _)| name == rule).map(|(_, probe)| probe)
}

/// The alerts that a scenario names although their SLO or probe has no such rule after `change`.
/// The admission of resources finds an SLO or a probe that does not exist.
pub fn unknown_alerts(
    state: &State,
    change: &Change<'_>,
    scenario: &Resource,
) -> Vec<AdmissionProblem> {
    let Some(Spec::Scenario(spec)) = &scenario.spec else { return Vec::new() };
    let mut named = Vec::new();
    for (list, conditions) in [("steadyState", &spec.steady_state), ("abortIf", &spec.abort_if)] {
        named.extend(conditions.iter().enumerate().map(|(i, c)| (list, i, &c.alert)));
    }
    for (i, expectation) in spec.expect.iter().enumerate() {
        if let Some(Expect::Alert(expected)) = &expectation.expect {
            named.push(("expect", i, &expected.alert));
        }
    }
    let after = After { state, change };
    let problem = |(list, i, alert): (&str, usize, &String)| {
        let (source, rule) = alert.split_once('/')?;
        let rules =
            rules_of(source, |kind, name| after.get(kind.name(), &scenario.namespace, name))?;
        if rules.iter().any(|(name, _)| name == rule) {
            return None;
        }
        let known: Vec<String> = rules.iter().map(|(name, _)| format!("{source}/{name}")).collect();
        Some(AdmissionProblem {
            key: resource_key_of(scenario),
            path: format!("spec.{list}[{i}].alert"),
            message: format!("no alert {alert:?} is defined"),
            hint: if known.is_empty() {
                format!("{source} has no alerts")
            } else {
                format!("known: {}", known.join(", "))
            },
        })
    };
    let ambiguous = spec.alert_sources.iter().enumerate().filter_map(|(i, source)| {
        rules_of(&source.name, |kind, name| after.get(kind.name(), &scenario.namespace, name))?;
        Some(AdmissionProblem {
            key: resource_key_of(scenario),
            path: format!("spec.alertSources[{i}].name"),
            message: format!("{:?} is also the name of a probe or an SLO", source.name),
            hint: "give the source another name".to_owned(),
        })
    });
    ambiguous.chain(named.into_iter().filter_map(problem)).collect()
}
