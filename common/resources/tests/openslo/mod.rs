//! The kinds of OpenSLO v1: what they are converted to, their errors and their warnings.

mod alerts;
mod documents;
mod indicators;
mod objectives;

use probity_proto::v1::SloSpec;
use probity_proto::v1::resource::Spec;
use probity_resources::{Parsed, Problem, SourceFile, parse};

const MINUTE_US: u64 = 60_000_000;
const DAY_US: u64 = 1_440 * MINUTE_US;
const RUNS: &str = "{metricSource: {type: probity, spec: {probe: web}}}";
const QUERY: &str = "{metricSource: {type: Prometheus, spec: {query: up}}}";

fn parsed_text(text: &str) -> Parsed {
    parse(&[SourceFile { name: "a".to_owned(), text: text.to_owned() }], "default")
}

fn parsed(kind: &str, spec: &str) -> Parsed {
    let is_own = matches!(kind, "BurnRatePolicy" | "Scenario");
    let version = if is_own { "probity/v1" } else { "openslo/v1" };
    parsed_text(&format!(
        "apiVersion: {version}\nkind: {kind}\nmetadata: {{name: a}}\nspec: {{{spec}}}\n"
    ))
}

/// Checks that each message begins with its expected text, after the file and the position.
#[track_caller]
fn assert_messages(found: &[Problem], expected: &[&str], input: &str) {
    let line = |p: &Problem| format!("{}: {} ({})", p.path, p.message, p.hint);
    let found: Vec<String> = found.iter().map(line).collect();
    let is_same = found.len() == expected.len()
        && found.iter().zip(expected).all(|(found, expected)| found.starts_with(expected));
    assert!(is_same, "{input}\nfound {found:#?}\nexpected {expected:#?}");
}

/// Converts a `spec` that gets exactly these warnings if it is stored already.
#[track_caller]
fn lowered(kind: &str, spec: &str, warnings: &[&str]) -> Spec {
    let mut parsed = parsed(kind, spec);
    assert_messages(&parsed.problems, &[], spec);
    parsed.warnings.extend(parsed.resources[0].problems_if_new());
    assert_messages(&parsed.warnings, warnings, spec);
    parsed.resources.remove(0).resource.spec.expect("a spec")
}

#[track_caller]
fn slo(fields: &str, warnings: &[&str]) -> SloSpec {
    match lowered("SLO", &format!("service: shop, {fields}"), warnings) {
        Spec::Slo(slo) => slo,
        other => panic!("not an SLO: {other:?}"),
    }
}

/// Checks that a `spec` gets exactly one message.
#[track_caller]
fn assert_error(kind: &str, spec: &str, expected: &str) {
    assert_messages(&parsed(kind, spec).problems, &[expected], spec);
}

/// The key `indicator` with a ratio of one metric to itself.
fn ratio_of(metric: &str) -> String {
    format!("indicator: {{spec: {{ratioMetric: {{good: {metric}, total: {metric}}}}}}}")
}
