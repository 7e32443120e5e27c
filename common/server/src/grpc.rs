//! The HTTP/2 server for gRPC. One loop serves the connections within limits, and passes each
//! request to a handler.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::http::{Request, Response};
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::transport::{Error, Server};
use tower::Service;

use crate::listen::Conn;

/// Limit for the concurrent calls on one connection. A client that watches everything needs a few
/// dozen.
const STREAMS_MAX: u32 = 100;
/// Limit for the headers of a call, which contain a token and little else.
const HEADER_BYTES_MAX: u32 = 16 * 1024;
/// Limit for streams that a client opened and reset before they were served (the rapid-reset
/// attack).
const RESETS_MAX: usize = 32;
/// How often the server pings a client, and how long it waits for the answer.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// A future that yields the response. It never fails: a rejected request also gets a response.
pub type Answer = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

/// Answers the requests of all connections.
pub trait Handler: Send + Sync {
    /// Answers one request. The request's extensions contain a [`crate::listen::Link`], which
    /// identifies the client.
    fn handle(self: Arc<Self>, request: Request<Body>) -> Answer;
}

#[derive(Clone)]
struct HandlerService(Arc<dyn Handler>);

impl Service<Request<Body>> for HandlerService {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answer;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Answer {
        self.0.clone().handle(request)
    }
}

/// Serves the connections that arrive on the channel `conns`, until that channel closes.
pub fn serve(
    conns: mpsc::Receiver<Conn>,
    handler: Arc<dyn Handler>,
) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send>> {
    let server = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .max_concurrent_streams(STREAMS_MAX)
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .http2_max_pending_accept_reset_streams(Some(RESETS_MAX));
    let conns = ReceiverStream::new(conns).map(Ok::<_, std::io::Error>);
    Box::pin(server.serve_with_incoming(HandlerService(handler), conns))
}
