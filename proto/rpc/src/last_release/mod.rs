//! The last release has a method for each kind of resource that a form writes.
//!
//! Its members and commands call these methods, and the functions `from_...` convert their
//! requests. In the other direction, [`save_resource`] and [`remove_resource`] repeat a call with
//! the old method if the leader does not know the new one.

use probity_proto::ResourceKind;
use tonic::client::GrpcService;
use tonic::codegen::{Body, Bytes, StdError};
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Extensions, Request, Response, Status};

use crate::v1::operator_client::OperatorClient;
use crate::v1::{ApplyReply, RemovalRequest, SaveResourceRequest, SaveStatusPageRequest};

/// Converts the request of `SaveProbe`.
pub fn from_save_probe(asked: SaveResourceRequest) -> SaveResourceRequest {
    SaveResourceRequest { kind: ResourceKind::Probe.into(), ..asked }
}

/// Converts the request of `SaveStatusPage`.
pub fn from_save_status_page(asked: SaveStatusPageRequest) -> SaveResourceRequest {
    let SaveStatusPageRequest { request_id, namespace, definition, updated_at_us } = asked;
    let kind = ResourceKind::StatusPage.into();
    SaveResourceRequest {
        request_id,
        namespace,
        definition,
        name: String::new(),
        updated_at_us,
        kind,
    }
}

/// Converts the request of a method that deletes a resource of one kind.
pub fn from_removal(
    kind: ResourceKind,
    request: Request<RemovalRequest>,
) -> Request<RemovalRequest> {
    request.map(|asked| RemovalRequest { kind: kind.into(), ..asked })
}

/// Calls `SaveResource`, or the method of the last release for this kind.
pub async fn save_resource<T>(
    mut client: OperatorClient<T>,
    request: Request<SaveResourceRequest>,
) -> Result<Response<ApplyReply>, Status>
where
    T: GrpcService<tonic::body::Body>,
    T::ResponseBody: Body<Data = Bytes> + Send + 'static,
    <T::ResponseBody as Body>::Error: Into<StdError> + Send,
{
    let (headers, _, asked) = request.into_parts();
    let unknown = match client.save_resource(with(&headers, asked.clone())).await {
        Err(status) if status.code() == Code::Unimplemented => status,
        result => return result,
    };
    match ResourceKind::from_name(&asked.kind) {
        Some(ResourceKind::Probe) => client.save_probe(with(&headers, asked)).await,
        Some(ResourceKind::StatusPage) => {
            let SaveResourceRequest { request_id, namespace, definition, updated_at_us, .. } =
                asked;
            let asked = SaveStatusPageRequest { request_id, namespace, definition, updated_at_us };
            client.save_status_page(with(&headers, asked)).await
        }
        _ => Err(unknown),
    }
}

/// Calls `RemoveResource`, or the method of the last release for this kind.
pub async fn remove_resource(
    mut client: OperatorClient<Channel>,
    request: Request<RemovalRequest>,
) -> Result<Response<ApplyReply>, Status> {
    let (headers, _, asked) = request.into_parts();
    let unknown = match client.remove_resource(with(&headers, asked.clone())).await {
        Err(status) if status.code() == Code::Unimplemented => status,
        result => return result,
    };
    let kind = ResourceKind::from_name(&asked.kind);
    let request = with(&headers, asked);
    match kind {
        Some(ResourceKind::Probe) => client.delete_probe(request).await,
        Some(ResourceKind::StatusPage) => client.delete_status_page(request).await,
        Some(ResourceKind::Maintenance) => client.cancel_maintenance(request).await,
        Some(ResourceKind::Receiver) => client.remove_receiver(request).await,
        _ => Err(unknown),
    }
}

/// The headers name the user on whose behalf a member calls, so each attempt needs them.
fn with<T>(headers: &MetadataMap, asked: T) -> Request<T> {
    Request::from_parts(headers.clone(), Extensions::new(), asked)
}
