//! Makes the CustomResourceDefinition of each kind. The fields of `spec` come from the parser.

use kube::api::{ApiResource, GroupVersionKind};
use probity_proto::ResourceKind;
use serde_json::{Value, json};

const GROUP: &str = "probity.dev";
const VERSION: &str = "v1";

pub(crate) fn api_resource(kind: ResourceKind) -> ApiResource {
    let names = GroupVersionKind::gvk(GROUP, VERSION, kind.name());
    ApiResource::from_gvk_with_plural(&names, kind.plural())
}

/// The CustomResourceDefinition of a kind.
pub fn definition(kind: ResourceKind) -> Value {
    let mut schema = probity_resources::structural_schema(kind);
    schema["properties"]["status"] = status_schema(kind);
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{}.{GROUP}", kind.plural())},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {
                "kind": kind.name(),
                "singular": kind.singular(),
                "plural": kind.plural(),
                "categories": ["probity"],
            },
            "versions": [{
                "name": VERSION,
                "served": true,
                "storage": true,
                "subresources": {"status": {}},
                "additionalPrinterColumns": columns(kind),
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

fn columns(kind: ResourceKind) -> Vec<Value> {
    let text = |name: &str, path: String| json!({"name": name, "type": "string", "jsonPath": path});
    let ready = |name, key| text(name, format!(r#".status.conditions[?(@.type=="Ready")].{key}"#));
    let mut all = vec![ready("Ready", "status"), ready("Reason", "reason")];
    let own = OWN_FIELDS.iter().filter(|(of, ..)| *of == kind);
    all.extend(own.map(|(_, key, column, _)| text(column, format!(".status.{key}"))));
    all.push(json!({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}));
    let mut message = ready("Message", "message");
    message["priority"] = json!(1);
    all.push(message);
    if kind == ResourceKind::Probe {
        let mut why = text("Detail", r#".status.conditions[?(@.type=="Up")].message"#.to_owned());
        why["priority"] = json!(1);
        all.push(why);
    }
    all
}

fn status_schema(kind: ResourceKind) -> Value {
    let text = json!({"type": "string"});
    let generation = json!({
        "type": "integer",
        "format": "int64",
        "description": "The metadata.generation that the operator has seen.",
    });
    let mut properties = json!({
        "observedGeneration": generation,
        "warnings": {
            "type": "array",
            "description": "Fields that are accepted, but may not mean what their author expects.",
            "items": text,
        },
        "conditions": {
            "type": "array",
            "description": "Ready: the coordinators have this version. A Probe also has Up.",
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
    for (_, key, _, meaning) in OWN_FIELDS.iter().filter(|(of, ..)| *of == kind) {
        properties[key] = json!({"type": "string", "description": meaning});
    }
    json!({
        "type": "object",
        "description": "Written by the operator.",
        // GitOps tools take an object without any status for a healthy one.
        "default": {"observedGeneration": 0},
        "properties": properties,
    })
}
