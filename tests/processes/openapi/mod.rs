//! Checks real responses against the OpenAPI document that the coordinator serves.

mod system;

use serde_json::{Value, json};

use system::System;

const JSON: &str = "application/json";

#[test]
fn document_describes_the_response_of_each_route() {
    let system = &System::start();
    let document = system.get("/api/v1/openapi.json");
    let paths = document["paths"].as_object().expect("paths");
    let check = |operation: &Value, method: &str, path: &str, body: &str, expected: u16| {
        let (status, answer) = system.request(method, path, body);
        assert_eq!(status, expected, "{method} {path}: {answer}");
        let responses = &operation["responses"];
        let response = responses.get(status.to_string()).unwrap_or(&responses["default"]);
        let schema = &response["content"][JSON]["schema"];
        assert_valid(&document, schema, &serde_json::from_str(&answer).expect("JSON"), path);
    };
    for (template, item) in paths {
        if let Some(get) = item.get("get") {
            for path in examples(system, template) {
                check(get, "GET", &path, "", 200);
            }
        }
        if let Some(post) = item.get("post") {
            check(post, "POST", template, "{}", 400);
        }
    }
    let (path, body) = ("/api/v1/annotations", json!({"text": "v3", "for": "Probe/web"}));
    let post = &paths[path]["post"];
    assert_valid(&document, &post["requestBody"]["content"][JSON]["schema"], &body, path);
    check(post, "POST", path, &body.to_string(), 201);
    let probe = r#"{"apiVersion": "probity/v1", "kind": "Probe", "metadata": {"name": "by-http"},
        "spec": {"target": "http://127.0.0.1:1/"}}"#;
    for path in ["/api/v1/apply", "/api/v1/delete", "/api/v1/apply"] {
        check(&paths[path]["post"], "POST", path, probe, 200);
    }
    for status in [200, 404] {
        let delete = &paths["/api/v1/probes/{namespace}/{name}"]["delete"];
        check(delete, "DELETE", "/api/v1/probes/default/by-http", "", status);
    }
}

/// The paths for a template such as `/api/v1/probes/{namespace}/{name}`: one for each object.
fn examples(system: &System, template: &str) -> Vec<String> {
    let Some((start, _)) = template.split_once("/{") else { return vec![template.to_owned()] };
    let kind = match start.trim_start_matches("/api/v1/") {
        "history" => "probes",
        "budget" | "compliance" | "sensitivity" | "verification" => "slos",
        kind => kind,
    };
    let list = system.get(&format!("/api/v1/{kind}"));
    let objects = list["items"].as_array().expect(start).iter();
    let path = |object: &Value| {
        let names = ["namespace", "name"].map(|key| object["metadata"][key].as_str());
        [Some(start)].into_iter().chain(names).flatten().collect::<Vec<_>>().join("/")
    };
    let paths: Vec<String> = objects.map(path).collect();
    assert!(!paths.is_empty(), "the system has nothing for {template}");
    paths
}

fn assert_valid(document: &Value, schema: &Value, value: &Value, path: &str) {
    let reference = schema["$ref"].as_str().expect("a named schema");
    let schema = json!({"$ref": reference, "components": document["components"]});
    let options = jsonschema::draft202012::options().should_validate_formats(true);
    let validator = options.build(&schema).expect("a valid schema");
    let errors: Vec<String> =
        validator.iter_errors(value).map(|e| format!("{}: {e}", e.instance_path())).collect();
    assert!(errors.is_empty(), "{path}: {errors:#?}");
    assert!(!validator.is_valid(&json!([])), "the schema for {path} accepts anything");
}
