//! The JSON Schema for editors and the parser accept the same documents.
//!
//! The test visits each field of the schema. It finds a valid document that uses the field, and
//! gives the field many right and wrong values. It also tries each pair of a mapping's keys. The
//! crate `jsonschema` and the parser judge each document. Each field also gets a planted
//! credential, which no message may show.

use std::collections::{BTreeMap, BTreeSet};

use jsonschema::Validator;
use probity_resources::{Parsed, SourceFile, json_schema, parse};
use serde_json::{Value, json};

/// Errors that a JSON Schema cannot find, because they concern what is inside a text, or how
/// several values relate. The schema may accept a document that has only these.
const BEYOND_SCHEMA: &[&str] = &[
    // The schema accepts any value in the fields that a server sets.
    "this is a viewer's copy",
    // The target can stand in `target`, in `targets` or in the section of the kind.
    "invalid URL \"\"",
    "invalid address \"\"",
    "the target is the server",
    // Whether a condition is complete depends on a slash in its `alert`.
    "is not a condition",
    // Guards and the steady state share one definition.
    "is not a steady state",
    "without TLS, anyone on the path",
    "but the run ends after",
    "this maintenance changes nothing",
    "the short window must be",
    "is below minVersion",
    "is also set in with",
    "does not fit the values",
    "so failOn has no effect",
    // Which alerts a probe can have depends on its kind.
    "only a command or a domain warns",
    "only a ping probe counts packets",
    "invalid domain",
    "is empty or too long (expected 1 to 200 bytes)",
    // What a comparison takes, and whether null is one, depends on the keys beside it.
    "is not a short text",
    "expected exactly one comparison",
    // The schema has one type for all flags.
    "errorPage: can only be false",
    // What an objective needs depends on its SLO.
    "either to the SLO, or to each of its objectives",
    "the budgeting method",
    // With gt, a threshold of 0 is valid.
    "a burn rate of 0 always fires",
];

/// Values for required fields where the schema's examples do not fit together.
fn seed(kind: &str) -> Value {
    match kind {
        "BurnRatePolicy" => {
            json!({"rules": [{"name": "a", "burnRate": 2, "long": "1h", "short": "5m"}]})
        }
        "Probe" => json!({"http": {"url": "https://example.com/"}}),
        "SLO" => {
            let source = json!({"metricSource": {"type": "probity", "spec": {"probe": "web"}}});
            json!({
                "service": "a",
                "indicator": {"spec": {"ratioMetric": {"good": source, "total": source}}},
                "timeWindow": [{"duration": "7d", "isRolling": true}],
                "objectives": [{"target": 0.9}],
            })
        }
        "SLI" => indicators().remove(0),
        "Maintenance" => json!({"selector": {"names": ["a"]}, "schedule": {"duration": "1h"}}),
        "StatusPage" => json!({"title": "Shop", "services": [{"name": "A", "probes": ["a"]}]}),
        "Scenario" => json!({
            "steps": [{"name": "a", "fault": "a", "target": "a", "for": "5m"}],
            "expect": [{"alert": "web/fast", "fires": "never"}],
        }),
        _ => json!({}),
    }
}

/// An indicator of each form. One key more or less does not turn one into another.
fn indicators() -> Vec<Value> {
    let runs = json!({"metricSource": {"type": "probity", "spec": {"probe": "web"}}});
    let query = json!({"metricSource": {"type": "Prometheus", "spec": {"query": "up"}}});
    vec![
        json!({"ratioMetric": {"good": runs, "total": runs}}),
        json!({"ratioMetric": {"good": query, "total": query}}),
        json!({"ratioMetric": {"bad": query, "total": query}}),
        json!({"ratioMetric": {"raw": query, "rawType": "success"}}),
        json!({"thresholdMetric": query}),
    ]
}

/// Further forms of an SLO's `spec`, each with the pointer to the part that is special.
fn slo_forms() -> Vec<(Value, &'static str)> {
    let objective = json!({"target": 0.9, "op": "lt", "value": 1});
    let sliced = json!({"target": 0.9, "timeSliceTarget": 0.9, "timeSliceWindow": 1});
    let by_name = json!({"service": "a", "indicatorRef": "a", "objectives": [sliced]});
    let composite = |indicator: &Value| {
        let objective = with(&objective, "", "indicator", indicator);
        json!({"service": "a", "objectives": [objective]})
    };
    let mut forms = vec![
        (with(&by_name, "", "budgetingMethod", &json!("Timeslices")), "/objectives/0"),
        (composite(&json!({"spec": indicators()[0]})), "/objectives/0"),
    ];
    // The seed has the first indicator.
    for spec in indicators().into_iter().skip(1) {
        let indicator = json!({"spec": spec});
        let plain = json!({"service": "a", "indicator": indicator, "objectives": [objective]});
        forms.push((plain, "/indicator/spec"));
        forms.push((composite(&indicator), "/objectives/0/indicator/spec"));
    }
    forms
}

