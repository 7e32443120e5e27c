//! Each error in a probe is reported with its position and a message that says how to correct it.

mod common_fields;
mod http;
mod other_kinds;
mod targets;

use probity_resources::{SourceFile, parse};

const HEAD: &str = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: test}\nspec:\n";

/// The problems of a probe with this YAML as its `spec`. Lines and columns count from the start of
/// that YAML.
pub(crate) fn problems(spec: &str) -> Vec<String> {
    let indented: String = spec.lines().map(|l| format!("  {l}\n")).collect();
    let parsed =
        parse(&[SourceFile { name: "p".to_owned(), text: format!("{HEAD}{indented}") }], "default");
    let line = |p: &probity_resources::Problem| {
        let hint = if p.hint.is_empty() { String::new() } else { format!(" ({})", p.hint) };
        format!("{}:{}: {}: {}{hint}", p.line - 4, p.column - 2, p.path, p.message)
    };
    parsed.problems.iter().map(line).collect()
}

#[track_caller]
pub(crate) fn check(spec: &str, expected: &[&str]) {
    assert_eq!(problems(spec), expected, "{spec}");
}

/// Builds a probe of type `kind` with `fields`, and asserts that it has the `expected` problems.
#[track_caller]
pub(crate) fn check_kind(kind: &str, fields: &str, expected: &[&str]) {
    check(
        &format!("target: http://a.test:1/\n{kind}: {{{fields}}}").replace(
            "http://a.test:1/",
            if kind == "http" { "http://a.test:1/" } else { "a.test:1" },
        ),
        expected,
    );
}
