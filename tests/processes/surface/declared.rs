//! The parts of the surface that the code declares: clap's tree, the schema of resources, the
//! definitions of configuration files and metrics, the OpenAPI document, and the protobuf
//! descriptors.

use protox::prost_reflect::{DescriptorPool, Kind, MessageDescriptor};
use serde_json::Value;

use super::{Lines, root};

pub(super) fn commands() -> Lines {
    let mut lines = Lines::new();
    add_command("probity", &probity::command_line(), &mut lines);
    lines
}

fn add_command(path: &str, command: &clap::Command, lines: &mut Lines) {
    lines.insert(path.to_owned());
    let mut position = 0;
    for argument in command.get_arguments().filter(|argument| !argument.is_hide_set()) {
        let long = argument.get_long().into_iter();
        let long = long.chain(argument.get_all_aliases().unwrap_or_default());
        let mut names: Vec<String> = long.map(|name| format!("--{name}")).collect();
        names.extend(argument.get_short().map(|letter| format!("-{letter}")));
        if argument.is_positional() {
            position += 1;
            names.push(format!("<{position}>"));
        }
        let takes_value = argument.get_action().takes_values() && !argument.is_positional();
        for name in &names {
            lines.insert(format!("{path} {name}{}", if takes_value { " VALUE" } else { "" }));
        }
        let values = argument.get_possible_values().into_iter();
        lines.extend(values.map(|value| format!("{path} {}={}", names[0], value.get_name())));
        let variable = argument.get_env().map(|name| name.display());
        lines.extend(variable.map(|name| format!("{path} {} from ${name}", names[0])));
    }
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        for name in std::iter::once(inner.get_name()).chain(inner.get_all_aliases()) {
            add_command(&format!("{path} {name}"), inner, lines);
        }
    }
}

/// `common/resources/tests/schema.rs` checks that the schema has exactly the keys of the parser.
pub(super) fn resources() -> Lines {
    let mut lines = Lines::new();
    for kind in probity_resources::json_schema()["oneOf"].as_array().expect("the kinds") {
        let word = |key: &str| kind["properties"][key]["const"].as_str().expect(key);
        add_schema(&format!("{} {}", word("apiVersion"), word("kind")), kind, &mut lines);
    }
    lines
}

fn add_schema(path: &str, schema: &Value, lines: &mut Lines) {
    for (key, inner) in schema["properties"].as_object().into_iter().flatten() {
        lines.insert(format!("{path}.{key}"));
        add_schema(&format!("{path}.{key}"), inner, lines);
        add_schema(&format!("{path}.{key}[]"), &inner["items"], lines);
    }
}

pub(super) fn configuration() -> Lines {
    let files = [
        probity_coordinator::config::docs(),
        probity_prober::config::docs(),
        probity_runner::docs(),
        probity_host_faults::docs(),
    ];
    files.into_iter().flatten().map(|(path, ..)| path.to_string()).collect()
}

/// Also has the metrics that a server exports only during a rare trouble.
pub(super) fn metrics() -> Lines {
    let mut lines = Lines::new();
    for (server, metrics) in [
        ("Coordinator", probity_coordinator::MEMBER_METRICS),
        ("Coordinator", probity_coordinator::LEADER_METRICS),
        ("Prober", probity_prober::METRICS),
        ("Proxy", probity_chaos::toxiproxy::METRICS),
    ] {
        for metric in metrics {
            let name = format!("{server} {}", metric.name);
            lines.insert(format!("{name} {}", metric.kind.as_str()));
            lines.extend(metric.labels.iter().map(|label| format!("{name}{{{label}}}")));
        }
    }
    lines
}

/// The operations and types of an OpenAPI document. Unlike an answer, it has every optional field.
pub(super) fn api(document: &Value) -> Lines {
    let mut lines = Lines::new();
    for (name, schema) in entries(&document["components"]["schemas"]) {
        add_type(name, schema, &mut lines);
    }
    for (path, item) in entries(&document["paths"]) {
        for (method, operation) in entries(item) {
            let route = format!("{} {path}", method.to_uppercase());
            for parameter in items(&operation["parameters"]).filter(|p| p["in"] == "query") {
                lines.insert(format!("{route}?{}=", parameter["name"].as_str().expect("a name")));
            }
            let answers =
                entries(&operation["responses"]).filter(|(status, _)| *status != "default");
            for (part, body) in answers.chain([("body", &operation["requestBody"])]) {
                let schema = &body["content"]["application/json"]["schema"];
                add_type(&format!("{route} {part}"), schema, &mut lines);
            }
        }
    }
    lines
}

fn entries(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn add_type(path: &str, schema: &Value, lines: &mut Lines) {
    if schema.is_null() {
        return;
    }
    let types = items(&schema["type"]).chain([&schema["type"], &schema["$ref"]]);
    for name in types.filter_map(Value::as_str) {
        lines.insert(format!("{path} {}", name.trim_start_matches("#/components/schemas/")));
    }
    let words = items(&schema["enum"]).chain(schema.get("const"));
    lines.extend(words.map(|word| format!("{path} = {word}")));
    for (key, field) in entries(&schema["properties"]) {
        if field.get("type").or(field.get("$ref")).is_none() {
            lines.insert(format!("{path}.{key}"));
        }
        add_type(&format!("{path}.{key}"), field, lines);
    }
    add_type(&format!("{path}[]"), &schema["items"], lines);
    add_type(&format!("{path}.*"), &schema["additionalProperties"], lines);
    for part in ["allOf", "anyOf", "oneOf"].into_iter().flat_map(|key| items(&schema[key])) {
        add_type(path, part, lines);
    }
}

pub(super) fn rpcs() -> Lines {
    let folders = ["proto/rpc/schema", "proto/schema"].map(|folder| root().join(folder));
    let set = protox::compile(["api.proto"], folders).expect("the schema compiles");
    let pool = DescriptorPool::from_file_descriptor_set(set).expect("a valid schema");
    let mut lines = Lines::new();
    for method in pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()) {
        let stream = |is_stream| if is_stream { "stream " } else { "" };
        lines.insert(format!(
            "rpc {}({}{}) returns ({}{})",
            method.full_name(),
            stream(method.is_client_streaming()),
            method.input().name(),
            stream(method.is_server_streaming()),
            method.output().name()
        ));
        add_message(&method.input(), &mut lines);
        add_message(&method.output(), &mut lines);
    }
    lines
}

fn add_message(message: &MessageDescriptor, lines: &mut Lines) {
    for field in message.fields() {
        let many = if field.is_list() { "repeated " } else { "" };
        let kind = format!("{:?}", field.kind()).replace("probity.v1.", "");
        let name = field.full_name().trim_start_matches("probity.v1.");
        if !lines.insert(format!("field {name} = {} {many}{kind}", field.number())) {
            return;
        }
        if let Kind::Message(inner) = field.kind() {
            add_message(&inner, lines);
        } else if let Kind::Enum(values) = field.kind() {
            let values = values.values();
            lines.extend(values.map(|v| format!("value {kind}.{} = {}", v.name(), v.number())));
        }
    }
}