/// Further forms of a probe's `spec`, as in [`slo_forms`].
fn probe_forms() -> Vec<(Value, &'static str)> {
    let drill = with(&seed("Probe"), "", "drill", &json!({"accept": {"slow": "a"}}));
    let plugin = json!({"command": {"name": "a"}, "alerts": [{"warningFor": "1m"}]});
    let icmp = json!({"host": "example.com", "count": 20});
    let ping = json!({"icmp": icmp, "alerts": [{"lossAbove": "2%"}]});
    let mesh = json!({"icmp": {}, "targets": {"probers": {}}});
    vec![(drill, "/drill"), (plugin, "/alerts/0"), (ping, "/alerts/0"), (mesh, "/targets")]
}

struct Comparison {
    validator: Validator,
    wrong: BTreeSet<String>,
    excuses_used: BTreeSet<&'static str>,
    documents: usize,
    /// For each field, whether a valid document with it was found.
    used: BTreeMap<String, bool>,
}

fn parsed(document: &Value) -> Parsed {
    parse(&[SourceFile { name: "x.json".to_owned(), text: document.to_string() }], "default")
}

fn is_valid(document: &Value) -> bool {
    parsed(document).problems.is_empty()
}

/// A copy of the document in which the mapping at `pointer` has one more entry.
fn with(document: &Value, pointer: &str, key: &str, value: &Value) -> Value {
    let mut document = document.clone();
    document.pointer_mut(pointer).expect(pointer)[key] = value.clone();
    document
}

fn properties(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    schema["properties"].as_object().into_iter().flatten()
}

/// Whether the schema is that of a mapping whose keys the user chooses.
fn is_map(schema: &Value) -> bool {
    schema["additionalProperties"].is_object()
}

/// Values that follow the schema. For a mapping: its required keys, then also each other key.
fn samples(schema: &Value) -> Vec<Value> {
    let has_type = |name: &str| schema["type"] == name || schema["type"][0] == name;
    if schema["properties"].is_object() {
        let required = schema["required"].as_array().expect("required keys");
        let (required, optional): (Vec<_>, Vec<_>) =
            properties(schema).partition(|(key, _)| required.contains(&json!(key)));
        let first = |(key, schema): (&String, _)| (key.clone(), samples(schema).remove(0));
        let least = Value::Object(required.into_iter().map(first).collect());
        let larger = optional.into_iter().map(first).map(|(k, value)| with(&least, "", &k, &value));
        std::iter::once(least.clone()).chain(larger).collect()
    } else if schema["items"].is_object() {
        samples(&schema["items"]).into_iter().map(|item| json!([item])).collect()
    } else if is_map(schema) {
        samples(&schema["additionalProperties"]).into_iter().map(|v| json!({"a": v})).collect()
    } else if let Some(all) = schema["enum"].as_array().or(schema["examples"].as_array()) {
        all.clone()
    } else if let Some(all) = schema["anyOf"].as_array() {
        all.iter().flat_map(samples).collect()
    } else if has_type("boolean") {
        vec![json!(true), json!(false)]
    } else if has_type("integer") || has_type("number") {
        vec![schema.get("minimum").cloned().unwrap_or(json!(1))]
    } else if has_type("object") {
        vec![json!({"type": "object"})]
    } else if has_type("null") {
        vec![Value::Null]
    } else {
        vec![json!("a")]
    }
}

/// Right and wrong values for a field whose value `good` is valid.
fn trials(schema: &Value, good: &Value) -> Vec<Value> {
    let mut all = vec![json!(null), json!(true), json!(3), json!(-1), json!(0.5), json!("")];
    all.extend([json!("Off"), json!("? ?"), json!([]), json!({}), json!([good])]);
    all.extend(samples(schema).into_iter().filter(|value| !value.is_object()));
    all.extend(good.as_u64().map(|number| json!(format!("0x{number:x}"))));
    for (limit, beyond) in [("minimum", -1), ("maximum", 1), ("exclusiveMaximum", 1)] {
        all.extend(schema[limit].as_i64().into_iter().flat_map(|n| [json!(n), json!(n + beyond)]));
    }
    if let Some(item) = good.get(0) {
        all.push(item.clone());
        all.extend(trials(&schema["items"], item).into_iter().map(|item| json!([item])));
        let max = schema["maxItems"].as_u64().filter(|max| *max < 1_000);
        all.extend(max.map(|max| json!(vec![item; max as usize + 1])));
    }
    if let Some(value) = good.get("a").filter(|_| is_map(schema)) {
        all.push(json!({"? ?": value}));
        all.extend(trials(&schema["additionalProperties"], value).iter().map(|v| json!({"a": v})));
        let max = schema["maxProperties"].as_u64().expect("a limit");
        all.push((0..=max).map(|i| (format!("a{i}"), value.clone())).collect());
    }
    all
}

