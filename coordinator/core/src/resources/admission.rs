//! Checks a well-formed change against the state. Referenced resources must exist, and alert rules
//! must be able to fire.
//!
//! The checks run before a change is proposed, so that the author sees every problem and where it
//! is. If other changes are committed in the meantime, the checks run again when the change is
//! applied. So two concurrent changes conflict only if they really contradict each other.

use std::cell::Cell;

use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::capacity;
use crate::alerting::conditions::dependencies;
use crate::slo::references::{self, Reference};
use crate::slo::{objectives, slo_name};
pub(crate) use crate::state::resource_change::After;
use crate::state::resource_change::resource_key_of;
pub use crate::state::resource_change::{AdmissionProblem, Change};
use crate::state::{State, resource_key, slos};
use crate::table::{Key, path_key};

/// Returns all problems that prevent storing the resources in `puts` and deleting those in
/// `deletes`. Checks both the capacity limits and the references between resources.
pub fn problems(
    state: &State,
    puts: &[Resource],
    deletes: &[ResourceKey],
) -> Vec<AdmissionProblem> {
    let change = Change::new(puts, deletes.to_vec());
    let mut found: Vec<_> = capacity::problem(state, &change).into_iter().collect();
    found.extend(reference_problems(state, &change));
    found
}

/// Returns the conflicts that `change` would cause between resources. For example, a resource might
/// refer to one that does not exist. Does not check the capacity limits.
pub(crate) fn reference_problems(state: &State, change: &Change<'_>) -> Vec<AdmissionProblem> {
    let mut found: Vec<_> =
        change.puts.iter().flat_map(|r| put_problems(state, change, r)).collect();
    if change.concerns_others() {
        found.extend(state.resources.iter().flat_map(|r| stay_problems(state, change, r)));
    }
    found
}

/// Finds the problems of one resource that a change creates or updates.
pub fn put_problems(
    state: &State,
    change: &Change<'_>,
    resource: &Resource,
) -> Vec<AdmissionProblem> {
    let mut found = Vec::new();
    check(&After { state, change }, resource, &mut found);
    let found = found.into_iter().map(|f| f.problem);
    let cycle = dependencies::problem(&After { state, change }, resource).map(|(message, hint)| {
        let (key, path) = (resource_key_of(resource), "spec.dependsOn".to_owned());
        AdmissionProblem { key, path, message, hint, referrer: None }
    });
    found.chain(policy_problems(change, resource)).chain(cycle).collect()
}

/// Checks that a new or updated burn rate policy suits one SLO. Returns a problem for each rule
/// that could never fire for the SLO. Returns no problems if `change` leaves the SLO's policy
/// alone, or if the SLO has no alerts.
///
/// The function starts from the SLO, because an SLO names its policy. Finding the SLOs of a policy
/// would need a scan of all SLOs.
fn policy_problems(change: &Change<'_>, slo: &Resource) -> Vec<AdmissionProblem> {
    let Some(Spec::Slo(spec)) = &slo.spec else { return Vec::new() };
    let policy = change.put(ResourceKind::BurnRatePolicy.name(), &slo.namespace, &spec.policy);
    let Some((policy, Some(Spec::BurnRatePolicy(rules)))) = policy.map(|p| (p, &p.spec)) else {
        return Vec::new();
    };
    if spec.no_alerts {
        return Vec::new();
    }
    let never_fires = |(i, rule): (usize, &BurnRateRule)| {
        let (message, hint) = crate::slo::detection_time::never_fires(spec.target_ppm, rule)?;
        Some(AdmissionProblem {
            key: resource_key_of(policy),
            path: format!("spec.rules[{i}].burnRate"),
            message: format!("SLO {:?}: {message}", slo.name),
            hint,
            referrer: None,
        })
    };
    rules.rules.iter().enumerate().filter_map(never_fires).collect()
}

/// Returns the problems that `change` causes for a resource that itself stays unchanged. There are
/// two kinds:
///
/// - The resource refers to something that is being deleted.
/// - The resource is an SLO, and its burn rate policy is being updated with an alert rule that can
///   never fire for this SLO.
pub fn stay_problems(
    state: &State,
    change: &Change<'_>,
    resource: &Resource,
) -> Vec<AdmissionProblem> {
    // These kinds refer to no other resource. A maintenance only selects those that exist.
    let refers = dependencies::listed(resource).next().is_some()
        || !matches!(
            resource.spec,
            Some(Spec::Probe(_) | Spec::BurnRatePolicy(_) | Spec::Maintenance(_))
        );
    if !refers || change.puts(resource) || change.deletes(resource) {
        return Vec::new();
    }
    let mut problems = policy_problems(change, resource);
    problems.extend(shared_problems(state, change, resource));
    if change.deletes.is_empty() {
        return problems;
    }
    let mut broken = Vec::new();
    check(&After { state, change }, resource, &mut broken);
    let lost = |found: Found| {
        let deleted = change.deletes.get(*change.deleted.get(&found.missing?)?)?;
        Some(AdmissionProblem {
            key: deleted.clone(),
            path: "metadata.name".to_owned(),
            message: format!(
                "{} {:?} still refers to it at {}",
                resource.kind, resource.name, found.problem.path
            ),
            hint: format!(
                "delete or change {} {:?} first, or in the same apply",
                resource.kind, resource.name
            ),
            referrer: Some(ResourceKey {
                kind: resource.kind.clone(),
                namespace: resource.namespace.clone(),
                name: resource.name.clone(),
            }),
        })
    };
    problems.extend(broken.into_iter().filter_map(lost));
    problems
}

