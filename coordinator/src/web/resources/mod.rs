//! Applies and deletes resources over HTTP. Each route calls the gRPC method of `probity apply` or
//! `probity delete` on the leader, so the roles, the review and the audit record are the same.
//!
//! These routes are for programs, and a web page cannot use them. They read no cookie, and refuse a
//! request that a browser has marked as its own. They also need a method or a content type that a
//! browser sends to another origin only with CORS permission, which this server never gives.

mod answers;
pub(super) mod options;
mod upload;

use answers::{bad_request, refusal};
use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::{HeaderMap, Method, Uri, header};
use axum::response::Response;
use axum::routing::{delete, post};
use options::{ApplyOptions, DeleteOneOptions, DeleteOptions};
use probity_api::ErrorCode;
use probity_coordinator_api::PREFIX;
use probity_proto::ResourceKind;
use probity_proto::v1::{Resource, ResourceKey};
use probity_rpc::MESSAGE_BYTES_MAX;
use probity_rpc::client::request_id;
use probity_rpc::v1::operator_server::Operator;
use probity_rpc::v1::{ApplyRequest, DeleteRequest, SourceFile};
use probity_server::listen::Link;
use probity_server::web::{authorization, unauthenticated};
use tonic::Code;
pub(super) use upload::MEDIA_TYPES;

use super::errors::error;
use super::shared::Shared;
use crate::auth::Admitted;
use crate::auth::forward::Sender;

pub(super) const APPLY: &str = "/api/v1/apply";
pub(super) const DELETE: &str = "/api/v1/delete";
/// The name that problems have for the request's body.
const FILE: &str = "body";
/// `curl -d @FILE` joins all lines, which turns a file that begins with a comment into a comment.
const NO_RESOURCES: &str = "the body has no resources (curl: --data-binary @FILE, not -d)";

type Author = (Admitted, Sender);

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route(APPLY, post(apply))
        .route(DELETE, post(delete_listed))
        .route("/api/v1/{*path}", delete(delete_one))
}

/// Whether a request is for one of these routes.
pub(super) fn handles(method: &Method, path: &str) -> bool {
    method == Method::POST && [APPLY, DELETE].contains(&path)
        || method == Method::DELETE && key_of(path).is_some()
}

/// The resource at `/api/v1/KIND/NAMESPACE/NAME`.
fn key_of(path: &str) -> Option<ResourceKey> {
    let parts: Vec<&str> = path.strip_prefix(PREFIX)?.split('/').collect();
    let [plural, namespace, name] = parts[..] else { return None };
    let kind = ResourceKind::ALL.into_iter().find(|kind| kind.plural() == plural)?;
    Some(ResourceKey { kind: kind.into(), namespace: namespace.to_owned(), name: name.to_owned() })
}

/// Checks that the sender is a program that may call `method` of the gRPC API.
async fn admit(
    shared: &Shared,
    method: &str,
    link: &Link,
    headers: &HeaderMap,
) -> Result<Author, Response> {
    if headers.contains_key(header::ORIGIN) || headers.contains_key("sec-fetch-site") {
        let why = "a web page cannot change resources: send neither Origin nor Sec-Fetch-Site";
        return Err(error(ErrorCode::Forbidden, why.to_owned()));
    }
    let (path, shown) = (format!("/probity.v1.Operator/{method}"), authorization(headers));
    match shared.gate.admit(&path, Some(link), shown, None).await {
        Ok((admitted, link)) => {
            Ok((admitted, Sender { link, authorization: shown.map(str::to_owned) }))
        }
        Err(e)
            if e.code() == Code::Unauthenticated && shown.is_none() && link.certified.is_none() =>
        {
            Err(unauthenticated(
                "a client certificate or a token with the role operator is required",
            ))
        }
        Err(status) => Err(refusal(&status)),
    }
}

async fn apply(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    request: Request,
) -> Result<Response, Response> {
    let author = admit(&shared, "Apply", &link, request.headers()).await?;
    let options = options::parse(request.uri()).and_then(ApplyOptions::into_request);
    let options = options.map_err(bad_request)?;
    let (text, _permit) = upload::read(request, &author.0.caller.name).await?;
    let (files, dry_run) = (vec![SourceFile { name: FILE.to_owned(), text }], options.dry_run);
    let call = shared.operator.change_over_http(
        author,
        ApplyRequest { request_id: request_id(), files, ..options },
        |request| shared.operator.apply(request),
        |leader, request| async move {
            leader.max_decoding_message_size(MESSAGE_BYTES_MAX).apply(request).await
        },
    );
    let reply = call.await.map_err(|status| refusal(&status))?;
    if reply.changes.is_empty() && reply.problems.is_empty() {
        return Err(bad_request(NO_RESOURCES));
    }
    Ok(answers::of_reply(reply, dry_run))
}

async fn delete_listed(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    request: Request,
) -> Result<Response, Response> {
    let author = admit(&shared, "Delete", &link, request.headers()).await?;
    let DeleteOptions { namespace, purge } = options::parse(request.uri()).map_err(bad_request)?;
    let caller = &author.0.caller.name;
    let (text, _permit) = upload::read(request, caller).await?;
    let parse = move || {
        let file = probity_resources::SourceFile { name: FILE.to_owned(), text };
        let parsed = probity_resources::parse(&[file], &namespace);
        let key = |Resource { kind, namespace, name, .. }| ResourceKey { kind, namespace, name };
        let keys: Vec<_> = parsed.resources.into_iter().map(|one| key(one.resource)).collect();
        (keys, parsed.problems)
    };
    let parsed = shared.operator.parsing.run(caller, parse).await;
    let (keys, problems) = parsed.map_err(|why| error(ErrorCode::Unavailable, why))?;
    if !problems.is_empty() {
        return Err(answers::of_problems(problems));
    }
    delete_keys(&shared, author, keys, purge).await
}

async fn delete_one(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let author = admit(&shared, "Delete", &link, &headers).await?;
    let DeleteOneOptions { purge } = options::parse(&uri).map_err(bad_request)?;
    delete_keys(&shared, author, Vec::from_iter(key_of(uri.path())), purge).await
}

async fn delete_keys(
    shared: &Shared,
    author: Author,
    keys: Vec<ResourceKey>,
    purge: bool,
) -> Result<Response, Response> {
    let mut keys = keys.into_iter();
    let key = Some(keys.next().ok_or_else(|| bad_request(NO_RESOURCES))?);
    let call = shared.operator.change_over_http(
        author,
        DeleteRequest { request_id: request_id(), key, purge, more: keys.collect() },
        |request| shared.operator.delete(request),
        |leader, request| async move {
            leader.max_decoding_message_size(MESSAGE_BYTES_MAX).delete(request).await
        },
    );
    Ok(answers::of_reply(call.await.map_err(|status| refusal(&status))?, false))
}