/// The pointer from a field's value to the mapping in it, and the schema of that mapping.
fn inner(schema: &Value) -> Option<(&'static str, &Value)> {
    let all = [("", schema), ("/0", &schema["items"]), ("/a", &schema["additionalProperties"])];
    all.into_iter().find(|(_, schema)| schema["properties"].is_object())
}

impl Comparison {
    /// Records a difference between the parser and the schema. `is_text` excuses the schema if the
    /// parser refuses what is inside the text at `pointer`.
    fn judge(&mut self, document: &Value, pointer: &str, is_text: bool) {
        self.documents += 1;
        let (parsed, is_accepted) = (parsed(document), self.validator.is_valid(document));
        let shown = || format!("{pointer} in {}", document["spec"]);
        // A spelling with a warning, such as null for a text, is right for neither.
        if !is_accepted && parsed.problems.is_empty() && parsed.warnings.is_empty() {
            self.wrong.insert(format!("only the parser accepts {}", shown()));
        }
        for problem in parsed.problems.iter().filter(|_| is_accepted && !is_text) {
            match BEYOND_SCHEMA.iter().find(|excuse| problem.to_string().contains(**excuse)) {
                Some(excuse) => self.excuses_used.insert(excuse),
                None => {
                    self.wrong.insert(format!("only the schema accepts {}: {problem}", shown()))
                }
            };
        }
    }

    /// Compares the judgements for the mapping at `pointer`, which is valid in `document`.
    fn visit(&mut self, document: &Value, pointer: &str, schema: &Value) {
        self.judge(&with(document, pointer, "unknown", &json!(1)), pointer, false);
        // The documents to which a field can be added: with each other key, or without one.
        let mut contexts = vec![document.clone()];
        for key in document.pointer(pointer).and_then(Value::as_object).expect(pointer).keys() {
            let mut smaller = document.clone();
            smaller.pointer_mut(pointer).and_then(Value::as_object_mut).expect(pointer).remove(key);
            self.judge(&smaller, pointer, false);
            contexts.push(smaller);
        }
        let mut untried: Vec<_> = properties(schema).collect();
        let mut accepted: Vec<(&String, Value)> = Vec::new();
        for _ in 0..2 {
            untried.retain(|(key, field)| {
                let present = document.pointer(&format!("{pointer}/{key}")).cloned();
                let values: Vec<Value> = present.into_iter().chain(samples(field)).collect();
                let mut all = contexts.iter().flat_map(|c| values.iter().map(move |v| (c, v)));
                let Some((context, good)) = all.find(|(c, v)| is_valid(&with(c, pointer, key, v)))
                else {
                    return true;
                };
                self.visit_field(context, pointer, key, field, good);
                accepted.push((key, good.clone()));
                false
            });
            let firsts = properties(schema).map(|(key, field)| (key, samples(field).remove(0)));
            let all: Vec<_> = accepted.iter().cloned().chain(firsts).collect();
            let add = |c| all.iter().map(move |(key, value)| with(c, pointer, key, value));
            contexts = contexts.iter().flat_map(add).take(200).collect();
        }
        for (key, _) in properties(schema) {
            let field = format!("{}{pointer}/{key}", document["kind"]);
            *self.used.entry(field).or_default() |= untried.iter().all(|(other, _)| *other != key);
        }
        for (i, (key, value)) in accepted.iter().enumerate() {
            let one = with(document, pointer, key, value);
            for (key, value) in &accepted[i..] {
                self.judge(&with(&one, pointer, key, value), pointer, false);
            }
        }
    }

