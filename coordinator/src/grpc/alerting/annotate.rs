//! Handles annotations. An annotation announces a change to a monitored system, such as a deploy.
//! People and CI jobs send annotations over gRPC, or over HTTP if they have only `curl`.

use probity_coordinator_api::{self as api, Scope};
use probity_coordinator_node::Live;
use probity_core::State;
use probity_core::alerting::incidents;
use probity_core::annotations::{SUBJECT_KINDS, is_note};
use probity_proto::credentials::{self, hide_owned};
use probity_proto::v1::Annotate;
use probity_proto::v1::command::Op;
use probity_rpc::access::{ANNOTATE, Caller};
use probity_rpc::config::check_web_url;
use probity_rpc::v1::{AnnotateReply, AnnotateRequest};
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;

impl OperatorService {
    pub(crate) async fn take_annotation(
        &self,
        request: Request<AnnotateRequest>,
    ) -> Result<AnnotateReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.into_inner();
        let request_id = asked.request_id.clone();
        let annotation = checked(asked, &admitted)?;
        let namespace = annotation.namespace.clone();
        admitted.in_namespace(&namespace)?;
        if is_note(&annotation.subject) {
            self.must_have_incident(namespace.clone(), annotation.subject.clone()).await?;
        }
        let command = admitted.command(&request_id, Op::Annotate(annotation));
        let applied = self.node.propose(command).await.map_err(Status::from)?;
        Ok(AnnotateReply { name: applied.name, namespace })
    }

    async fn must_have_incident(&self, namespace: String, subject: String) -> Result<(), Status> {
        let missing = format!(
            "{subject} does not exist in namespace {namespace}: see `probity get incidents`"
        );
        let number = subject.strip_prefix("Incident/").and_then(|n| n.parse::<u64>().ok());
        let Some(number) = number.filter(|number| subject == format!("Incident/{number}")) else {
            return Err(Status::not_found(missing));
        };
        let own = namespace.clone();
        let is_recent =
            move |state: &State, _: &Live<'_>| incidents::find(state, &own, number).is_some();
        if self.node.query(is_recent).await? {
            return Ok(());
        }
        // A token that may only annotate has no right to read.
        let scope = Scope::of(&Caller::local(String::new()));
        let archived = api::incident(&self.node, &scope, namespace.clone(), number).await?;
        if !archived.is_ok_and(|found| found.asked.namespace == namespace) {
            return Err(Status::not_found(missing));
        }
        Ok(())
    }
}

/// Validates a request, and fills in its namespace. The error lists all problems.
fn checked(asked: AnnotateRequest, admitted: &Admitted) -> Result<Annotate, Status> {
    let mut problems = Vec::new();
    let text = one_line(&asked.text);
    if text.is_empty() {
        problems.push("text is missing: say what has changed, such as \"checkout v2\"".to_owned());
    }
    let subject = parse_subject(&asked.subject).unwrap_or_else(|problem| {
        problems.push(problem);
        String::new()
    });
    if !asked.url.is_empty() {
        problems.extend(check_web_url(&asked.url).err().map(|problem| format!("url: {problem}")));
    }
    if !problems.is_empty() {
        return Err(Status::invalid_argument(problems.join("; ")));
    }
    let namespace = match asked.namespace.as_str() {
        "" => only_namespace(admitted).unwrap_or_else(|| "default".to_owned()),
        _ => asked.namespace,
    };
    let author = one_line(&asked.author);
    // Viewers and receivers get both texts.
    let [text, rollback] =
        [text, one_line(&asked.rollback)].map(|text| hide_owned(text, credentials::Scope::Text));
    Ok(Annotate { namespace, subject, text, url: asked.url, rollback, author })
}

/// The sender's namespace, if the sender may annotate in exactly one.
fn only_namespace(admitted: &Admitted) -> Option<String> {
    let mut namespaces = admitted.caller.namespaces(ANNOTATE)?;
    namespaces.pop_first().filter(|_| namespaces.is_empty())
}

/// Length limit for the name of the object that an annotation refers to.
const NAME_BYTES_MAX: usize = 253;

pub(crate) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Parses the subject of an annotation: for example, `probe/web` becomes `Probe/web`. Does not
/// check that the subject exists, because a user may announce a deploy before creating the probe
/// for it.
fn parse_subject(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    let (kind, name) = text.split_once('/').unwrap_or((text, ""));
    let known = SUBJECT_KINDS.iter().find(|known| known.eq_ignore_ascii_case(kind));
    let is_name = !name.is_empty() && name.len() <= NAME_BYTES_MAX && !name.contains('/');
    match known {
        Some(kind) if is_name => Ok(format!("{kind}/{}", one_line(name))),
        _ => Err(format!(
            "invalid object {text:?}: expected Service/NAME, Probe/NAME, SLO/NAME or \
             Incident/NUMBER"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_of_an_annotation_has_a_kind_and_a_name() {
        for (text, parsed) in [
            ("", Some("")),
            ("service/checkout", Some("Service/checkout")),
            ("slo/web", Some("SLO/web")),
            ("Probe/web", Some("Probe/web")),
            ("incident/7", Some("Incident/7")),
            ("checkout", None),
            ("probe/shop/web", None),
            ("probe/", None),
            ("deployment/web", None),
        ] {
            assert_eq!(parse_subject(text).ok().as_deref(), parsed, "{text}");
        }
    }
}
