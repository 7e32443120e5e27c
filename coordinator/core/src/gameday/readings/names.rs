//! Resolves the names of alerts in a scenario. An alert that does not exist never fires, so a
//! misspelt name would switch off a guard, and would meet `fires: never`.

use probity_proto::ResourceKind;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::slo::{objectives, policy};
use crate::state::resource_change::{AdmissionProblem, After, Change, resource_key_of};
use crate::state::{State, slos};

/// The rules of the SLO and of the probe with the name `source`. `get` finds a resource. `None` if
/// there is no such source.
fn rules_of<'a>(source: &str, get: impl objectives::Lookup<'a>) -> Option<Vec<String>> {
    let (slo, probe) = (objectives::resolve_named(source, &get), get(ResourceKind::Probe, source));
    let in_force =
        |spec: &SloSpec| policy::in_force(spec, get(ResourceKind::BurnRatePolicy, &spec.policy));
    let policy = slo.as_ref().and_then(in_force).unwrap_or_default();
    let mut rules: Vec<String> = policy::rule_names(&policy).map(str::to_owned).collect();
    if let Some(Resource { spec: Some(Spec::Probe(spec)), .. }) = probe {
        rules.extend(spec.alerts.iter().map(|alert| alert.name.clone()));
    }
    (slo.is_some() || probe.is_some()).then_some(rules)
}

/// The probe whose runs make an alert fire. `None` if Probity has no such alert, or if it belongs
/// to an SLO without a probe.
pub fn probe_of_alert<'a>(state: &'a State, namespace: &str, alert: &str) -> Option<&'a str> {
    let (source, rule) = alert.split_once('/')?;
    if let Some((_, spec)) = slos::find(state, namespace, source)
        && let Some(policy) = policy::of(state, namespace, spec)
        && policy::rule_names(&policy).any(|name| name == rule)
    {
        return Some(spec.probe.as_str()).filter(|probe| !probe.is_empty());
    }
    let probe = slos::lookup(state, namespace)(ResourceKind::Probe, source)?;
    let Some(Spec::Probe(spec)) = &probe.spec else { return None };
    spec.alerts.iter().any(|alert| alert.name == rule).then_some(&probe.name)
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
        let rules = rules_of(source, after.lookup(&scenario.namespace))?;
        if rules.iter().any(|name| name == rule) {
            return None;
        }
        let known: Vec<String> = rules.iter().map(|name| format!("{source}/{name}")).collect();
        Some(AdmissionProblem {
            key: resource_key_of(scenario),
            path: format!("spec.{list}[{i}].alert"),
            message: format!("no alert {alert:?} is defined"),
            hint: if known.is_empty() {
                format!("{source} has no alerts")
            } else {
                format!("known: {}", known.join(", "))
            },
            referrer: None,
        })
    };
    let ambiguous = spec.alert_sources.iter().enumerate().filter_map(|(i, source)| {
        rules_of(&source.name, after.lookup(&scenario.namespace))?;
        Some(AdmissionProblem {
            key: resource_key_of(scenario),
            path: format!("spec.alertSources[{i}].name"),
            message: format!("{:?} is also the name of a probe or an SLO", source.name),
            hint: "give the source another name".to_owned(),
            referrer: None,
        })
    });
    ambiguous.chain(named.into_iter().filter_map(problem)).collect()
}
