//! What the routes for small changes share: they admit the sender as for a method of the gRPC API,
//! read a JSON body, and call that method on the leader.

use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, post};
use probity_api::{Changed, ErrorCode};
use probity_proto::ResourceKind;
use probity_rpc::client::request_id;
use probity_rpc::last_release;
use probity_rpc::v1::operator_server::Operator;
use probity_rpc::v1::{ApplyReply, RemovalRequest, SaveResourceRequest};
use probity_server::listen::Link;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use tonic::{Code, Status};
use tower_http::timeout::TimeoutLayer;

use super::cookies::credential;
use super::errors::error;
use super::login;
use super::shared::Shared;
use crate::auth::Admitted;
use crate::auth::forward::Sender;

/// A route for POST.
pub(super) struct Post {
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
    /// The schema of the request's body.
    pub(super) body: fn(&mut SchemaGenerator) -> Schema,
    pub(super) handler: MethodRouter<Shared>,
}

pub(super) fn route<C: Change>(path: &'static str, summary: &'static str) -> Post {
    let timeout = TimeoutLayer::with_status_code(StatusCode::GATEWAY_TIMEOUT, C::TIMEOUT);
    let handler = post(handle::<C>).layer(timeout);
    Post { path, summary, body: SchemaGenerator::subschema_for::<C>, handler }
}

pub(super) type Author = (Admitted, Sender);

/// The body of a request that changes something.
pub(super) trait Change: DeserializeOwned + JsonSchema + Send + 'static {
    /// The equivalent method of the gRPC API. The sender needs the same roles as for that method.
    const METHOD: &str;
    /// The name of this kind of change, and an example body, for error messages.
    const EXAMPLE: (&str, &str);
    /// The error message for a sender without a credential.
    const CREDENTIAL: &str = "a client certificate or a login is required \
        (`probity token create NAME --role ROLE` makes a token)";
    /// How long the request may take.
    const TIMEOUT: Duration = Duration::from_secs(10);

    fn make(self, on: &Shared, by: Author) -> impl Future<Output = Result<Changed, Status>> + Send;
}

/// Admits the sender of a request as for a method of the gRPC API.
pub(super) async fn admit(
    shared: &Shared,
    method: &str,
    link: &Link,
    headers: &HeaderMap,
) -> Result<Author, Status> {
    let method = format!("/probity.v1.Operator/{method}");
    let authorization = credential(headers);
    let (admitted, link) =
        shared.gate.admit(&method, Some(link), authorization.as_deref(), None).await?;
    Ok((admitted, Sender { link, authorization }))
}

async fn handle<C: Change>(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    headers: HeaderMap,
    body: String,
) -> Response {
    let author = match admit(&shared, C::METHOD, &link, &headers).await {
        Ok(author) => author,
        Err(status) if status.code() == Code::Unauthenticated => {
            return login::refuse(&headers, C::CREDENTIAL);
        }
        Err(status) => return refusal(&status),
    };
    let change: C = match serde_json::from_str(&body) {
        Ok(change) => change,
        Err(e) => {
            let (name, example) = C::EXAMPLE;
            let why = format!("invalid {name}: {e}; expected for example {example}");
            return error(ErrorCode::BadRequest, why);
        }
    };
    match change.make(&shared, author).await {
        Ok(body) => (StatusCode::CREATED, Json(body)).into_response(),
        Err(status) => refusal(&status),
    }
}

/// Calls a method of the gRPC API on the leader, which may be this member.
macro_rules! on_leader {
    ($shared:ident.$method:ident($asked:expr, $author:expr)) => {
        $shared.operator.change_over_http(
            $author,
            $asked,
            |request| $shared.operator.$method(request),
            |mut leader, request| async move { leader.$method(request).await },
        )
    };
}
pub(super) use on_leader;

/// Saves a resource on the leader, with the limits of a form.
pub(super) async fn save(
    on: &Shared,
    by: Author,
    asked: SaveResourceRequest,
) -> Result<ApplyReply, Status> {
    let here = |request| on.operator.save_resource(request);
    on.operator.change_over_http(by, asked, here, last_release::save_resource).await
}

/// Deletes a resource on the leader, with the limits of a form. `version` is the one that the form
/// has shown, or 0 for a kind that no form edits.
pub(super) async fn remove(
    on: &Shared,
    by: Author,
    kind: ResourceKind,
    namespace: String,
    name: String,
    version: i64,
) -> Result<Changed, Status> {
    let message = Some(format!("Deleted {name}."));
    let kind = kind.into();
    let asked =
        RemovalRequest { request_id: request_id(), namespace, name, updated_at_us: version, kind };
    let here = |request| on.operator.remove_resource(request);
    let reply =
        on.operator.change_over_http(by, asked, here, last_release::remove_resource).await?;
    Ok(Changed { message, notes: reply.notes, ..Changed::default() })
}

pub(super) fn refusal(status: &Status) -> Response {
    let code = match status.code() {
        Code::InvalidArgument | Code::FailedPrecondition => ErrorCode::BadRequest,
        Code::NotFound => ErrorCode::NotFound,
        Code::Unauthenticated => ErrorCode::Unauthenticated,
        Code::PermissionDenied => ErrorCode::Forbidden,
        Code::Unimplemented => {
            let why = "finish the upgrade first: the leader runs an earlier release";
            return error(ErrorCode::Unavailable, why.to_owned());
        }
        _ => ErrorCode::NoQuorum,
    };
    error(code, status.message().to_owned())
}
