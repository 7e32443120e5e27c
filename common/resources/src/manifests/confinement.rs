//! Keeps a resource inside its Kubernetes namespace.
//!
//! The operator has roles in many namespaces, so it must not lend them to the author of an object.
//! The checks read the parsed resource, so they hold for each spelling. Secrets are guarded by
//! their hosts (`secretsNeedAllow`), which know the namespace of a resource.

use probity_proto::v1::discovery::Source;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{ProbeSpec, ScenarioSpec};
use serde_json::{Value, json};

/// Writes the own namespace into the fields of a `spec` whose default is "every namespace".
pub fn narrow(spec: &mut Value, parsed: &Spec, namespace: &str) {
    let fill = |parent: Option<&mut Value>, key: &str, value: Value| {
        if let Some(parent) = parent.filter(|parent| parent.is_object() && parent[key].is_null()) {
            parent[key] = value;
        }
    };
    if let Spec::Probe(probe) = parsed
        && let Some(Source::Kubernetes(source)) = source_of(probe)
        && source.api_server.is_empty()
    {
        fill(spec.pointer_mut("/targets/kubernetes"), "namespaces", json!([namespace]));
    }
    if let Spec::Scenario(_) = parsed
        && let Some(groups) = spec.get_mut("targets").and_then(Value::as_object_mut)
    {
        groups.values_mut().for_each(|g| fill(g.get_mut("pods"), "namespace", json!(namespace)));
    }
}

/// The path of a field, and how it reaches beyond its namespace.
pub type Violation = (String, String);

/// Lists the fields that reach beyond `namespace`.
pub fn violations(spec: &Spec, namespace: &str) -> Vec<Violation> {
    match spec {
        Spec::Probe(probe) => of_probe(probe, namespace),
        Spec::Scenario(scenario) => of_scenario(scenario, namespace),
        // These can name and select only resources and alerts of their own namespace.
        Spec::Slo(_)
        | Spec::BurnRatePolicy(_)
        | Spec::Receiver(_)
        | Spec::Route(_)
        | Spec::Maintenance(_)
        | Spec::StatusPage(_)
        | Spec::GameDayPolicy(_)
        | Spec::Service(_)
        | Spec::Sli(_)
        | Spec::DataSource(_)
        | Spec::AlertPolicy(_)
        | Spec::AlertCondition(_)
        | Spec::AlertNotificationTarget(_) => Vec::new(),
    }
}

fn source_of(probe: &ProbeSpec) -> Option<&Source> {
    probe.discovery.as_ref()?.source.as_ref()
}

fn of_probe(probe: &ProbeSpec, namespace: &str) -> Vec<Violation> {
    let mut found = Vec::new();
    for (i, name) in probe.depends_on.iter().enumerate() {
        if name.split_once('/').is_some_and(|(other, _)| other != namespace) {
            found.push((
                format!("spec.dependsOn[{i}]"),
                format!("{name:?} is in another namespace"),
            ));
        }
    }
    match source_of(probe) {
        // With `apiServer`, the coordinator does not use its own service account.
        Some(Source::Kubernetes(k)) if k.api_server.is_empty() && k.namespaces != [namespace] => {
            let path = "spec.targets.kubernetes.namespaces".to_owned();
            found.push((path, format!("expected only {namespace:?}")));
        }
        Some(Source::File(_)) => {
            let message = "the files belong to all namespaces".to_owned();
            found.push(("spec.targets.fileSD".to_owned(), message));
        }
        Some(Source::Kubernetes(_) | Source::Http(_) | Source::DnsSrv(_) | Source::Mesh(_))
        | None => {}
    }
    found
}

/// Each step names a target group. For a group of pods, `probity_scenario::validate` refuses
/// commands, faults of hosts and proxies, and the parameter `pod`. `container` is inside the pod.
fn of_scenario(scenario: &ScenarioSpec, namespace: &str) -> Vec<Violation> {
    let mut found = Vec::new();
    for group in &scenario.targets {
        let path = format!("spec.targets.{}", group.name);
        match &group.pods {
            None => found.push((path, "selects hosts, expected pods".to_owned())),
            Some(pods) if pods.namespace != namespace => {
                found.push((format!("{path}.pods.namespace"), format!("expected {namespace:?}")));
            }
            Some(_) => {}
        }
    }
    found
}
