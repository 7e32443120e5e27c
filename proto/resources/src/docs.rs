//! The documentation of all fields of resources. `probity explain` and the JSON Schema are
//! generated from the tables in the submodules.

mod probe_fields;
mod protocol_fields;
mod resource_fields;
mod row;

use std::borrow::Cow;
use std::fmt;

use probity_proto::docs::{FieldRow, REQUIRED};
use serde_json::{Map, Value, json};

use probe_fields::{TLS_FIELDS, TLS_PATHS};
use row::Row;

/// The tables that document the YAML fields of all resources. `probity explain` prints the fields
/// in this order. TLS options appear in several places, so they have a separate table,
/// `TLS_FIELDS`.
const TABLES: [&[Row]; 4] = [
    probe_fields::FIELDS,
    protocol_fields::FIELDS,
    probe_fields::PLACEMENT_FIELDS,
    resource_fields::FIELDS,
];

/// The keys of a condition of a scenario.
const CONDITION_KEYS: &[&str] = &["probe", "verdict", "slo", "budgetLeft", "budgetSpent", "alert"];

/// Some YAML fields hold a list of mappings. Each entry here has the path of one such field, and
/// the keys that its mappings may have. The JSON Schema accepts no other keys.
const ITEM_KEYS: &[(&str, &[&str])] = &[
    ("burnratepolicy.spec.rules", &["name", "severity", "burnRate", "long", "short"]),
    (
        "probe.spec.alerts",
        &[
            "downFor",
            "certificateExpiresWithin",
            "slowerThan",
            "percentile",
            "for",
            "severity",
            "name",
        ],
    ),
    (
        "probe.spec.http.expect.headers",
        &["name", "equals", "matches", "notMatches", "present", "absent"],
    ),
    ("probe.spec.targets.static", &["address", "key", "labels"]),
    ("scenario.spec.steadyState", CONDITION_KEYS),
    ("scenario.spec.steps", &["name", "fault", "target", "with", "after", "for", "undo"]),
    ("scenario.spec.abortIf", CONDITION_KEYS),
    (
        "scenario.spec.expect",
        &[
            "alert",
            "fires",
            "firesWithin",
            "resolvesWithin",
            "probe",
            "verdict",
            "within",
            "recoversWithin",
            "slo",
            "budgetSpent",
        ],
    ),
];

/// The keys that are allowed in certain YAML mappings. [`TABLES`] documents each of these mappings
/// as a whole, without an entry for each key.
///
/// Each pair here holds the path of a mapping and its allowed keys. The JSON Schema rejects any
/// other key in that mapping.
const OBJECT_KEYS: &[(&str, &[&str])] = &[
    ("burnratepolicy.spec.evidence", &["badRuns", "probers"]),
    ("burnratepolicy.spec.noData", &["severity", "missingPercent", "for"]),
    ("probe.spec.dns.expect.additional", SECTION_KEYS),
    ("probe.spec.dns.expect.answer", SECTION_KEYS),
    ("probe.spec.dns.expect.authority", SECTION_KEYS),
    ("probe.spec.dns.expect.flags", &["aa", "tc", "rd", "ra", "ad", "cd"]),
    ("probe.spec.http.auth.basic", &["username", "password"]),
    ("probe.spec.http.auth.bearer", &["secretRef"]),
    (
        "probe.spec.http.auth.oauth2",
        &["tokenUrl", "clientId", "clientSecret", "scopes", "parameters"],
    ),
    ("probe.spec.http.bodyFile", &["secretRef"]),
    ("probe.spec.http.expect.size", &["min", "max"]),
    ("probe.spec.http.proxy", &["url", "username", "password"]),
    ("probe.spec.placement.selector", &["matchLabels", "matchExpressions"]),
    ("receiver.spec.alertmanager", &["urls", "auth", "tls"]),
    ("receiver.spec.opsgenie", &["url", "apiKey", "webhookSecret"]),
    ("receiver.spec.pagerduty", &["url", "routingKey", "webhookSecret"]),
    ("receiver.spec.slack", &["url"]),
    ("receiver.spec.teams", &["url"]),
    ("receiver.spec.webhook", &["url", "token", "hmac", "auth", "tls"]),
];

