//! What the forms that write resources share. They take the path of `apply` and `delete`, so the
//! review and the audit record are the same. The core refuses what a form may not change.

use probity_core::resource_key;
use probity_proto::ResourceKind;
use probity_proto::v1::{BrowserEdit, Resource};
use probity_rpc::v1::*;
use tonic::{Request, Status};

use super::change_report::key_of;
use crate::auth::Admitted;
use crate::drafts::parse::{self, FILE, refuse_problems};
use crate::grpc::service::OperatorService;

impl OperatorService {
    /// Returns the caller, if this member leads and the caller has the role in `namespace`.
    pub(crate) async fn admit_to<T>(
        &self,
        request: &Request<T>,
        namespace: &str,
    ) -> Result<Admitted, Status> {
        let admitted = Admitted::of(request)?;
        self.must_lead_or_hint().await?;
        admitted.in_namespace(namespace)?;
        Ok(admitted)
    }

    pub(crate) async fn find(
        &self,
        kind: ResourceKind,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Resource>, Status> {
        let key = resource_key(kind.name(), namespace, name);
        Ok(self.node.query(move |state, _| state.resources.get(&key).cloned()).await?)
    }

    pub(crate) async fn must_find(
        &self,
        kind: ResourceKind,
        namespace: &str,
        name: &str,
    ) -> Result<Resource, Status> {
        let missing =
            || Status::not_found(format!("no {kind} {name:?} in namespace {namespace:?}"));
        self.find(kind, namespace, name).await?.ok_or_else(missing)
    }

    pub(crate) async fn apply_edit(
        &self,
        mut admitted: Admitted,
        edit: BrowserEdit,
        request_id: String,
        text: String,
    ) -> Result<ApplyReply, Status> {
        let namespace = edit.key.clone().unwrap_or_default().namespace;
        admitted.browser_edit = Some(Box::new(edit));
        self.apply_text(admitted, namespace, request_id, text).await
    }

    pub(crate) async fn apply_text(
        &self,
        admitted: Admitted,
        default_namespace: String,
        request_id: String,
        text: String,
    ) -> Result<ApplyReply, Status> {
        let files = vec![SourceFile { name: FILE.to_owned(), text }];
        let apply = ApplyRequest { request_id, files, default_namespace, ..Default::default() };
        accepted(self.apply_files(request_of(admitted, apply)).await?)
    }

    /// Deletes a resource, and in the same change a `companion` that was made for it.
    pub(crate) async fn delete_with(
        &self,
        admitted: Admitted,
        request_id: &str,
        resource: &Resource,
        companion: Option<&Resource>,
    ) -> Result<ApplyReply, Status> {
        let delete = DeleteRequest {
            request_id: request_id.to_owned(),
            key: Some(key_of(resource)),
            more: companion.into_iter().map(key_of).collect(),
            purge: false,
        };
        accepted(self.delete_resource(request_of(admitted, delete)).await?)
    }

    /// Parses a text that must define one resource of this kind in `namespace`, and nothing else.
    pub(crate) async fn parse_one(
        &self,
        admitted: &Admitted,
        kind: ResourceKind,
        namespace: &str,
        text: &str,
    ) -> Result<Resource, Status> {
        let [default_namespace, text] = [namespace, text].map(str::to_owned);
        let parse = move || parse::one(kind, &default_namespace, &text);
        let one =
            self.parsing.run(&admitted.caller.name, parse).await.map_err(Status::internal)??;
        if one.namespace != namespace {
            let why = format!("expected exactly one document, in namespace {namespace:?}");
            return Err(Status::invalid_argument(why));
        }
        Ok(one)
    }
}

/// Limits a caller to this version of a resource, and to resources that a form has written.
pub(crate) fn editing(mut admitted: Admitted, shown: &Resource) -> Admitted {
    let edit = BrowserEdit { key: Some(key_of(shown)), updated_at_us: shown.updated_at_us };
    admitted.browser_edit = Some(Box::new(edit));
    admitted
}

pub(crate) fn request_of<T>(admitted: Admitted, asked: T) -> Request<T> {
    let mut request = Request::new(asked);
    request.extensions_mut().insert(admitted);
    request
}

fn accepted(reply: ApplyReply) -> Result<ApplyReply, Status> {
    refuse_problems(&reply.problems)?;
    Ok(reply)
}