    /// Errors and warnings reach the logs of CI, so they must not quote a credential.
    fn plant_credentials(&mut self, context: &Value, at: &str, key: &str) {
        for scheme in ["https", "htps"] {
            let url = format!("{scheme}://anna:Planted1x@a.test/p?token=Planted2x");
            for value in [json!(url), json!([url]), json!({"a": url})] {
                let Parsed { problems, warnings, .. } = parsed(&with(context, at, key, &value));
                let all = problems.iter().chain(&warnings).map(|one| format!("{one:?}"));
                self.wrong.extend(all.filter(|text| text.to_lowercase().contains("planted")));
            }
        }
    }

    fn visit_field(&mut self, context: &Value, at: &str, key: &str, schema: &Value, good: &Value) {
        let pointer = format!("{at}/{key}");
        let items = &schema["items"];
        let leaves =
            [schema, &schema["else"], items, &items["else"], &schema["additionalProperties"]];
        let is_format = |leaf: &Value| leaf["examples"].is_array() && leaf["pattern"].is_null();
        for value in trials(schema, good) {
            let single = value.get(0).or(value.get("a")).unwrap_or(&value);
            let is_text =
                leaves.into_iter().any(is_format) && !(single.is_array() || single.is_object());
            self.judge(&with(context, at, key, &value), &pointer, is_text);
        }
        self.plant_credentials(context, at, key);
        if let Some((below, schema)) = inner(schema) {
            self.visit(&with(context, at, key, good), &format!("{pointer}{below}"), schema);
        }
    }
}

#[test]
fn schema_and_parser_accept_the_same_documents() {
    let schema = json_schema();
    let mut comparison = Comparison {
        validator: jsonschema::validator_for(&schema).expect("a valid JSON Schema"),
        wrong: BTreeSet::new(),
        excuses_used: BTreeSet::new(),
        documents: 0,
        used: BTreeMap::new(),
    };
    for kind in schema["oneOf"].as_array().expect("the kinds") {
        let fields = &kind["properties"];
        let name = fields["kind"]["const"].as_str().expect("a name");
        let version = &fields["apiVersion"]["const"];
        let mut document = json!({"apiVersion": version, "kind": name, "metadata": {"name": "a"}});
        let specs = [seed(name)].into_iter().chain(samples(&fields["spec"]));
        let mut valid = specs.filter(|spec| is_valid(&with(&document, "", "spec", spec)));
        document["spec"] = valid.next().unwrap_or_else(|| panic!("{name} needs a seed"));
        for part in ["metadata", "spec"] {
            comparison.visit(&document, &format!("/{part}"), &fields[part]);
        }
        let forms = match name {
            "SLO" => slo_forms(),
            "Probe" => probe_forms(),
            "SLI" => indicators().into_iter().skip(1).map(|spec| (spec, "")).collect(),
            _ => Vec::new(),
        };
        for (spec, pointer) in forms {
            let part = pointer.split('/').skip(1).fold(&fields["spec"], |schema, key| match key {
                "0" => &schema["items"],
                key => &schema["properties"][key],
            });
            comparison.visit(&with(&document, "", "spec", &spec), &format!("/spec{pointer}"), part);
        }
        // One key more or less does not turn one form of a step or an expectation into another.
        if let Some(expect) = fields["spec"]["properties"].get("expect") {
            let fault = &document["spec"]["steps"][0];
            for form in [
                json!({"name": "b", "gate": "Ready?"}),
                json!({"name": "b", "parallel": [fault]}),
                json!({"name": "b", "check": ["a"], "target": "a"}),
            ] {
                let document = with(&document, "/spec", "steps", &json!([form]));
                let step = &fields["spec"]["properties"]["steps"]["items"];
                comparison.visit(&document, "/spec/steps/0", step);
            }
            let verdict = json!({"probe": "web", "verdict": "up"});
            let moves = json!({"target": "a", "movesWithin": "5s"});
            let query = json!({"promql": "up", "above": 0});
            let other = json!({"promql": "up", "below": 1});
            for form in [verdict, moves, query, other, json!({"slo": "web", "budgetSpent": "1%"})] {
                let document = with(&document, "/spec", "expect", &json!([form]));
                comparison.visit(&document, "/spec/expect/0", &expect["items"]);
            }
        }
    }

    // Guards and the steady state share one definition.
    comparison.used.remove("\"Scenario\"/spec/steadyState/0/downFor");
    let unused = comparison.used.iter().filter(|(_, is_used)| !**is_used);
    let unused = unused.map(|(field, _)| format!("no valid use of {field}"));
    let wrong: Vec<String> = comparison.wrong.into_iter().chain(unused).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert_eq!(comparison.excuses_used, BEYOND_SCHEMA.iter().copied().collect());
    assert!(comparison.documents > 10_000, "only {} documents", comparison.documents);
}
