//! Parses the one document of a form, and puts its problems into words.

use probity_proto::ResourceKind;
use probity_proto::v1::Resource;
use probity_resources::{Problem, SourceFile, owned_slo};
use probity_rpc::v1::ProblemMessage;
use serde_json::{Value, json};
use tonic::Status;

/// The name of the file in warnings.
pub(crate) const FILE: &str = "definition";
/// An error lists only the first problems, because it must fit into a header of gRPC.
const PROBLEMS_MAX: usize = 5;
const PROBLEM_CHARS_MAX: usize = 400;

pub(crate) fn problem_message(p: &Problem) -> ProblemMessage {
    ProblemMessage {
        file: p.file.clone(),
        line: p.line,
        column: p.column,
        path: p.path.clone(),
        message: p.message.clone(),
        hint: p.hint.clone(),
        referrer: None,
    }
}

/// Parses a text that must define one resource of this kind, and nothing else.
pub(crate) fn one(kind: ResourceKind, namespace: &str, text: &str) -> Result<Resource, Status> {
    let file = SourceFile { name: FILE.to_owned(), text: text.to_owned() };
    let parsed = probity_resources::parse(&[file], namespace);
    refuse_problems(&parsed.problems.iter().map(problem_message).collect::<Vec<_>>())?;
    let mut written = parsed.resources.into_iter().map(|one| one.resource);
    match written.next() {
        // The parser adds the SLO of a probe that has `slo`.
        Some(one) if one.kind == kind && written.all(|slo| is_made_for(&slo, &one)) => Ok(one),
        _ => Err(Status::invalid_argument(format!(
            "expected exactly one document, of the kind {kind}"
        ))),
    }
}

/// The document of a probe, as it would be stored.
pub(crate) fn probe(text: &str) -> Result<Value, Status> {
    Ok(document_of(&one(ResourceKind::Probe, "default", text)?))
}

pub(crate) fn document_of(resource: &Resource) -> Value {
    serde_json::from_str(&resource.document_json).unwrap_or_default()
}

/// The parser refuses two SLOs of one name, so no written SLO can pass for the one that it makes.
fn is_made_for(slo: &Resource, probe: &Resource) -> bool {
    let has_objective = !document_of(probe)["spec"]["slo"].is_null();
    has_objective && slo.namespace == probe.namespace && owned_slo::owner(slo) == Some(&probe.name)
}

/// Fails with one line for each problem, if there are any.
pub(crate) fn refuse_problems(problems: &[ProblemMessage]) -> Result<(), Status> {
    if problems.is_empty() {
        return Ok(());
    }
    let mut lines: Vec<String> = problems.iter().take(PROBLEMS_MAX).map(describe).collect();
    if problems.len() > PROBLEMS_MAX {
        lines.push(format!("and {} more problems", problems.len() - PROBLEMS_MAX));
    }
    Err(Status::invalid_argument(lines.join("\n")))
}

fn describe(problem: &ProblemMessage) -> String {
    let ProblemMessage { line, column, path, message, hint, .. } = problem;
    let place = match (line, path.as_str()) {
        _ if problem.referrer.is_some() => String::new(),
        (_, "") => format!("line {line}, column {column}: "),
        // A document that is made from the fields of a form has only one line.
        (0 | 1, _) => format!("{path}: "),
        _ => format!("line {line}, {path}: "),
    };
    let hint = if hint.is_empty() { String::new() } else { format!(" ({hint})") };
    probity_proto::text::shorten(&format!("{place}{message}{hint}"), PROBLEM_CHARS_MAX)
}

/// The name of a resource, from the words that a person has typed.
pub(crate) fn name_of(typed: &str) -> String {
    typed.trim().to_lowercase().replace(' ', "-")
}

/// The text of a document that the fields of a form have made.
pub(crate) fn text_of(kind: ResourceKind, metadata: Value, spec: Value) -> String {
    let document = json!({
        "apiVersion": "probity/v1", "kind": kind.name(), "metadata": metadata, "spec": spec
    });
    probity_proto::text::json_safe(&format!("{document}\n"))
}
