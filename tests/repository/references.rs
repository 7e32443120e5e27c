//! Generates metrics.md, commands.md and openapi.json in docs/reference/.
//!
//! `PROBITY_WRITE=1 cargo test --test repository references` writes the pages. Without
//! `PROBITY_WRITE`, the tests fail if a page is outdated.

use std::collections::BTreeSet;

use clap::{Arg, Command};
use probity_coordinator::{LEADER_METRICS, MEMBER_METRICS};
use probity_server::metrics::{Definition, MetricType};
use serde_json::Value;

use crate::generated::check;

const METRICS: &str = "\
# Metrics

Coordinators, probers and fault proxies serve `/metrics` in Prometheus's text format 0.0.4.
[Traces and metrics](telemetry.md) has their addresses, and the metrics for OpenTelemetry.
[Replace blackbox_exporter](blackbox.md) describes the metrics of `probity blackbox`.
";

/// The servers that export metrics: a heading, a remark, and the metrics.
const EXPORTERS: [(&str, &str, &[Definition]); 4] = [
    (
        "Each coordinator",
        "Scrape all coordinators, because any of them can become the leader.",
        MEMBER_METRICS,
    ),
    (
        "The leader",
        "Only the leader exports these metrics, so a sum over all members counts each one once. \
         Each check has three series for its verdict, and up to nine for each of its zones: 12 \
         for an HTTPS target in one zone. The latest run is the latest that a prober has \
         reported, and a zone without a current result has no series.",
        LEADER_METRICS,
    ),
    (
        "Each prober",
        "Run counts and durations are per probe, not per target. The series of a probe end 90 s \
         after its last run, once the prober no longer has it.",
        probity_prober::METRICS,
    ),
    (
        "The fault proxy",
        "The [API for Toxiproxy's clients](../how-to/proxy.md) serves these metrics.",
        probity_chaos::toxiproxy::METRICS,
    ),
];

const COMMANDS: &str = "\
# Commands

`probity COMMAND --help` shows the same text, with examples.
The exit code is 0 for success, 1 for a negative result, 2 for a usage error, and 3 if the cluster \
is unreachable or has no quorum.

Every command takes these options:
";

#[test]
fn page_shows_every_metric() {
    let mut page = METRICS.to_owned();
    for (heading, remark, metrics) in EXPORTERS {
        page += &format!("\n## {heading}\n\n{}\n\n", remark.replace(". ", ".\n"));
        page += "| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n";
        for Definition { name, kind, labels, help } in metrics {
            let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
            page += &format!("| `{name}` | {} | {} | {help} |\n", kind.as_str(), labels.join(", "));
        }
    }

    check("docs/reference/metrics.md", &page, "references");
}

#[test]
fn names_of_metrics_are_unique_and_only_counters_end_with_total() {
    let mut names = BTreeSet::new();
    for Definition { name, kind, .. } in EXPORTERS.iter().flat_map(|(.., metrics)| *metrics) {
        assert!(names.insert(name), "{name} is defined twice");
        assert_eq!(name.ends_with("_total"), matches!(kind, MetricType::Counter), "{name}");
    }
}

/// Deeper values of the OpenAPI document stay on one line, so a diff has one line for each field.
const OPENED_LEVELS: usize = 5;

#[test]
fn file_has_the_openapi_document() {
    let text = format_json(&probity_coordinator::openapi_document(), 0) + "\n";

    check("docs/reference/openapi.json", &text, "references");
}

fn format_json(value: &Value, level: usize) -> String {
    match value {
        Value::Object(fields) if level < OPENED_LEVELS && !fields.is_empty() => {
            let indent = "  ".repeat(level);
            let lines = fields.iter().map(|(key, inner)| {
                format!(
                    "{indent}  {}: {}",
                    Value::from(key.as_str()),
                    format_json(inner, level + 1)
                )
            });
            format!("{{\n{}\n{indent}}}", Vec::from_iter(lines).join(",\n"))
        }
        other => other.to_string(),
    }
}

#[test]
fn page_shows_every_command() {
    let mut root = probity::command_line().disable_help_subcommand(true);
    root.build();
    let mut page = COMMANDS.to_owned();
    page += &table(root.get_arguments().filter(|argument| argument.is_global_set()));
    for command in root.get_subcommands() {
        add_command("probity", command, "##", &mut page);
    }

    check("docs/reference/commands.md", &page, "references");
}

/// Adds a section for a command, and one for each of its subcommands.
fn add_command(parent: &str, command: &Command, heading: &str, page: &mut String) {
    if command.is_hide_set() {
        return;
    }
    let path = format!("{parent} {}", command.get_name());
    let about = command.get_long_about().or(command.get_about());
    let about = prose(&about.unwrap_or_else(|| panic!("{path} has no help")).to_string());
    *page +=
        &format!("\n{heading} {path}\n\n{}.\n", about.trim_end_matches('.').replace(". ", ".\n"));
    if !command.is_subcommand_required_set() {
        let usage = command.clone().render_usage().to_string();
        let usage: Vec<&str> =
            usage.lines().map(|l| l.trim_start_matches("Usage:").trim()).collect();
        *page += &format!("\n```\n{}\n```\n", usage.join("\n"));
    }
    let is_own =
        |a: &&Arg| !a.is_global_set() && !["help", "version"].contains(&a.get_id().as_str());
    *page += &table(command.get_arguments().filter(is_own));
    for inner in command.get_subcommands() {
        add_command(&path, inner, "###", page);
    }
}

/// A table of arguments, or nothing if there are none.
fn table<'a>(arguments: impl Iterator<Item = &'a Arg>) -> String {
    let rows: String = arguments.filter(|argument| !argument.is_hide_set()).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| Argument | Meaning |\n|---|---|\n{rows}") }
}

fn row(argument: &Arg) -> String {
    let short = argument.get_short().filter(|_| argument.get_long().is_some());
    let short = short.map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string);
    let mut meaning: Vec<String> = help.iter().map(|help| prose(help)).collect();
    let mut add = |what: &str, values: Vec<String>| {
        if !values.is_empty() && argument.get_action().takes_values() {
            meaning.push(format!("[{what}: `{}`]", values.join("`, `")));
        }
    };
    let values = argument.get_possible_values();
    add(
        "values",
        values.iter().filter(|v| !v.is_hide_set()).map(|v| v.get_name().into()).collect(),
    );
    add("default", argument.get_default_values().iter().map(|v| v.display().to_string()).collect());
    meaning.extend(argument.get_env().map(|name| format!("[env: `{}`]", name.display())));
    let cells = [format!("{short}`{argument}`"), meaning.join(" ")];
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

/// Turns a help text into one line of Markdown. Outside of code spans, `<` and `*` stay text.
fn prose(help: &str) -> String {
    let line = help.split_whitespace().collect::<Vec<_>>().join(" ");
    let escape = |(i, part): (usize, &str)| {
        if i % 2 == 0 { part.replace('<', "&lt;").replace('*', "\\*") } else { part.to_owned() }
    };
    line.split('`').enumerate().map(escape).collect::<Vec<_>>().join("`")
}
