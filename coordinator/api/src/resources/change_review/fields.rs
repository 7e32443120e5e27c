//! Finds the changed fields whose effect a review does not evaluate.
//!
//! It compares the stored documents, and drops the fields that [`evaluated`] lists. So a new field
//! of a resource is reported as not verified until the review learns it.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::review::{Findings, Subject};
use probity_proto::ResourceKind as Kind;
use probity_proto::text::{printable, shorten};
use probity_resources::hidden_fields;
use serde_json::Value;

const VALUE_CHARS_MAX: usize = 200;
/// Fields of all kinds that identify or describe a resource.
const DESCRIPTIVE: &str = "apiVersion kind metadata.name metadata.namespace metadata.displayName \
                           metadata.annotations.probity/namespace spec.description";
/// The fields of a probe by which an Alertmanager can route.
const ALERT_LABELS: &str = "metadata.labels spec.alerts.name spec.alerts.severity";

/// A field with its old and new value, as the review shows them.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChangedField {
    pub(super) path: String,
    pub(super) old: String,
    pub(super) new: String,
}

/// The changed fields that are not evaluated, each with the resources that have this change.
pub(super) type Unverified = BTreeMap<ChangedField, BTreeSet<Subject>>;

/// The fields that the review evaluates or that cannot affect a page, with all fields below them.
fn evaluated(kind: Kind) -> &'static str {
    match kind {
        Kind::Probe => {
            "metadata spec.target spec.targets spec.interval spec.timeout spec.attemptTimeout \
             spec.retries spec.invert spec.secondLook spec.extraRuns spec.placement spec.verdict \
             spec.alerts.name spec.alerts.severity spec.alerts.downFor spec.alerts.warningFor \
             spec.alerts.for spec.alerts.certificateExpiresWithin spec.slo spec.drill.pageWithin \
             spec.http.expect.status spec.push.every spec.push.grace spec.parameters \
             spec.alerts.lossAbove spec.alerts.jitterAbove"
        }
        Kind::Route => {
            "metadata spec.match spec.receivers spec.groupBy spec.groupWait spec.escalate"
        }
        Kind::Maintenance => {
            "metadata spec.selector spec.schedule spec.notifications spec.probing spec.reason"
        }
        Kind::Slo => "metadata.labels spec.service",
        Kind::Receiver | Kind::Scenario | Kind::StatusPage | Kind::GameDayPolicy => "metadata",
        Kind::BurnRatePolicy
        | Kind::Service
        | Kind::Sli
        | Kind::DataSource
        | Kind::AlertPolicy
        | Kind::AlertCondition
        | Kind::AlertNotificationTarget => "",
    }
}

pub(super) fn unverified(findings: &Findings) -> Unverified {
    // A renamed probe is compared with its previous version.
    let renamed = findings.lost_histories.iter();
    let renamed = renamed.filter_map(|(old, new)| Some((old.resource(), new.as_ref()?.resource())));
    let renamed = renamed.chain(findings.renames.clone());
    let kept = findings.documents.keys().map(|one| (one.clone(), one.clone()));
    let mut all = Unverified::new();
    for (was, subject) in BTreeSet::from_iter(kept.chain(renamed)) {
        let Some(kind) = Kind::from_name(subject.kind) else { continue };
        let Some([old, _]) = findings.documents.get(&was) else { continue };
        let Some([_, new]) = findings.documents.get(&subject) else { continue };
        // Other new or deleted resources matter only through the pages that the review compares.
        let acts_alone = kind == Kind::Route
            || !new.is_empty() && matches!(kind, Kind::Receiver | Kind::Maintenance);
        if (old.is_empty() || new.is_empty()) && !acts_alone {
            continue;
        }
        let new = read(new);
        let mut exceptions = Vec::new();
        if findings.changed_requests.contains(&subject) {
            exceptions.push("spec.target spec.targets");
        }
        if findings.relabelled.contains(&subject) {
            exceptions.push(ALERT_LABELS);
        }
        if kind == Kind::Maintenance && new["spec"]["schedule"]["cron"].is_null() {
            exceptions.push("spec.selector spec.schedule spec.notifications spec.probing");
        }
        for field in changes(kind, &read(old), &new) {
            let is_in = |list: &str| is_listed(&field.path, list);
            let is_known = is_in(DESCRIPTIVE) || is_in(evaluated(kind));
            if !is_known || exceptions.iter().copied().any(is_in) {
                all.entry(field).or_default().insert(subject.clone());
            }
        }
    }
    all
}

