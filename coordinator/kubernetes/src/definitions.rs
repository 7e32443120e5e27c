//! Makes the CustomResourceDefinition of each kind. The fields of `spec` come from the parser.

use kube::api::{ApiResource, GroupVersionKind};
use probity_proto::ResourceKind;
use probity_resources::manifests::ExperimentKind;
use serde_json::{Value, json};

use crate::model::NOTIFYING;

const GROUP: &str = "probity.dev";
const VERSION: &str = "v1";

pub(crate) fn api_resource(kind: ResourceKind) -> ApiResource {
    let names = GroupVersionKind::gvk(GROUP, VERSION, kind.name());
    ApiResource::from_gvk_with_plural(&names, kind.plural())
}

pub(crate) fn experiment_resource(kind: ExperimentKind) -> ApiResource {
    let names = GroupVersionKind::gvk(GROUP, VERSION, kind.name());
    ApiResource::from_gvk_with_plural(&names, &format!("{}s", kind.name().to_lowercase()))
}

/// All CustomResourceDefinitions.
pub fn definitions() -> Vec<Value> {
    let experiments = ExperimentKind::ALL.map(of_experiment);
    ResourceKind::ALL.map(of_resource).into_iter().chain(experiments).collect()
}

fn of_resource(kind: ResourceKind) -> Value {
    let mut own = json!({
        "warnings": lines("Fields that are accepted, but may not mean what their author expects."),
    });
    for (_, key, _, meaning) in OWN_FIELDS.iter().filter(|(of, ..)| *of == kind) {
        own[key] = field("string", meaning);
    }
    let conditions = "Ready: the coordinators have this version. Stalled: a user must correct \
        it. Some kinds also have Notifies, Up, TargetsHeld or Tested.";
    let mut schema = probity_resources::structural_schema(kind);
    schema["properties"]["status"] = status_schema(own, conditions);
    definition(&api_resource(kind), schema, columns(kind))
}

fn of_experiment(kind: ExperimentKind) -> Value {
    let mut own = json!({
        "phase": field("string", "How far it is, and then its result."),
        "message": field("string", "What it waits for, or why it has this result."),
        "report": lines("What it has measured."),
    });
    let mut columns = vec![column("Phase", ".status.phase"), age()];
    match kind {
        ExperimentKind::GameDay => {
            own["name"] = field("string", "The name of the game day in Probity.");
            own["number"] = field("integer", "The number of its request for an approval.");
            own["timeline"] = lines("What has happened.");
            columns.insert(0, column("Scenario", ".spec.scenario"));
        }
        ExperimentKind::Drill => {
            own["number"] = field("integer", "The number of the drill in Probity.");
            own["probes"] = field("integer", "How many probes it drills.");
        }
    }
    columns.push(column("Message", ".status.message"));
    let mut schema = kind.schema();
    schema["required"] = json!(["spec"]);
    // Kubernetes would not store `false`, and Helm would take that difference for a conflict.
    if let Some(spec) = schema["properties"]["spec"].as_object_mut() {
        spec.remove("nullable");
    }
    schema["properties"]["spec"]["x-kubernetes-validations"] = json!([{
        "rule": "self == oldSelf",
        "message": "it runs only once: create an object with another name",
    }]);
    let conditions = "Finished and Passed. For GitOps tools, also Reconciling or Stalled.";
    schema["properties"]["status"] = status_schema(own, conditions);
    definition(&experiment_resource(kind), schema, columns)
}

/// Other projects also have a Probe, a Receiver and a Route, so short names begin with `pb`.
fn definition(kind: &ApiResource, schema: Value, columns: Vec<Value>) -> Value {
    let singular = kind.kind.to_lowercase();
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{}.{GROUP}", kind.plural)},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {
                "kind": kind.kind,
                "singular": singular,
                "plural": kind.plural,
                "shortNames": [format!("pb{singular}"), format!("pb{}", kind.plural)],
                "categories": ["probity"],
            },
            "versions": [{
                "name": VERSION,
                "served": true,
                "storage": true,
                "subresources": {"status": {}},
                "additionalPrinterColumns": columns,
                "schema": {"openAPIV3Schema": schema},
            }],
        },
    })
}

/// The fields of the status that only one kind has: key, column and meaning.
const OWN_FIELDS: [(ResourceKind, &str, &str, &str); 3] = [
    (ResourceKind::Probe, "verdict", "Verdict", "The worst verdict: up, down or unknown."),
    (ResourceKind::Probe, "target", "Target", "The target, or the number of targets."),
    (ResourceKind::Slo, "budgetLeft", "Budget left", "The rest of the error budget, if known."),
];

fn column(name: &str, path: &str) -> Value {
    json!({"name": name, "type": "string", "jsonPath": path})
}

fn age() -> Value {
    json!({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"})
}

/// The columns of `kubectl get`. Those with a message appear only with `-o wide`.
fn columns(kind: ResourceKind) -> Vec<Value> {
    let of = |name, condition, key| {
        let path = format!(r#".status.conditions[?(@.type=="{condition}")].{key}"#);
        let mut column = column(name, &path);
        if key == "message" {
            column["priority"] = json!(1);
        }
        column
    };
    let mut all = vec![of("Ready", "Ready", "status"), of("Reason", "Ready", "reason")];
    let own = OWN_FIELDS.iter().filter(|(of, ..)| *of == kind);
    all.extend(own.map(|(_, key, name, _)| column(name, &format!(".status.{key}"))));
    all.extend([age(), of("Message", "Ready", "message")]);
    if kind == ResourceKind::Probe {
        all.push(of("Detail", "Up", "message"));
    }
    if NOTIFYING.contains(&kind) {
        let keys = [("Notifies", "status"), ("Why", "reason"), ("Delivery", "message")];
        all.extend(keys.map(|(name, key)| of(name, "Notifies", key)));
    }
    if kind == ResourceKind::Probe {
        all.push(of("Held", "TargetsHeld", "status"));
    }
    all
}

fn field(of_type: &str, meaning: &str) -> Value {
    json!({"type": of_type, "description": meaning})
}

fn lines(meaning: &str) -> Value {
    json!({"type": "array", "description": meaning, "items": {"type": "string"}})
}

fn status_schema(own: Value, conditions: &str) -> Value {
    let text = json!({"type": "string"});
    let generation = json!({
        "type": "integer",
        "format": "int64",
        "description": "The metadata.generation that the operator has seen.",
    });
    let mut properties = json!({
        "observedGeneration": generation,
        "conditions": {
            "type": "array",
            "description": conditions,
            "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["type"],
            "items": {
                "type": "object",
                "required": ["type", "status", "reason", "message", "lastTransitionTime"],
                "properties": {
                    "type": text,
                    "status": text,
                    "reason": text,
                    "message": text,
                    "observedGeneration": generation,
                    "lastTransitionTime": {"type": "string", "format": "date-time"},
                },
            },
        },
    });
    for (key, schema) in own.as_object().into_iter().flatten() {
        properties[key] = schema.clone();
    }
    json!({
        "type": "object",
        "description": "Written by the operator.",
        // GitOps tools take an object without any status for a healthy one.
        "default": {"observedGeneration": 0},
        "properties": properties,
    })
}