/// Returns the problems that an unchanged SLO gets from a changed SLI or OpenSLO alert policy.
fn shared_problems(state: &State, change: &Change<'_>, slo: &Resource) -> Vec<AdmissionProblem> {
    let namespace = &slo.namespace;
    if slo.kind != ResourceKind::Slo || !state.objectives.holds(&path_key([namespace, &slo.name])) {
        return Vec::new();
    }
    // The problem is reported at the changed resource that the SLO uses.
    let (after, cause) = (After { state, change }, Cell::new(None));
    let get = |kind: ResourceKind, name: &str| {
        let shared = references::is_resolved_into_slos(kind.name());
        cause.set(change.put(kind.name(), namespace, name).filter(|_| shared).or(cause.get()));
        after.get(kind.name(), namespace, name)
    };
    let problems = references::problems(slo, &get);
    let Some(cause) = cause.get() else { return Vec::new() };
    let problem = |found: references::Problem| AdmissionProblem {
        key: resource_key_of(cause),
        path: "spec".to_owned(),
        message: format!("SLO {:?}: {}", slo.name, found.message),
        hint: found.hint,
        referrer: None,
    };
    problems.into_iter().map(problem).collect()
}

/// A problem found in a resource. If that resource refers to something that does not exist,
/// `missing` identifies what is missing.
struct Found {
    problem: AdmissionProblem,
    missing: Option<Key>,
}

fn check(after: &After<'_>, resource: &Resource, found: &mut Vec<Found>) {
    let mut add = |path: &str, message: String, hint: String, missing: Option<Key>| {
        let key = resource_key_of(resource);
        let problem =
            AdmissionProblem { key, path: path.to_owned(), message, hint, referrer: None };
        found.push(Found { problem, missing });
    };
    let namespace = &resource.namespace;
    let mut refer = |kind: &str, name: &str, path: &str| {
        let known = after.get(kind, namespace, name);
        if known.is_none() {
            let missing = resource_key(kind, namespace, name);
            let message = format!("no {kind} {name:?} is defined");
            add(path, message, after.names(kind, namespace), Some(missing));
        }
        known
    };
    match &resource.spec {
        Some(Spec::Slo(_) | Spec::Sli(_) | Spec::AlertPolicy(_)) => {
            let get = after.lookup(namespace);
            // A policy that the change deletes still tells which kind its name means.
            let stored = slos::lookup(after.state, namespace);
            let known = |kind: ResourceKind, name: &str| get(kind, name).or(stored(kind, name));
            for Reference { path, kind, name } in references::of(resource, &known) {
                refer(kind.name(), name, &path);
            }
            for problem in references::problems(resource, &get) {
                add(&problem.path, problem.message, problem.hint, None);
            }
        }
        Some(Spec::Route(_) | Spec::Probe(_)) => {
            for (path, kind, name) in listed_references(resource) {
                refer(kind.name(), name, &path);
            }
        }
        Some(Spec::Scenario(scenario)) => {
            for (path, kind, name) in scenario_references(scenario) {
                let (kind, name) = named_resource(after, namespace, kind, &name);
                refer(kind, name, &path);
            }
        }
        Some(Spec::StatusPage(page)) => {
            for (path, probe) in public_probes(page) {
                refer(ResourceKind::Probe.name(), probe, &path);
            }
            for (path, message) in missing_targets(after, namespace, page) {
                add(&path, message, "expected the key of one of its targets".to_owned(), None);
            }
        }
        Some(Spec::Maintenance(_)) => {
            if let Some((message, hint)) = crate::maintenance::limit_problem(after, resource) {
                add("metadata.name", message, hint, None);
            }
        }
        // These refer to no other resource.
        Some(
            Spec::BurnRatePolicy(_)
            | Spec::Receiver(_)
            | Spec::GameDayPolicy(_)
            | Spec::Service(_)
            | Spec::DataSource(_)
            | Spec::AlertCondition(_)
            | Spec::AlertNotificationTarget(_),
        )
        | None => {}
    }
}

/// The kind and the name of the resource behind a reference of a scenario.
fn named_resource<'n>(
    after: &After<'_>,
    namespace: &str,
    kind: &'static str,
    name: &'n str,
) -> (&'static str, &'n str) {
    // Alerts belong to an SLO or to a probe.
    let kind = match kind {
        "alert" if after.has_alerts(namespace, name) => ResourceKind::Probe.name(),
        "alert" => ResourceKind::Slo.name(),
        kind => kind,
    };
    let is_objective = kind == ResourceKind::Slo.name()
        && objectives::resolve_named(name, &after.lookup(namespace)).is_some();
    (kind, if is_objective { slo_name(name) } else { name })
}

