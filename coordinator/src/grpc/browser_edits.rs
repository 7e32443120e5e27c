//! Handles the forms that save and delete a probe. They take the path of `apply` and `delete`, so
//! the review and the audit record are the same. The core refuses what a form may not change.

use probity_proto::ResourceKind;
use probity_proto::v1::{BrowserEdit, Resource, ResourceKey};
use probity_resources::owned_slo;
use probity_rpc::v1::*;
use tonic::{Request, Status};

use super::change_report::{key_of, problem_message};
use super::service::OperatorService;
use crate::auth::Admitted;

/// The name of the file in warnings.
const FILE: &str = "definition";
/// An error lists only the first problems, because it must fit into a header of gRPC.
const PROBLEMS_MAX: usize = 5;
const PROBLEM_CHARS_MAX: usize = 400;

impl OperatorService {
    /// Returns the caller, if this member leads and the caller has the role in `namespace`.
    pub(super) async fn admit_to<T>(
        &self,
        request: &Request<T>,
        namespace: &str,
    ) -> Result<Admitted, Status> {
        let admitted = Admitted::of(request)?;
        self.must_lead_or_hint().await?;
        admitted.in_namespace(namespace)?;
        Ok(admitted)
    }

    pub(super) async fn save_from_browser(
        &self,
        request: Request<SaveProbeRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        let probe = self
            .parse_one(&admitted, ResourceKind::Probe, &asked.namespace, &asked.definition)
            .await?;
        if !asked.name.is_empty() && asked.name != probe.name {
            return Err(Status::invalid_argument(format!(
                "metadata.name: expected {:?}: to rename a probe, add a new one and delete this",
                asked.name
            )));
        }
        let edit = BrowserEdit { key: Some(key_of(&probe)), updated_at_us: asked.updated_at_us };
        self.apply_edit(admitted, edit, asked.request_id, asked.definition).await
    }

    pub(super) async fn apply_edit(
        &self,
        admitted: Admitted,
        edit: BrowserEdit,
        request_id: String,
        text: String,
    ) -> Result<ApplyReply, Status> {
        let apply = ApplyRequest {
            request_id,
            files: vec![SourceFile { name: FILE.to_owned(), text }],
            default_namespace: edit.key.clone().unwrap_or_default().namespace,
            ..ApplyRequest::default()
        };
        accepted(self.apply_files(as_edit(apply, admitted, edit)).await?)
    }

    pub(super) async fn delete_from_browser(
        &self,
        request: Request<DeleteProbeRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = Admitted::of(&request)?;
        let DeleteProbeRequest { request_id, namespace, name, updated_at_us } =
            request.into_inner();
        let key = Some(ResourceKey { kind: ResourceKind::Probe.into(), namespace, name });
        let delete = DeleteRequest { request_id, key: key.clone(), ..DeleteRequest::default() };
        let edit = BrowserEdit { key, updated_at_us };
        accepted(self.delete_resource(as_edit(delete, admitted, edit)).await?)
    }

    /// Parses a text that must define one resource of this kind in `namespace`, and nothing else.
    pub(super) async fn parse_one(
        &self,
        admitted: &Admitted,
        kind: ResourceKind,
        namespace: &str,
        text: &str,
    ) -> Result<Resource, Status> {
        let file = probity_resources::SourceFile { name: FILE.to_owned(), text: text.to_owned() };
        let default_namespace = namespace.to_owned();
        let parse = move || probity_resources::parse(&[file], &default_namespace);
        let parsed =
            self.parsing.run(&admitted.caller.name, parse).await.map_err(Status::internal)?;
        refuse_problems(&parsed.problems.iter().map(problem_message).collect::<Vec<_>>())?;
        let mut written = parsed.resources.into_iter().map(|one| one.resource);
        let first = written.next().filter(|one| one.kind == kind && one.namespace == namespace);
        match first {
            // The parser adds the SLO of a probe that has `slo`.
            Some(one) if written.all(|slo| is_made_for(&slo, &one)) => Ok(one),
            _ => Err(Status::invalid_argument(format!(
                "expected exactly one document, of the kind {} and in namespace {namespace:?}",
                kind.name()
            ))),
        }
    }
}

/// The parser refuses two SLOs of one name, so no written SLO can pass for the one that it makes.
fn is_made_for(slo: &Resource, probe: &Resource) -> bool {
    let document: serde_json::Value =
        serde_json::from_str(&probe.document_json).unwrap_or_default();
    let has_objective = !document["spec"]["slo"].is_null();
    has_objective && slo.namespace == probe.namespace && owned_slo::owner(slo) == Some(&probe.name)
}

fn as_edit<T>(asked: T, mut admitted: Admitted, edit: BrowserEdit) -> Request<T> {
    admitted.browser_edit = Some(Box::new(edit));
    let mut request = Request::new(asked);
    request.extensions_mut().insert(admitted);
    request
}

fn accepted(reply: ApplyReply) -> Result<ApplyReply, Status> {
    refuse_problems(&reply.problems)?;
    Ok(reply)
}

/// Fails with one line for each problem, if there are any.
fn refuse_problems(problems: &[ProblemMessage]) -> Result<(), Status> {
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
