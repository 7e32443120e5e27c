//! Reads a request's body with resources, within limits of size, time and concurrency.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::body::HttpBody;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::Response;
use probity_api::ErrorCode;
use probity_server::keyed_limit::{KeyedLimit, Permit};
use tokio_stream::StreamExt;

use super::answers::bad_request;
use crate::web::errors::error;

/// An HTML form cannot send any of these types.
pub(crate) const MEDIA_TYPES: [&str; 4] =
    ["application/yaml", "application/json", "application/x-yaml", "text/yaml"];
/// The body must fit into a gRPC message to the leader, also after conversion from UTF-16.
const BYTES_MAX: usize = 8 << 20;
const TIMEOUT: Duration = Duration::from_secs(60);
/// A larger body needs a permit. The number of connections limits the memory of smaller ones.
const SMALL_BYTES_MAX: usize = 64 << 10;
const LARGE_MAX: usize = 24;
const LARGE_PER_CALLER_MAX: usize = 8;
static LARGE: LazyLock<Arc<KeyedLimit<String>>> =
    LazyLock::new(|| KeyedLimit::new(LARGE_MAX, LARGE_PER_CALLER_MAX));

/// The text of a body, and the permit to hold it in memory.
type Upload = (String, Option<Permit<String>>);

fn refuse(status: StatusCode, why: String) -> Response {
    let mut response = bad_request(why);
    *response.status_mut() = status;
    response
}

pub(super) async fn read(request: Request, caller: &str) -> Result<Upload, Response> {
    let given = request.headers().get(header::CONTENT_TYPE);
    let given = given.and_then(|value| value.to_str().ok()).unwrap_or_default();
    let media_type = given.split(';').next().unwrap_or_default().trim();
    if !MEDIA_TYPES.iter().any(|known| known.eq_ignore_ascii_case(media_type)) {
        let why = format!(
            "invalid content type {given:?}: expected application/yaml or application/json (curl: \
             -H 'Content-Type: application/yaml')"
        );
        return Err(refuse(StatusCode::UNSUPPORTED_MEDIA_TYPE, why));
    }
    tokio::time::timeout(TIMEOUT, receive(request, caller)).await.map_err(|_| {
        let why = format!("the body has not arrived within {} s", TIMEOUT.as_secs());
        refuse(StatusCode::REQUEST_TIMEOUT, why)
    })?
}

async fn receive(request: Request, caller: &str) -> Result<Upload, Response> {
    let announced = request.body().size_hint().lower() as usize;
    let mut chunks = request.into_body().into_data_stream();
    let (mut bytes, mut permit) = (Vec::new(), None);
    loop {
        let size = announced.max(bytes.len());
        if size > BYTES_MAX {
            let why = format!("the body is above {} MiB: send fewer resources", BYTES_MAX >> 20);
            return Err(refuse(StatusCode::PAYLOAD_TOO_LARGE, why));
        }
        if size > SMALL_BYTES_MAX && permit.is_none() {
            let why = "too many large changes are under way at this coordinator: try again";
            let taken = LARGE.take(caller.to_owned());
            permit = Some(taken.map_err(|_| error(ErrorCode::Unavailable, why.to_owned()))?);
        }
        let Some(chunk) = chunks.next().await else { break };
        let chunk = chunk.map_err(|e| bad_request(format!("cannot read the body: {e}")))?;
        bytes.extend_from_slice(&chunk);
    }
    let text = probity_input::text::decode(bytes);
    Ok((text.map_err(|e| bad_request(format!("cannot read the body: {e}")))?, permit))
}
