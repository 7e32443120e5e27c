//! Replaces the body of a gRPC response. A tonic handler can only return messages, which tonic
//! encodes again for each client. With this module, a handler can return bytes that are encoded
//! once and shared by all clients.

use std::sync::{Arc, Mutex, PoisonError};

use axum::body::Bytes;
use hyper::body::Body as HttpBody;
use tonic::body::Body;
use tonic::{Response, Status};

/// A body that replaces tonic's own.
#[derive(Clone)]
struct OwnBody(Arc<Mutex<Option<Body>>>);

/// Makes a response that carries `body` in an extension, because a tonic handler cannot set the
/// body. [`replaced`] later puts `body` in the place of `placeholder`.
pub(crate) fn response<T, B>(placeholder: T, body: B) -> Response<T>
where
    B: HttpBody<Data = Bytes, Error = Status> + Send + 'static,
{
    let mut response = Response::new(placeholder);
    response.extensions_mut().insert(OwnBody(Arc::new(Mutex::new(Some(Body::new(body))))));
    response
}

/// If [`response`] made this response, swaps in the body that it stored. Other responses are
/// returned unchanged.
pub(crate) fn replaced(mut response: http::Response<Body>) -> http::Response<Body> {
    let own = response.extensions_mut().remove::<OwnBody>();
    match own.and_then(|own| own.0.lock().unwrap_or_else(PoisonError::into_inner).take()) {
        Some(body) => response.map(|_| body),
        None => response,
    }
}
