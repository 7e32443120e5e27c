//! Handles webhook calls from receivers. When a person acknowledges an alert in PagerDuty or
//! Opsgenie, that service calls this endpoint.
//!
//! These services have no cluster credential. Instead, the sender must prove that it knows the
//! receiver's `webhookSecret`. The request body is parsed only after this proof. A request can
//! change nothing but acknowledgements, and only for alerts that were sent to this receiver.
//!
//! Any coordinator accepts a request, and forwards the event to the leader. A repeated request
//! changes nothing (see `probity_core::alerting`).

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Extension, Path, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use probity_api::ErrorCode;
use probity_coordinator_node::dates;
use probity_coordinator_node::{Live, Node};
use probity_core::alerting::outbox::name_at_pager;
use probity_core::resource_key;
use probity_error::Error;
use probity_proto::ResourceKind;
use probity_proto::secret_uses::Destinations;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{OutboxRecord, ReceiverEvent};
use probity_rpc::v1::ForwardReceiverEventRequest;
use probity_server::listen::Link;
use serde_json::Value;
use tokio::sync::Semaphore;
use tonic::{Code, Status};
use tower_http::limit::RequestBodyLimitLayer;

use super::errors::error;
use crate::auth::forward::Forward;
use crate::notify::endpoints::Endpoints;
use crate::notify::receiver_events;
use crate::notify::receivers::{About, Inbound, News, key, kind};

/// The prefix of all webhook paths. The receiver's namespace and name follow it.
pub(crate) const PATH: &str = "/webhooks/";
/// Size limit for the body of a request. PagerDuty sends up to 256 KB.
const BODY_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of requests that are checked at the same time. A request counts only once its
/// body has arrived, so that slow clients cannot use up the limit.
const REQUESTS_MAX: usize = 16;
/// Minimum length of a secret. A shorter one could be guessed, and an empty one would admit
/// everybody.
const SECRET_CHARS_MIN: usize = 16;
/// Length limit for the name of a person.
const PERSON_CHARS_MAX: usize = 100;

/// The state of the webhook handler.
#[derive(Debug, Clone)]
pub(crate) struct Webhooks {
    node: Node,
    endpoints: Endpoints,
    forward: Forward,
    slots: Arc<Semaphore>,
}

impl Webhooks {
    pub(crate) fn new(node: Node, endpoints: Endpoints, forward: Forward) -> Webhooks {
        Webhooks { node, endpoints, forward, slots: Arc::new(Semaphore::new(REQUESTS_MAX)) }
    }

    /// Returns a receiver and its webhook secret. Returns `None` if the receiver does not exist or
    /// does not accept webhooks.
    async fn receiver(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<(Receiver, String)>, Error> {
        let key = resource_key(ResourceKind::Receiver.name(), namespace, name);
        let look = move |state: &probity_core::State, _: &Live<'_>| {
            let Some(Spec::Receiver(spec)) = &state.resources.get(&key)?.spec else { return None };
            let receiver = spec.receiver.as_ref()?;
            let secret = kind(receiver).inbound()?.secret();
            (!secret.is_empty()).then(|| (receiver.clone(), secret.to_owned()))
        };
        let found = self.node.query(look).await.map_err(Error::from_source)?;
        let Some((receiver, name)) = found else { return Ok(None) };
        let secret =
            self.endpoints.secrets.read_for(&name, namespace, &Destinations::default()).await?;
        if secret.chars().count() < SECRET_CHARS_MIN {
            return Err(
                format!("secret {name:?} has fewer than {SECRET_CHARS_MIN} characters").into()
            );
        }
        Ok(Some((receiver, secret)))
    }