/// The path and a message for each `target` that the fixed list of its probe lacks.
fn missing_targets(
    after: &After<'_>,
    namespace: &str,
    page: &StatusPageSpec,
) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for (i, PublicService { probes, target, .. }) in page.services.iter().enumerate() {
        for name in probes {
            let probe = after.get(ResourceKind::Probe.name(), namespace, name);
            if let Some(Spec::Probe(spec)) = probe.and_then(|probe| probe.spec.as_ref())
                && !target.is_empty()
                && spec.discovery.is_none()
                && spec.targets.iter().all(|known| known.key != *target)
            {
                let message = format!("probe {name:?} has no target {target:?}");
                found.push((format!("spec.services[{i}].target"), message));
            }
        }
    }
    found
}

/// The probes of a status page, each with the path of its field.
fn public_probes(page: &StatusPageSpec) -> impl Iterator<Item = (String, &String)> {
    page.services.iter().enumerate().flat_map(|(i, service)| {
        let probes = service.probes.iter().enumerate();
        probes.map(move |(j, probe)| (format!("spec.services[{i}].probes[{j}]"), probe))
    })
}

/// The receivers of a route, or the dependencies of a probe: (path, kind, name). A dependency in
/// another namespace is left out: it must not stop that namespace from deleting its probe.
fn listed_references(resource: &Resource) -> Vec<(String, ResourceKind, &str)> {
    let mut found = Vec::new();
    for (i, (namespace, name)) in dependencies::listed(resource).enumerate() {
        if namespace == resource.namespace {
            found.push((format!("spec.dependsOn[{i}]"), ResourceKind::Probe, name));
        }
    }
    let Some(Spec::Route(route)) = &resource.spec else { return found };
    let steps = route.escalate.iter().enumerate();
    let steps = steps.map(|(i, step)| (format!("spec.escalate[{i}]"), &step.receivers));
    for (path, receivers) in [("spec".to_owned(), &route.receivers)].into_iter().chain(steps) {
        for (i, name) in receivers.iter().enumerate() {
            found.push((format!("{path}.receivers[{i}]"), ResourceKind::Receiver, name));
        }
    }
    found
}

/// The references in a scenario's conditions and expectations: (path, kind, name). A reference to
/// an alert has the kind "alert".
fn scenario_references(scenario: &ScenarioSpec) -> Vec<(String, &'static str, String)> {
    let mut found = Vec::new();
    let mut add = |path: String, kind, name: &str| {
        let is_external = kind == "alert" && scenario.alert_sources.iter().any(|s| s.name == name);
        if !name.is_empty() && !is_external {
            found.push((path, kind, name.to_owned()));
        }
    };
    for TargetGroup { name, where_up, .. } in &scenario.targets {
        add(format!("spec.targets.{name}.whereUp"), ResourceKind::Probe.name(), where_up);
    }
    if let Some(ScenarioNotifications { receiver, .. }) = &scenario.notifications {
        let path = "spec.notifications.divert.receiver".to_owned();
        add(path, ResourceKind::Receiver.name(), receiver);
    }
    for (list, conditions) in
        [("steadyState", &scenario.steady_state), ("abortIf", &scenario.abort_if)]
    {
        for (i, condition) in conditions.iter().enumerate() {
            add(format!("spec.{list}[{i}].probe"), ResourceKind::Probe.name(), &condition.probe);
            let source = condition.promql.as_ref().map_or("", |promql| &promql.source);
            add(format!("spec.{list}[{i}].source"), ResourceKind::DataSource.name(), source);
            add(format!("spec.{list}[{i}].slo"), ResourceKind::Slo.name(), &condition.slo);
            add(
                format!("spec.{list}[{i}].alert"),
                "alert",
                condition.alert.split('/').next().unwrap_or(""),
            );
        }
    }
    for (i, expectation) in scenario.expect.iter().enumerate() {
        match &expectation.expect {
            Some(expectation::Expect::Alert(e)) => {
                let source = e.alert.split('/').next().unwrap_or("");
                add(format!("spec.expect[{i}].alert"), "alert", source);
                add(
                    format!("spec.expect[{i}].receiver"),
                    ResourceKind::Receiver.name(),
                    &e.receiver,
                );
            }
            Some(expectation::Expect::Verdict(e)) => {
                add(format!("spec.expect[{i}].probe"), ResourceKind::Probe.name(), &e.probe)
            }
            Some(expectation::Expect::Budget(e)) => {
                add(format!("spec.expect[{i}].slo"), ResourceKind::Slo.name(), &e.slo)
            }
            Some(expectation::Expect::Promql(e)) => {
                add(format!("spec.expect[{i}].source"), ResourceKind::DataSource.name(), &e.source)
            }
            Some(expectation::Expect::Move(_) | expectation::Expect::Ready(_)) | None => {}
        }
    }
    found
}
