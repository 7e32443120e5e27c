//! Deletes resources that `up` itself has created in the namespace `default`.

use probity_proto::ResourceKind;
use probity_proto::v1::ResourceKey;
use probity_rpc::v1::DeleteRequest;

use crate::Fail;
use crate::client::api::{Api, request_id};

/// Deletes a resource, and keeps its history. Fails if another resource needs it.
pub(super) async fn delete(api: &mut Api, kind: ResourceKind, name: &str) -> Result<(), Fail> {
    let key = ResourceKey {
        kind: kind.name().to_owned(),
        namespace: api.namespace.clone(),
        name: name.to_owned(),
    };
    let request =
        DeleteRequest { request_id: request_id(), key: Some(key), ..DeleteRequest::default() };
    let reply = api.call(async |mut c| c.delete(request.clone()).await).await?;
    reply.problems.first().map_or(Ok(()), |problem| Err(Fail::no(problem.message.clone())))
}
