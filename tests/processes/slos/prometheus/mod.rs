//! Tests SLOs on metrics with a real Prometheus: their past, their present, and the checks at
//! `apply`.

mod idle;
mod labels;
mod past;
mod present;
mod server;

use serde_json::Value;

use crate::harness::{Client, CommandOutput};

/// The YAML of an SLO of 99 % in 30 days. `more` has further fields of its `spec`.
fn slo(name: &str, indicator: &str, objective: &str, more: &str) -> String {
    format!(
        "---\napiVersion: openslo/v1\nkind: SLO\nmetadata: {{name: {name}}}\nspec:\n  \
         service: shop\n  indicator: {{spec: {{{indicator}}}}}\n  \
         timeWindow: [{{duration: 30d, isRolling: true}}]\n  \
         objectives: [{{target: 0.99, {objective}}}]\n  {more}\n"
    )
}

fn metric(query: &str) -> String {
    format!("{{metricSource: {{type: Prometheus, spec: {{query: '{query}'}}}}}}")
}

/// An indicator whose `part` is `good` or `bad`.
fn ratio(part: &str, of_part: &str, of_total: &str) -> String {
    format!("ratioMetric: {{{part}: {}, total: {}}}", metric(of_part), metric(of_total))
}

/// Waits until the status of an SLO meets a condition, and returns it.
fn wait_status(client: &Client, name: &str, what: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    let args = ["get", "slo", name];
    client.wait_json(&format!("{name}: {what}"), &args, |slo| is_met(&slo["status"]))["status"]
        .take()
}

/// The good and the bad amount in the window.
fn amounts(status: &Value) -> [f64; 2] {
    ["good", "bad"].map(|key| status["amounts"][key].as_f64().unwrap_or(f64::NAN))
}

fn try_apply(client: &Client, dir: &std::path::Path, text: &str) -> CommandOutput {
    let file = dir.join("tried.yaml");
    std::fs::write(&file, text).expect("a file");
    client.run(&["apply", "-f", file.to_str().expect("a path")])
}
