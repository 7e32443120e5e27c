//! The HTTP API of Toxiproxy, so that Toxiproxy clients can control the fault proxies of Probity.
//!
//! One task owns all proxies, and answers one request after the other. Every fault must end (rule
//! R5), but these clients do not use leases. So every toxic has a maximum age.

mod go_json;
mod kinds;
mod managed_proxy;
mod messages;
mod registry;
#[cfg(test)]
mod tests;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
pub(crate) use managed_proxy::{ManagedProxy, Settings};
pub use messages::fuzz;
use messages::{ApiError, ProxyInput};
use probity_error::Error;
use probity_input::tree::Remaining;
use probity_server::connections::{Connections, Owner};
use probity_server::listen::{Link, incoming};
use probity_server::web;
use registry::Answer;
pub use registry::METRICS;
pub(crate) use registry::Registry;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Limit for the body of a request. A list of 1,000 proxies has about 100 KB.
const BODY_BYTES_MAX: usize = 1 << 20;
/// Maximum number of requests queued for the task that owns the proxies. When the queue is full,
/// further clients wait.
const REQUESTS_MAX: usize = 64;

/// The result of an API request: an answer or an error.
type Answered = Result<Answer, ApiError>;

/// A client's request to the Toxiproxy API, with a channel for the reply. The HTTP handler sends it
/// to the task that owns the proxies.
#[derive(Debug)]
pub(crate) struct Question {
    request: registry::Request,
    reply: oneshot::Sender<Answered>,
}

impl Question {
    pub(crate) async fn answer(self, registry: &mut Registry) {
        let _ = self.reply.send(registry.answer(&self.request).await);
    }
}

/// The HTTP server for the Toxiproxy API. It passes requests through a queue to a separate task,
/// which owns the proxies and answers each request.
#[derive(Debug, Clone)]
pub struct Api(mpsc::Sender<Question>);

impl Api {
    /// Creates the API server and its request queue. The caller must read the queue and answer each
    /// request.
    pub(crate) fn new() -> (Api, mpsc::Receiver<Question>) {
        let (questions, inbox) = mpsc::channel(REQUESTS_MAX);
        (Api(questions), inbox)
    }

    /// Serves the API until `stop` is cancelled.
    pub fn serve(
        self,
        listener: TcpListener,
        connections: Arc<Connections>,
        stop: CancellationToken,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let router = Router::new().fallback(answer).with_state(self);
        web::serve(incoming(listener, None, connections, stop.clone()), router, stop)
    }
}

/// The fault proxies of a server.
#[derive(Debug)]
pub struct Proxies(Registry);

impl Proxies {
    /// Creates an empty set. With the same `seed` and the same requests and connections, toxics
    /// make the same random decisions. Every disturbance ends after `age_max`.
    pub fn new(seed: u64, age_max: Duration) -> Proxies {
        Proxies(Registry::new(Settings { seed, age_max }))
    }

    /// Creates the proxies of a configuration file, a list as in `POST /populate`, in JSON or YAML.
    /// Returns their number, and logs a warning for each key that has no effect.
    pub async fn populate(&mut self, text: &str) -> Result<usize, Error> {
        let inputs: Option<Vec<ProxyInput>> = go_json::read(text.as_bytes()).or_else(|_| {
            probity_input::deserialize(text, Remaining::default()).map_err(Error::from_source)
        })?;
        let inputs = inputs.ok_or("the file is empty: expected a list of proxies")?;
        for input in &inputs {
            for problem in input.ignored_keys() {
                tracing::warn!(proxy = input.name, problem, "unknown key in the list of proxies");
            }
        }
        match self.0.populate(inputs).await {
            Ok(Answer::Json(_, value)) => match value["error"].as_str() {
                Some(error) => Err(error.into()),
                None => Ok(value["proxies"].as_array().map_or(0, Vec::len)),
            },
            Ok(Answer::Empty | Answer::Text(..)) => Ok(0),
            Err(e) => Err(e.message.into()),
        }
    }

    /// Serves the API until `stop`, and then stops all proxies.
    pub async fn serve(
        self,
        listener: TcpListener,
        connections: Arc<Connections>,
        stop: CancellationToken,
    ) {
        let (api, inbox) = Api::new();
        let owner = tokio::spawn(own(self.0, inbox));
        api.serve(listener, connections, stop).await;
        let _ = owner.await;
    }
}

/// Answers the Toxiproxy API requests from `inbox`. Also removes toxics and re-enables disabled
/// proxies when their time limit is reached. Stops all proxies when `inbox` closes.
async fn own(mut registry: Registry, mut inbox: mpsc::Receiver<Question>) {
    loop {
        let next_end = registry.next_end();
        tokio::select! {
            question = inbox.recv() => match question {
                Some(question) => question.answer(&mut registry).await,
                None => break,
            },
            () = reached(next_end) => registry.end_expired(Instant::now()).await,
        }
    }
    registry.stop().await;
}

/// Waits until the given time. With `None`, waits for ever.
pub(crate) async fn reached(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Refuses browsers, so that a web page cannot control the proxies on its visitor's machine.
fn refuse_browsers(headers: &HeaderMap) -> Result<(), ApiError> {
    let agent = headers.get(header::USER_AGENT).map_or(&b""[..], |agent| agent.as_bytes());
    if agent.starts_with(b"Mozilla/") || headers.contains_key(header::ORIGIN) {
        return Err(ApiError::new(StatusCode::FORBIDDEN, "browsers may not use this API"));
    }
    Ok(())
}

async fn answer(
    State(api): State<Api>,
    Extension(link): Extension<Link>,
    request: Request,
) -> Response {
    link.on_admitted(|| Owner::Anybody);
    match ask(&api, request).await {
        Ok(Answer::Json(status, value)) => (status, axum::Json(value)).into_response(),
        Ok(Answer::Empty) => StatusCode::NO_CONTENT.into_response(),
        Ok(Answer::Text(content_type, text)) => {
            ([(header::CONTENT_TYPE, content_type)], text).into_response()
        }
        Err(e) => (e.status, axum::Json(e.json())).into_response(),
    }
}

async fn ask(Api(questions): &Api, request: Request<Body>) -> Answered {
    refuse_browsers(request.headers())?;
    let (parts, body) = request.into_parts();
    let path = parts.uri.path().trim_matches('/').split('/').map(decode).collect();
    let body = to_bytes(body, BODY_BYTES_MAX).await.map_err(ApiError::bad_body)?;
    let (reply, answered) = oneshot::channel();
    let stopping = |_| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "the server is stopping");
    let request = registry::Request { method: parts.method, path, body };
    questions.send(Question { request, reply }).await.map_err(|_| stopping(()))?;
    answered.await.map_err(|_| stopping(()))?
}

fn decode(part: &str) -> String {
    percent_encoding::percent_decode_str(part).decode_utf8_lossy().into_owned()
}