/// The path of the first changed field of a resource that can affect a page.
pub fn first_changed_field(findings: &Findings, subject: &Subject) -> Option<String> {
    let [old, new] = findings.documents.get(&subject.resource())?;
    let all = changes(Kind::from_name(subject.kind)?, &read(old), &read(new));
    let mut paths = all.into_iter().map(|field| field.path);
    paths.find(|path| !is_listed(path, DESCRIPTIVE) && !is_listed(path, "metadata.annotations"))
}

/// Whether a path such as `spec.alerts[1].name` is at or below a field of `list`.
fn is_listed(path: &str, list: &str) -> bool {
    list.split_whitespace().any(|field| {
        let mut keys = path.split('.').filter_map(|part| part.split('[').next());
        field.split('.').all(|key| keys.next() == Some(key))
    })
}

/// Parses a stored document. A probe gets the values of its parameters.
fn read(text: &str) -> Value {
    let mut document: Value = serde_json::from_str(text).unwrap_or_default();
    if document["kind"] == Kind::Probe.name() {
        let declared = document["spec"]["parameters"].as_object().cloned();
        for (name, parameter) in declared.unwrap_or_default() {
            let value = plain(&parameter["default"]);
            replace(&mut document["spec"], &format!("$(params.{name})"), &value);
        }
    }
    document
}

