//! Converts an experiment of Chaos Toolkit to a Scenario and its Probes.
//!
//! HTTP probes of the hypothesis become Probes, and process actions become steps with `run`. The
//! conversion is whole, or it fails and names each part that it cannot keep. Notes say where the
//! result behaves differently.

mod hypothesis;
mod method;
mod reader;

use probity_input::{Node, tree};
use probity_proto::API_VERSION;
use serde_json::{Value, json};

use crate::problem::Problem;
pub use reader::Options;
use reader::{Reader, Refusal, given, required, scenario_name};

const KEYS: &[&str] = &[
    "title",
    "description",
    "version",
    "tags",
    "contributions",
    "extensions",
    "configuration",
    "secrets",
    "steady-state-hypothesis",
    "method",
    "rollbacks",
    "runtime",
];

/// A converted experiment.
#[derive(Debug, Clone)]
pub struct Imported {
    /// The Probes, and then the Scenario.
    pub documents: Vec<Value>,
    /// How they differ from the experiment, and what they need to run.
    pub notes: Vec<String>,
}

/// Converts the `text` of a `file`, in JSON or YAML.
pub fn import(file: &str, text: &str, options: &Options) -> Result<Imported, Vec<Problem>> {
    let problem = |Refusal { place: (line, column), message }| Problem {
        file: file.to_owned(),
        line,
        column,
        message,
        ..Problem::default()
    };
    let root = parse_one(text).map_err(|refusal| vec![problem(refusal)])?;
    let mut reader = Reader::new(&root, options);
    match convert(&root, &mut reader) {
        Ok(documents) if reader.refusals.is_empty() => {
            return Ok(Imported { documents, notes: reader.notes });
        }
        Ok(_) => {}
        Err(refusal) => reader.refusals.push(refusal),
    }
    reader.refusals.sort_by_key(|refusal| refusal.place);
    reader.refusals.dedup();
    Err(reader.refusals.into_iter().map(problem).collect())
}

fn parse_one(text: &str) -> Result<Node, Refusal> {
    let documents = tree::parse(text, &mut tree::Remaining::default())
        .map_err(|e| Refusal { place: (e.line, e.column), message: e.message })?;
    match documents.as_slice() {
        [one] => Ok(one.clone()),
        [] => Err(Refusal { place: (1, 1), message: "the file has no experiment".to_owned() }),
        [_, second, ..] => Err(Refusal::at(second, "expected one experiment in a file")),
    }
}

fn convert<'e>(root: &'e Node, reader: &mut Reader<'e>) -> Result<Vec<Value>, Refusal> {
    let title = reader::text(required(root, "title")?)?;
    required(root, "method")?;
    reader.check_keys(root, KEYS);
    let name = scenario_name(title);
    let is_continuous = is_continuous(root, reader)?;
    let probes = hypothesis::probes(root, &name, reader)?;
    let mut method = method::read(root, reader)?;
    let up: Vec<Value> = probes.iter().map(|p| json!({"probe": p.name, "verdict": "up"})).collect();
    let mut spec = json!({"targets": {method::TARGET: {"max": 1}}});
    if let Some(interval_us) = probes.iter().map(|probe| probe.interval_us).max() {
        spec["steadyState"] = json!(up);
        // Chaos Toolkit checks the hypothesis before it rolls back.
        if is_continuous || method.has_rollback() {
            spec["expect"] = json!(up);
            method.hold_at_least(interval_us.saturating_mul(hypothesis::RUNS_MIN), reader);
            if !is_continuous {
                reader.note("the probes must be up during the whole fault, not only at its end");
            }
        }
    } else {
        reader.note("the scenario checks nothing: add steadyState and expect");
    }
    method.write(&mut spec);
    reader.check_options();
    let mut scenario = json!({
        "apiVersion": API_VERSION,
        "kind": "Scenario",
        "metadata": {"name": name, "annotations": {"title": title}},
        "spec": spec,
    });
    if let Some(description) = given(root, "description") {
        scenario["metadata"]["annotations"]["description"] = reader::text(description)?.into();
    }
    if reader.refusals.is_empty() {
        reader::check_document(root, &scenario)?;
    }
    for key in ["tags", "contributions", "extensions"] {
        if given(root, key).is_some() {
            reader.note(format!("{key} are left out"));
        }
    }
    Ok(probes.into_iter().map(|probe| probe.document).chain([scenario]).collect())
}

/// Reads `runtime`, and returns whether the hypothesis must also hold during the method.
fn is_continuous(root: &Node, reader: &mut Reader<'_>) -> Result<bool, Refusal> {
    let Some(runtime) = given(root, "runtime") else { return Ok(false) };
    reader.check_keys(runtime, &["hypothesis", "rollbacks"]);
    let mut is_continuous = false;
    for (key, other) in [("hypothesis", "continuously"), ("rollbacks", "always")] {
        let Some(part) = given(runtime, key) else { continue };
        reader.check_keys(part, &["strategy"]);
        let Some(node) = given(part, "strategy") else { continue };
        let strategy = reader::text(node)?;
        if !["default", other].contains(&strategy) {
            let message =
                format!("cannot keep the strategy {strategy:?} of {key}: only default or {other}");
            reader.refusals.push(Refusal::at(node, message));
        }
        is_continuous |= strategy == "continuously";
    }
    Ok(is_continuous)
}