/// The keys that are allowed in `dns.expect.answer`, `dns.expect.authority` and
/// `dns.expect.additional`.
const SECTION_KEYS: &[&str] =
    &["matches", "notMatches", "ttl", "minCount", "maxCount", "equals", "contains"];

/// Returns the documentation of every YAML field of every resource, including the TLS options. Each
/// item holds a field's path, type, default value and description.
fn fields() -> impl Iterator<Item = FieldRow> {
    let regular_fields = TABLES
        .into_iter()
        .flatten()
        .map(|(path, ty, default, text)| (Cow::Borrowed(*path), *ty, *default, *text));
    let tls = TLS_PATHS.iter().flat_map(|at| {
        TLS_FIELDS.iter().map(move |(field, ty, default, text)| {
            (Cow::Owned(format!("{at}.{field}")), *ty, *default, *text)
        })
    });
    regular_fields.chain(tls)
}

/// The documentation of one field, with all fields below it.
#[derive(Debug, Clone)]
pub struct FieldDoc {
    path: String,
    kind: &'static str,
    default: &'static str,
    text: &'static str,
    children: Vec<(Cow<'static, str>, &'static str, &'static str)>,
}

impl fmt::Display for FieldDoc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}  <{}>{}", self.path, self.kind, default_text(self.default))?;
        write!(f, "  {}", self.text)?;
        let width = self.children.iter().map(|(path, ..)| path.len()).max().unwrap_or(0);
        for (path, default, text) in &self.children {
            write!(f, "\n  {path:<width$}  {text}{}", default_text(default))?;
        }
        Ok(())
    }
}

fn default_text(default: &str) -> String {
    match default {
        "" => String::new(),
        REQUIRED => "  (required)".to_owned(),
        default => format!("  (default {default})"),
    }
}

/// Finds the documentation of a path such as `probe` or `probe.spec.http`.
pub fn explain(path: &str) -> Option<FieldDoc> {
    explain_in(&fields().collect::<Vec<_>>(), path)
}

/// Finds the documentation of one YAML field, such as `probe.spec.http`. The caller supplies the
/// table to search, so this function also works for the fields of a configuration file.
pub fn explain_in(rows: &[FieldRow], path: &str) -> Option<FieldDoc> {
    let lowercase_path = path.trim_end_matches('.').to_ascii_lowercase();
    let singular = lowercase_path.strip_suffix('s').unwrap_or(&lowercase_path).to_owned();
    let exact = |p: &str| p.to_ascii_lowercase() == lowercase_path || p == singular;
    let prefix = format!("{lowercase_path}.");
    let children: Vec<_> = rows
        .iter()
        .filter(|(p, ..)| {
            p.to_ascii_lowercase().starts_with(&prefix) || p.starts_with(&format!("{singular}."))
        })
        .map(|(p, _, default, text)| (p.clone(), *default, *text))
        .collect();
    match rows.iter().find(|(p, ..)| exact(p)) {
        Some((p, kind, default, text)) => {
            Some(FieldDoc { path: p.to_string(), kind, default, text, children })
        }
        None if children.is_empty() => None,
        None => Some(FieldDoc {
            path: path.to_owned(),
            kind: "object",
            default: "",
            text: "",
            children,
        }),
    }
}

/// The JSON Schema of all kinds (draft 2020-12), for editors.
pub fn json_schema() -> Value {
    let kinds = [
        ("probe", "Probe"),
        ("slo", "SLO"),
        ("burnratepolicy", "BurnRatePolicy"),
        ("receiver", "Receiver"),
        ("route", "Route"),
        ("maintenance", "Maintenance"),
        ("scenario", "Scenario"),
    ];
    let all: Vec<Value> = kinds.iter().map(|(path, kind)| kind_schema(path, kind)).collect();
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Probity resources",
        "oneOf": all,
    })
}