fn replace(within: &mut Value, from: &str, to: &str) {
    match within {
        Value::String(text) => *text = text.replace(from, to),
        Value::Array(items) => items.iter_mut().for_each(|item| replace(item, from, to)),
        Value::Object(fields) => fields.values_mut().for_each(|field| replace(field, from, to)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn changes(kind: Kind, old: &Value, new: &Value) -> Vec<ChangedField> {
    let mut found = Vec::new();
    compare(kind, "", [Some(old), Some(new)], &mut found);
    found
}

/// Adds the innermost fields that differ. `None` is a missing field.
fn compare(kind: Kind, path: &str, sides: [Option<&Value>; 2], found: &mut Vec<ChangedField>) {
    if sides[0] == sides[1] {
        return;
    }
    let count = found.len();
    let values = sides.map(|side| side.unwrap_or(&Value::Null));
    let is_whole = kind == Kind::Scenario
        && values.iter().any(|value| hidden_fields::is_secret_command(path, value));
    if !is_whole && values.iter().any(|value| value.is_array()) {
        let [mut old, mut new] = values.map(items);
        // An inserted or removed item must not make all later ones look changed.
        while !old.is_empty() && old.last() == new.last() {
            old = &old[..old.len() - 1];
            new = &new[..new.len() - 1];
        }
        for index in 0..old.len().max(new.len()) {
            compare(kind, &format!("{path}[{index}]"), [old.get(index), new.get(index)], found);
        }
    } else if values.iter().all(|value| value.is_object() || value.is_null())
        && !values.into_iter().any(hidden_fields::is_secret_assertion)
    {
        let keys = values.into_iter().filter_map(Value::as_object).flat_map(|all| all.keys());
        for key in BTreeSet::from_iter(keys) {
            let below = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
            compare(kind, &below, values.map(|value| value.get(key)), found);
        }
    }
    if found.len() == count {
        let [old, new] = sides.map(|side| shown(kind, path, side));
        found.push(ChangedField { path: path.to_owned(), old, new });
    }
}

/// A single value can stand for a list.
fn items(value: &Value) -> &[Value] {
    match value.as_array() {
        Some(all) => all.as_slice(),
        None if value.is_null() => &[],
        None => std::slice::from_ref(value),
    }
}

fn shown(kind: Kind, path: &str, value: Option<&Value>) -> String {
    let Some(value) = value else { return "(not set)".to_owned() };
    let mut value = value.clone();
    hidden_fields::hide(kind, path, &mut value);
    shorten(&printable(&plain(&value)), VALUE_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn listed(kind: Kind, documents: [Value; 2]) -> Vec<String> {
        let documents = [(Subject::new(kind, "default", "a"), documents.map(|d| d.to_string()))];
        let findings = Findings { documents: documents.into(), ..Findings::default() };
        let all = unverified(&findings).into_keys();
        all.map(|field| format!("{} {} {}", field.path, field.old, field.new)).collect()
    }

    /// The path of each innermost field of a schema, and two documents that differ only there.
    fn edits(schema: &Value) -> Vec<(String, [Value; 2])> {
        let mut all = Vec::new();
        for (path, both) in schema.get("items").map(edits).unwrap_or_default() {
            all.push((format!("[0]{path}"), both.map(|value| json!([value]))));
        }
        let fields = schema["properties"].as_object().into_iter().flatten();
        let any_key = schema.get("additionalProperties").map(|below| ("x", below));
        for (key, below) in fields.map(|(key, below)| (key.as_str(), below)).chain(any_key) {
            for (path, both) in edits(below) {
                all.push((format!(".{key}{path}"), both.map(|value| json!({key: value}))));
            }
        }
        if all.is_empty() {
            all.push((String::new(), [json!(1), json!(2)]));
        }
        all
    }

    #[test]
    fn each_field_of_the_schema_is_evaluated_or_listed_with_both_values() {
        for kind in Kind::ALL {
            let all = edits(&probity_resources::structural_schema(kind));
            for field in evaluated(kind).split(' ').filter(|field| field.starts_with("spec.")) {
                let exists = all.iter().any(|(path, _)| is_listed(&path[1..], field));
                assert!(exists, "{kind} has no {field}");
            }
            for (path, documents) in all {
                let path = &path[1..];
                if !is_listed(path, evaluated(kind)) && !is_listed(path, DESCRIPTIVE) {
                    assert_eq!(listed(kind, documents), [format!("{path} 1 2")], "{kind}");
                }
            }
        }
    }

    #[test]
    fn changed_parameter_is_listed_where_it_is_used() {
        let probe = |value: &str| {
            let spec = json!({"parameters": {"a": {"default": value}}, "dependsOn": "$(params.a)"});
            json!({"kind": "Probe", "spec": spec})
        };

        assert_eq!(listed(Kind::Probe, ["db", "dns"].map(probe)), ["spec.dependsOn db dns"]);
    }

    #[test]
    fn value_is_hidden_under_any_name_of_a_credential() {
        for (path, value, is_hidden) in [
            ("spec.http.headers.X-Client-Secret", json!("a"), true),
            ("spec.http.json.passcode", json!(1234), true),
            ("spec.http.json.auth.id", json!("a"), true),
            ("spec.http.json[0]", json!({"password": "a"}), true),
            ("spec.http.body", json!(r#"{"user": "a", "password": "b"}"#), true),
            ("spec.targets", json!(["http://a.test/", "http://a.test/?token=b"]), true),
            ("spec.http.form.keyword", json!("a"), false),
            ("spec.http.headers.X-Key.secretRef", json!("a"), false),
            ("spec.http.auth.basic.username", json!("a"), false),
            ("spec.targets[0].key", json!("a"), false),
        ] {
            let text = shown(Kind::Probe, path, Some(&value));
            assert_eq!(text.contains("(hidden)"), is_hidden, "{path}");
        }
    }

    #[test]
    fn command_with_a_credential_is_listed_whole_and_hidden() {
        let scenario = |login: &str| json!({"spec": {"steps": [{"run": ["curl", "-u", login]}]}});

        let lines = listed(Kind::Scenario, ["a:hush", "a:shush"].map(scenario));

        let shown = r#"["curl","-u","a:(hidden)"]"#;
        assert_eq!(lines, [format!("spec.steps[0].run {shown} {shown}")]);
    }

    #[test]
    fn credential_in_a_query_is_hidden() {
        let url = json!("https://auth.test/a?keyword=shoes&token=k1&page=2");

        let text = shown(Kind::Probe, "spec.target", Some(&url));

        assert_eq!(text, "https://auth.test/a?keyword=shoes&token=(hidden)&page=2");
    }

    #[test]
    fn credentials_are_hidden() {
        let receiver = |key: &str| json!({"url": format!("http://a/{key}"), "Authorization": key});

        assert_eq!(
            listed(Kind::Receiver, ["k1", "k2"].map(receiver)),
            ["Authorization (hidden) (hidden)", "url http://a/... http://a/..."]
        );
    }
}
