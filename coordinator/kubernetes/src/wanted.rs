//! Converts an object of Kubernetes to the document that the coordinators should have.

use std::sync::Arc;

use kube::ResourceExt;
use kube::api::DynamicObject;
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use probity_resources::manifests::confinement;
use probity_resources::{Problem, SourceFile, former_name};
use serde_json::{Value, json};

use crate::conditions::Finding;
use crate::model::{ACCEPT_TARGETS, Config, Content, Failure, Key, OWNER, TEST, describe_problem};

/// kubectl keeps a copy of the whole object in this annotation.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// An object, and what it asks for.
pub(crate) struct Wanted {
    pub(crate) object: DynamicObject,
    pub(crate) document: Result<Document, Failure>,
    /// The result of the last test notification that this process has sent for it.
    pub(crate) tested: Option<Finding>,
}

/// A valid document that its namespace may apply.
pub(crate) struct Document {
    pub(crate) text: Arc<str>,
    pub(crate) content: Content,
    pub(crate) warnings: Vec<String>,
    /// The resource whose records it takes over.
    pub(crate) former: Option<Key>,
}

impl Wanted {
    /// Converts an object, unless only its status differs from `before`.
    pub(crate) fn new(
        config: &Config,
        key: &Key,
        mut object: DynamicObject,
        before: Option<Wanted>,
    ) -> Wanted {
        object.metadata.managed_fields = None;
        let is_same = |before: &Wanted| {
            let (old, new) = (&before.object.metadata, &object.metadata);
            (&old.uid, old.generation, &old.labels, &old.annotations)
                == (&new.uid, new.generation, &new.labels, &new.annotations)
        };
        let same = before.as_ref().filter(|b| b.object.metadata.uid == object.metadata.uid);
        let tested = same.and_then(|same| same.tested.clone());
        let known = before.filter(is_same).map(|before| before.document);
        Wanted { document: known.unwrap_or_else(|| convert(config, key, &object)), object, tested }
    }
}

fn convert(config: &Config, key: &Key, object: &DynamicObject) -> Result<Document, Failure> {
    let written = to_document(config, key, object);
    let (mut resource, mut warnings) = parse(key, &written)?;
    let is_confined = !config.trusted.contains(&key.namespace);
    let mut document = written.clone();
    if let (Some(spec), Some(parsed)) = (document.get_mut("spec"), &resource.spec) {
        pin_start(spec, parsed, object);
        confinement::narrow(spec, parsed, &key.namespace);
    }
    if document != written {
        (resource, warnings) = parse(key, &document)?;
    }
    let confined = resource.spec.iter().filter(|_| is_confined);
    let found = confined.flat_map(|spec| confinement::violations(spec, &key.namespace));
    let found: Vec<_> = found.map(|(path, why)| describe_problem(&path, &why, "")).collect();
    if !found.is_empty() {
        let hint = "only the operator's trusted namespaces may reach beyond themselves";
        return Err(Failure::Forbidden(describe_problem("", &found.join("; "), hint)));
    }
    if let Some((message, hint)) = former_name::foreign_in_kubernetes(&resource) {
        return Err(Failure::Forbidden(describe_problem(former_name::PATH, &message, hint)));
    }
    let former = former_name::of(&resource).map(|old| Key { name: old.name, ..key.clone() });
    let mut stored: Value = serde_json::from_str(&resource.document_json)
        .map_err(|e| Failure::Invalid(e.to_string()))?;
    let content = Content {
        labels: resource.labels,
        annotations: stored["metadata"]["annotations"].take(),
        spec: stored["spec"].take(),
    };
    Ok(Document { text: to_text(&document).into(), content, warnings, former })
}

/// Unknown keys beside `spec` stay, so that the parser reports a wrong indentation.
fn to_document(config: &Config, key: &Key, object: &DynamicObject) -> Value {
    let mut annotations = object.annotations().clone();
    annotations.retain(|name, _| ![LAST_APPLIED, ACCEPT_TARGETS, TEST].contains(&name.as_str()));
    annotations.insert(OWNER.to_owned(), config.mark(key));
    let mut keys = object.data.as_object().cloned().unwrap_or_default();
    keys.remove("status");
    let mut document = Value::Object(keys);
    document["apiVersion"] = json!(key.kind.api_version());
    document["kind"] = json!(key.kind.name());
    document["metadata"] = json!({
        "namespace": key.namespace,
        "name": key.name,
        "labels": object.labels(),
        "annotations": annotations,
    });
    document
}

/// The coordinators remove a single maintenance a week after its end. Without a fixed start, it
/// would begin anew when the operator applies it again.
fn pin_start(spec: &mut Value, parsed: &Spec, object: &DynamicObject) {
    if let Spec::Maintenance(maintenance) = parsed
        && maintenance.cron.is_empty()
        && maintenance.start.is_empty()
        && let Some(schedule) = spec.get_mut("schedule").and_then(Value::as_object_mut)
    {
        schedule.insert("start".to_owned(), json!(object.metadata.creation_timestamp));
    }
}

/// JSON that is also valid YAML, which needs more characters escaped.
fn to_text(document: &Value) -> String {
    let mut text = String::new();
    for c in document.to_string().chars() {
        match c {
            '\u{7f}'..='\u{ffff}' => text.push_str(&format!("\\u{:04x}", u32::from(c))),
            plain => text.push(plain),
        }
    }
    text
}

/// Returns the resource and its warnings.
fn parse(key: &Key, document: &Value) -> Result<(Resource, Vec<String>), Failure> {
    let file = SourceFile { name: key.to_string(), text: to_text(document) };
    let parsed = probity_resources::parse(&[file], &key.namespace);
    let describe = |p: &Problem| describe_problem(&p.path, &p.message, &p.hint);
    let mut problems: Vec<String> = parsed.problems.iter().map(describe).collect();
    let resource = parsed.resources.into_iter().next().map(|parsed| parsed.resource);
    if let Some(Resource { spec: Some(Spec::Scenario(scenario)), .. }) = &resource {
        let found = probity_scenario::validate(scenario);
        problems.extend(found.iter().map(|p| describe_problem(&p.path, &p.message, &p.hint)));
    }
    let valid = resource.filter(|_| problems.is_empty());
    let resource = valid.ok_or_else(|| Failure::Invalid(problems.join("; ")))?;
    Ok((resource, parsed.warnings.iter().map(describe).collect()))
}
