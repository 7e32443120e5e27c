//! Replaces the body of a gRPC response. A tonic handler can only return messages, which tonic
//! encodes again for each client. With this module, a handler can return bytes that are encoded
//! once and shared by all clients.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use axum::body::Bytes;
use http::HeaderMap;
use hyper::body::{Body as HttpBody, Frame};
use tonic::body::Body;
use tonic::{Response, Status};

/// Carries a ready-made body in the extensions of a gRPC response, because a tonic handler cannot
/// set the body directly. This body is later sent instead of the body that tonic encodes.
#[derive(Clone)]
struct OwnBody(Arc<Mutex<Option<Body>>>);

/// Makes a gRPC response with a ready-made body, which a tonic handler cannot set directly.
///
/// `placeholder` is a dummy value that the client never receives. `body` is stored in the
/// response's extensions, and [`replaced`] swaps it in later.
pub(crate) fn response<T, B>(placeholder: T, body: B) -> Response<T>
where
    B: HttpBody<Data = Bytes, Error = Status> + Send + 'static,
{
    let mut response = Response::new(placeholder);
    response.extensions_mut().insert(OwnBody(Arc::new(Mutex::new(Some(Body::new(body))))));
    response
}

/// Makes a successful gRPC response that sends one encoded message, without copying it.
pub(crate) fn of_message<T: Default>(message: Bytes) -> Response<T> {
    let mut trailers = HeaderMap::new();
    trailers.insert(Status::GRPC_STATUS, http::HeaderValue::from_static("0"));
    response(T::default(), Frames([Frame::data(message), Frame::trailers(trailers)].into_iter()))
}

struct Frames(std::array::IntoIter<Frame<Bytes>, 2>);

impl HttpBody for Frames {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Poll::Ready(self.get_mut().0.next().map(Ok))
    }
}

/// Swaps in the ready-made body that the function [`response`] attached to a gRPC response. Changes
/// nothing if no body was attached.
pub(crate) fn replaced(mut response: http::Response<Body>) -> http::Response<Body> {
    let own = response.extensions_mut().remove::<OwnBody>();
    match own.and_then(|own| own.0.lock().unwrap_or_else(PoisonError::into_inner).take()) {
        Some(body) => response.map(|_| body),
        None => response,
    }
}