fn kind_schema(path: &str, kind: &str) -> Value {
    let api = if kind == "SLO" { super::OPENSLO_VERSION } else { super::API_VERSION };
    let mut spec = Map::new();
    let prefix = format!("{path}.spec.");
    for (field, ty, default, text) in fields().filter(|(p, ..)| p.starts_with(&prefix)) {
        let json_type = match ty {
            // Either one duration, or an object with limits for phases.
            "object" if field.ends_with(".maxDuration") => json!(["object", "string", "integer"]),
            "object" | "array" | "integer" => json!(ty),
            "duration" | "percent" | "size" => json!(["string", "integer"]),
            _ => json!(["string", "number", "boolean"]),
        };
        let mut entry =
            json!({"type": json_type, "description": format!("{text}{}", default_text(default))});
        if let Some((_, keys)) = ITEM_KEYS.iter().find(|(list, _)| *list == field) {
            let properties: Map<String, Value> =
                keys.iter().map(|key| ((*key).to_owned(), json!({}))).collect();
            entry["items"] =
                json!({"type": "object", "properties": properties, "additionalProperties": false});
        }
        if let Some((_, keys)) = OBJECT_KEYS.iter().find(|(object, _)| *object == field) {
            entry["properties"] = keys.iter().map(|key| (*key, json!({}))).collect();
            entry["additionalProperties"] = false.into();
        }
        let parts: Vec<&str> = field[prefix.len()..].split('.').collect();
        insert(&mut spec, &parts, entry);
    }
    let mut metadata = json!({
        "name": {"type": "string"},
        "namespace": {"type": "string"},
        "labels": {"type": "object"},
        "annotations": {"type": "object"},
    });
    if kind == "SLO" {
        metadata["displayName"] = json!({"type": "string"});
    }
    // The server sets these. `get -o yaml` prints them, and `apply` ignores them.
    for key in super::SERVER_METADATA {
        metadata[key] = json!({"readOnly": true});
    }
    let mut properties = json!({
        "apiVersion": {"const": api},
        "kind": {"const": kind},
        "metadata": {
            "type": "object",
            "required": ["name"],
            "properties": metadata,
            "additionalProperties": false,
        },
        "spec": {"type": "object", "properties": spec, "additionalProperties": false},
    });
    for key in super::SERVER_KEYS {
        properties[key] = json!({"readOnly": true});
    }
    json!({
        "type": "object",
        "required": ["apiVersion", "kind", "metadata", "spec"],
        "properties": properties,
        "additionalProperties": false,
    })
}

/// Inserts a field's schema at its path, below the `properties` of its parents. An object with
/// documented fields rejects all other fields. List items are an exception: they may also have
/// undocumented fields.
fn insert(map: &mut Map<String, Value>, parts: &[&str], entry: Value) {
    match parts {
        [] => {}
        [last] => {
            map.insert((*last).to_owned(), entry);
        }
        [first, rest @ ..] => {
            let parent = map.entry(*first).or_insert_with(|| json!({"type": "object"}));
            let Some(mut parent) = parent.as_object_mut() else { return };
            if parent["type"] == "array" {
                let items = parent.entry("items").or_insert_with(|| json!({"type": "object"}));
                let Some(items) = items.as_object_mut() else { return };
                parent = items;
            } else {
                parent.insert("additionalProperties".to_owned(), false.into());
            }
            // A field such as `icmp.trace` is a boolean, or an object with options.
            if let Some(types) = parent["type"].as_array_mut()
                && !types.contains(&json!("object"))
            {
                types.push("object".into());
            }
            if let Some(properties) =
                parent.entry("properties").or_insert_with(|| json!({})).as_object_mut()
            {
                insert(properties, rest, entry);
            }
        }
    }
}
