//! Tests the conversion of experiments of Chaos Toolkit. Each case changes one place of a sample.

use probity_resources::chaostoolkit::{Options, import};
use serde_json::{Value, json};

const SAMPLE: &str = include_str!("experiment.yaml");

fn convert(old: &str, new: &str, options: &Options) -> Result<Vec<Value>, String> {
    assert!(SAMPLE.contains(old), "{old}");
    let imported = import("e", &SAMPLE.replacen(old, new, 1), options);
    imported.map(|imported| imported.documents).map_err(|problems| problems[0].to_string())
}

#[test]
fn action_and_rollback_become_one_step() {
    let documents = convert("", "", &Options::default()).expect("converted");

    assert_eq!(documents[0]["spec"]["target"], "http://127.0.0.1:8080/health?deep=a+b");
    let step = json!({
        "name": "stop-cache", "target": "host", "after": "2s", "for": "30s",
        "run": ["docker", "stop", "redis 1"], "undoBy": ["docker", "start", "redis 1"],
    });
    assert_eq!(documents[1]["spec"]["steps"], json!([step]));
    let up = json!([{"probe": documents[0]["metadata"]["name"], "verdict": "up"}]);
    assert_eq!(documents[1]["spec"]["steadyState"], up);
    assert_eq!(documents[1]["spec"]["expect"], up);
}

#[test]
fn tolerances_keep_their_meaning() {
    let body = |checks| json!({"status": ["200-599"], "body": checks});
    for (tolerance, expected) in [
        ("503", json!({"status": [503]})),
        ("[200, 204]", json!({"status": [200, 204]})),
        ("{type: range, target: status, range: [200, 204]}", json!({"status": ["200-204"]})),
        ("{type: regex, target: body, pattern: ok$}", body(json!([{"matches": "ok$"}]))),
        (
            "{type: jsonpath, target: body, path: $.a, expect: [false]}",
            body(
                json!([{"jsonPath": "$.a", "exists": true}, {"jsonPath": "$.a", "equals": false}]),
            ),
        ),
    ] {
        let documents = convert("[200, 204]", tolerance, &Options::default()).expect(tolerance);
        assert_eq!(documents[0]["spec"]["http"]["expect"], expected);
    }
}

#[test]
fn part_that_cannot_be_kept_is_refused_by_name() {
    let python = "type: python\n      module: m\n      func: f";
    for (old, new, expected) in [
        ("type: process", python, "e:24:7: activity \"stop cache\": cannot keep the Python"),
        ("stop '", "ps | stop '", "activity \"stop cache\": '|' needs a shell"),
        ("    pauses", "    background: true\n    pauses", "cache\": cannot keep \"background\""),
        ("timeout: 1.5", "method: post", "probe \"health\": cannot keep POST"),
        ("/health", "/$token", "probe \"health\": ${token} is a secret"),
        (", default: redis", "", "add --set cache=VALUE"),
        ("[200, 204]", "{type: probe}", "probe \"health\": cannot keep a tolerance of type probe"),
        ("[200, 204]", "{type: regex, target: body, pattern: (?=a)}", "probe \"health\": spec."),
        ("rollbacks:", "  - ref: stop cache\nrollbacks:", "rollback \"start cache\": a step has"),
        ("rollbacks:", "  - ref: health\nrollbacks:", "\"health\": cannot keep a probe outside"),
        ("rollbacks:", "rollback:", "cannot keep \"rollback\""),
        ("method:", "dry: actions\nmethod:", "cannot keep \"dry\""),
        ("method:", "controls: [{name: slack}]\nmethod:", "control \"slack\""),
        ("method:", "runtime: {rollbacks: {strategy: never}}\nmethod:", "strategy \"never\""),
    ] {
        let problem = convert(old, new, &Options::default()).expect_err(new);
        assert!(problem.contains(expected), "{new}: {problem}");
    }
}

#[test]
fn options_replace_values_and_leave_out_activities() {
    let values = [("cache".to_owned(), "valkey".to_owned())].into();
    let options = Options { values, skip: vec!["start cache".to_owned()] };

    let documents = convert("", "", &options).expect("converted");
    let misspelt = convert("name: start cache", "name: other", &options).expect_err("unused");

    assert_eq!(documents[1]["spec"]["steps"][0]["run"][2], "valkey 1");
    assert_eq!(documents[1]["spec"]["steps"][0]["undo"], "permanent");
    assert!(misspelt.contains("--skip \"start cache\": no activity"), "{misspelt}");
}

#[test]
fn titles_that_differ_give_names_that_differ() {
    let title = "Shop survives without its cache";
    let name = |new| {
        let documents = convert(title, new, &Options::default()).expect(new);
        documents[1]["metadata"]["name"].clone()
    };
    assert_eq!(name("No cache!"), "no-cache");
    assert_ne!(name(title), name("Shop survives without its queue"));
    assert_ne!(name("Кэш"), name("Очередь"));
}