    /// Names the episodes and groups that a webhook is about. A key must be exactly the one that
    /// this cluster sends, because another cluster can notify the same service.
    async fn episodes(
        &self,
        (namespace, receiver): (&str, &str),
        settings: &Receiver,
        inbound: &dyn Inbound,
        about: About<'_>,
    ) -> Result<BTreeSet<String>, Error> {
        let keys = match about {
            About::Key(key) => vec![key],
            About::Listed { address, keys } => {
                keys(&self.endpoints.read(namespace, settings, address).await?)
            }
            About::Unknown(reason) => {
                tracing::warn!(namespace, receiver, reason, "cannot find the alert of a webhook");
                Vec::new()
            }
        };
        let (prefix, bytes_max) =
            (probity_proto::key::prefix(&[namespace]), inbound.key_bytes_max());
        let receiver = receiver.to_owned();
        let look = move |state: &probity_core::State, _: &Live<'_>| {
            let is_meant = |row: &&OutboxRecord| {
                let episode = state.episodes.get(&row.episode);
                episode.is_some_and(|episode| keys.contains(&key(row, episode, bytes_max)))
            };
            let rows = state.outbox.prefix(&prefix).filter(|row| row.receiver == receiver);
            rows.filter(is_meant).map(name_at_pager).collect()
        };
        self.node.query(look).await.map_err(Error::from_source)
    }

    /// Commits the event, here or at the leader.
    async fn report(&self, request: ForwardReceiverEventRequest) -> Result<(), Status> {
        match self.forward.leader().await {
            Some(leader) => self.forward.receiver_event(&leader, request).await,
            None => receiver_events::commit(&self.node, request).await.map_err(Status::from),
        }
    }
}

/// The routes for webhooks.
pub(super) fn router<S: Clone + Send + Sync + 'static>(webhooks: Webhooks) -> Router<S> {
    Router::new()
        .route("/webhooks/{namespace}/{receiver}", post(receive))
        .layer(RequestBodyLimitLayer::new(BODY_BYTES_MAX))
        .with_state(webhooks)
}

async fn receive(
    State(webhooks): State<Webhooks>,
    Extension(link): Extension<Link>,
    Path((namespace, receiver)): Path<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let busy = |why: &str| error(ErrorCode::Unavailable, why.to_owned());
    let Ok(_slot) = webhooks.slots.try_acquire() else {
        return busy("too many concurrent webhooks: try again");
    };
    let failed = |error: String| {
        tracing::warn!(namespace, receiver, error, "cannot check a webhook");
        busy("the webhook cannot be checked now: see the log of this coordinator")
    };
    let (spec, secret) = match webhooks.receiver(&namespace, &receiver).await {
        // An unknown receiver looks like a wrong signature, so that callers cannot guess names.
        Ok(None) => return unauthenticated(),
        Ok(Some(found)) => found,
        Err(error) => return failed(error.to_string()),
    };
    let Some(inbound) = kind(&spec).inbound().filter(|i| i.is_authentic(&headers, &body, &secret))
    else {
        tracing::warn!(namespace, receiver, address = %link.address, "rejected a webhook");
        return unauthenticated();
    };
    let Ok(body) = serde_json::from_slice::<Value>(&body) else {
        return error(ErrorCode::BadRequest, "the body is not JSON".to_owned());
    };
    // Ignore other kinds of events, but answer with success: after errors, the service would stop
    // sending webhooks.
    let now_us = dates::date_us(webhooks.node.now_us());
    let Some(News { about, kind, person, at_us }) = inbound.parse(&body, now_us) else {
        return "ignored: not about the state of an alert\n".into_response();
    };
    let episodes = match webhooks.episodes((&namespace, &receiver), &spec, inbound, about).await {
        Ok(episodes) => episodes,
        Err(error) => return failed(error.to_string()),
    };
    let at_us = dates::log_us(at_us);
    let mut answer = "ignored: not an alert of Probity\n";
    for episode in episodes {
        let (namespace, receiver) = (namespace.clone(), receiver.clone());
        let request = ForwardReceiverEventRequest {
            event: Some(ReceiverEvent { namespace, receiver, episode, kind: kind.into(), at_us }),
            actor: person.chars().take(PERSON_CHARS_MAX).collect(),
            origin: link.address.to_string(),
        };
        match webhooks.report(request).await {
            Ok(()) => answer = "accepted\n",
            Err(status) if matches!(status.code(), Code::NotFound | Code::InvalidArgument) => {}
            Err(status) => return busy(status.message()),
        }
    }
    answer.into_response()
}

fn unauthenticated() -> Response {
    let why = "the request is not signed with the webhookSecret of this receiver";
    error(ErrorCode::Unauthenticated, why.to_owned())
}
