//! The JSON Schema for editors accepts the same keys as the parser.

use std::collections::BTreeSet;

use probity_resources::{SourceFile, json_schema, parse};
use serde_json::{Value, json};

/// A key that no object accepts. It does not resemble a real key, so the parser's hint lists all
/// valid keys instead of suggesting one.
const UNKNOWN: &str = "qqqqqqqqqqqq";
/// The path element that stands for any item of a list.
const ITEM: &str = "[]";
/// The places in a resource where an object can take several forms, each with its own keys. For
/// example, an item of `spec.expect` can be about an alert or a probe. The test does not require
/// the parser to report an unknown key in these places.
const WITH_VARIANTS: [&str; 1] = ["spec.expect.[]"];
/// Keys that the parser recognises only to report that they are unsupported or in the wrong place.
const UNSUPPORTED: [&str; 2] = ["indicatorRef", "maxDuration"];

/// Parses a resource that has `key` in the object at `path`. If the parser does not know the key,
/// returns the hint of its error.
fn hint_if_unknown(kind: &Value, path: &[&str], key: &str) -> Option<String> {
    let mut document = json!({key: 1});
    // These keys are valid only beside a source of targets.
    if path == ["spec", "targets"] && ["key", "labels", "max"].contains(&key) {
        document["fileSD"] = json!({"files": ["a.json"]});
    }
    for key in path.iter().rev() {
        document = if *key == ITEM { json!([document]) } else { json!({*key: document}) };
    }
    document["apiVersion"] = kind["properties"]["apiVersion"]["const"].clone();
    document["kind"] = kind["properties"]["kind"]["const"].clone();
    if path != ["metadata"] {
        document["metadata"] = json!({"name": "x"});
    }
    let file = SourceFile { name: "x.json".to_owned(), text: document.to_string() };
    let problems = parse(&[file], "default").problems;
    let is_about_key = |text: &str| text.contains("unknown") && text.contains(&format!("{key:?}"));
    problems.into_iter().find(|p| is_about_key(&p.message)).map(|p| p.hint)
}

/// The keys that the parser names as valid at a path. `None` if it accepts any key there.
fn parser_keys(kind: &Value, path: &[&str]) -> Option<BTreeSet<String>> {
    let hint = hint_if_unknown(kind, path, UNKNOWN)?;
    let keys = hint.strip_prefix("known here: ").expect("a list of keys");
    Some(keys.split(", ").map(str::to_owned).collect())
}

/// Compares the schema's keys with the parser's keys, for the object at `path` and the objects
/// below it. Each object must reject unknown keys. Adds the differences to `wrong`, and returns the
/// number of objects compared.
fn compare(kind: &Value, schema: &Value, path: &mut Vec<String>, wrong: &mut Vec<String>) -> usize {
    let Some(properties) = schema["properties"].as_object() else { return 0 };
    let keys: Vec<&str> = path.iter().map(String::as_str).collect();
    let shown = format!("{} {}", kind["properties"]["kind"]["const"], path.join("."));
    if schema["additionalProperties"] != false {
        wrong.push(format!("{shown} accepts unknown keys"));
    }
    match parser_keys(kind, &keys) {
        None if WITH_VARIANTS.contains(&path.join(".").as_str()) => {}
        None => wrong.push(format!("{shown}: the parser did not report an unknown key")),
        Some(known) => {
            let lacks = |key: &&String| {
                !properties.contains_key(*key) && !UNSUPPORTED.contains(&key.as_str())
            };
            wrong.extend(known.iter().filter(lacks).map(|key| format!("{shown} lacks {key:?}")));
            // The parser also accepts keys that it does not name, such as `status`.
            let others =
                properties.keys().filter(|key| hint_if_unknown(kind, &keys, key).is_some());
            wrong.extend(others.map(|key| format!("{shown} has {key:?}, but the parser does not")));
        }
    }
    let mut count = 1;
    for (key, field) in properties {
        path.push(key.clone());
        count += compare(kind, field, path, wrong);
        if field["items"]["additionalProperties"] == false {
            path.push(ITEM.to_owned());
            count += compare(kind, &field["items"], path, wrong);
            path.pop();
        }
        path.pop();
    }
    count
}

#[test]
fn schema_has_the_keys_of_the_parser_and_no_others() {
    let schema = json_schema();
    let (mut wrong, mut objects) = (Vec::new(), 0);
    for kind in schema["oneOf"].as_array().expect("the kinds") {
        objects += compare(kind, kind, &mut Vec::new(), &mut wrong);
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(objects > 60, "only {objects} objects were compared");
}
