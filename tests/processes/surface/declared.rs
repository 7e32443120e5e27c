//! The parts of the surface that the code declares: clap's tree, the schema of resources, the
//! definitions of configuration files, and the protobuf descriptors.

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
