//! Handles webhook calls from receivers. When a person acknowledges an alert in PagerDuty or
//! Opsgenie, that service calls this endpoint.
//!
//! These services have no cluster credential. Instead, the sender must prove that it knows the
//! receiver's `webhookSecret`. The request body is parsed only after this proof. A request can
//! change nothing but acknowledgements, and only for alerts that were sent to this receiver.
//!
//! Any coordinator accepts a request, and forwards the event to the leader. A repeated request
//! changes nothing (see `probity_core::alerting`).

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Extension, Path, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use probity_api::ErrorCode;
use probity_core::resource_key;
use probity_proto::ResourceKind;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{ReceiverEvent, ReceiverEventKind};
use probity_rpc::tls::hex;
use probity_rpc::v1::ForwardReceiverEventRequest;
use probity_server::listen::Link;
use probity_server::web::bearer;
use ring::hmac;
use serde_json::Value;
use tokio::sync::Semaphore;
use tonic::{Code, Status};
use tower_http::limit::RequestBodyLimitLayer;

use super::errors::error;
use crate::auth::forward::Forward;
use crate::leader::receiver_events;
use crate::node::Node;
use crate::secrets::Secrets;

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
    secrets: Secrets,
    forward: Forward,
    slots: Arc<Semaphore>,
}

impl Webhooks {
    pub(crate) fn new(node: Node, secrets: Secrets, forward: Forward) -> Webhooks {
        Webhooks { node, secrets, forward, slots: Arc::new(Semaphore::new(REQUESTS_MAX)) }
    }

    /// Returns a receiver's service (PagerDuty or Opsgenie) and its webhook secret. Returns `None`
    /// if the receiver does not exist or does not accept webhooks.
    async fn service(
        &self,
        namespace: &str,
        receiver: &str,
    ) -> Result<Option<(Service, String)>, String> {
        let key = resource_key(ResourceKind::Receiver.name(), namespace, receiver);
        let look = move |state: &probity_core::State, _: &crate::node::Live<'_>| {
            let Some(Spec::Receiver(spec)) = &state.resources.get(&key)?.spec else { return None };
            let (service, name) = match spec.receiver.as_ref()? {
                Receiver::Pagerduty(r) => (Service::PagerDuty, &r.webhook_secret_ref),
                Receiver::Opsgenie(r) => (Service::Opsgenie, &r.webhook_secret_ref),
                Receiver::Alertmanager(_)
                | Receiver::Webhook(_)
                | Receiver::Slack(_)
                | Receiver::Teams(_)
                | Receiver::Email(_) => return None,
            };
            Some((service, name.clone())).filter(|(_, name)| !name.is_empty())
        };
        let found = self.node.query(look).await.map_err(|e| e.to_string())?;
        let Some((service, name)) = found else { return Ok(None) };
        let secret = self.secrets.read_for(&name, namespace, None).await?;
        if secret.chars().count() < SECRET_CHARS_MIN {
            return Err(format!("secret {name:?} has fewer than {SECRET_CHARS_MIN} characters"));
        }
        Ok(Some((service, secret)))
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
        return busy("too many webhooks at once: try again");
    };
    let (service, secret) = match webhooks.service(&namespace, &receiver).await {
        // An unknown receiver looks like a wrong signature, so that callers cannot guess names.
        Ok(None) => return unauthenticated(),
        Ok(Some(found)) => found,
        Err(error) => {
            tracing::warn!(namespace, receiver, error, "cannot check a webhook");
            return busy("the webhook cannot be checked now: see the log of this coordinator");
        }
    };
    if !service.is_authentic(&headers, &body, &secret) {
        tracing::warn!(namespace, receiver, address = %link.address, "rejected a webhook");
        return unauthenticated();
    }
    let Ok(body) = serde_json::from_slice::<Value>(&body) else {
        return error(ErrorCode::BadRequest, "the body is not JSON".to_owned());
    };
    // Ignore other kinds of events, but answer with success: after errors, the service would stop
    // sending webhooks.
    let Some(news) = service.parse(&body, webhooks.node.now_us()) else {
        return "ignored: not about the state of an alert\n".into_response();
    };
    let request = ForwardReceiverEventRequest {
        event: Some(ReceiverEvent {
            namespace,
            receiver,
            episode: news.episode,
            kind: news.kind as i32,
            at_us: news.at_us,
        }),
        actor: news.person.chars().take(PERSON_CHARS_MAX).collect(),
        origin: link.address.to_string(),
    };
    match webhooks.report(request).await {
        Ok(()) => "accepted\n".into_response(),
        Err(status) if matches!(status.code(), Code::NotFound | Code::InvalidArgument) => {
            "ignored: not an alert of Probity\n".into_response()
        }
        Err(status) => busy(status.message()),
    }
}

fn unauthenticated() -> Response {
    let why = "the request is not signed with the webhookSecret of this receiver";
    error(ErrorCode::Unauthenticated, why.to_owned())
}

/// A service that sends webhooks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Service {
    PagerDuty,
    Opsgenie,
}

/// What a person did with an alert.
#[derive(Debug, PartialEq, Eq)]
struct News {
    episode: String,
    kind: ReceiverEventKind,
    person: String,
    at_us: i64,
}

impl Service {
    /// Whether a webhook request proves that its sender knows `secret`. PagerDuty signs the body
    /// with the secret. Opsgenie sends the secret as a bearer token.
    fn is_authentic(self, headers: &HeaderMap, body: &[u8], secret: &str) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let header = |name: &str| headers.get(name).and_then(|h| h.to_str().ok());
        match self {
            // While PagerDuty rotates its secret, the header has one signature for each secret.
            Service::PagerDuty => {
                let expected = format!("v1={}", hex(hmac::sign(&key, body).as_ref()));
                let signatures = header("x-pagerduty-signature").unwrap_or_default();
                signatures.split(',').any(|shown| are_equal(&key, shown.trim(), &expected))
            }
            // Opsgenie signs nothing, but sends headers that its user defines.
            Service::Opsgenie => {
                let shown = header("authorization").and_then(bearer);
                shown.is_some_and(|shown| are_equal(&key, &shown, secret))
            }
        }
    }

    /// Parses a webhook body to find what a person did to an alert, such as acknowledging it. When
    /// an acknowledgement times out at PagerDuty, it counts as withdrawn. Returns `None` for
    /// unrelated events.
    fn parse(self, body: &Value, now_us: i64) -> Option<News> {
        let text = |path: &str| body.pointer(path).and_then(Value::as_str);
        match self {
            Service::PagerDuty => {
                let by_person = text("/event/agent/type") == Some("user_reference");
                let kind = match text("/event/event_type")? {
                    // PagerDuty also reports Probity's own actions. Only those of a person count.
                    "incident.acknowledged" if by_person => ReceiverEventKind::Acknowledged,
                    "incident.resolved" if by_person => ReceiverEventKind::Closed,
                    // Counts without a person too: PagerDuty sends it when an acknowledgement times
                    // out.
                    "incident.unacknowledged" => ReceiverEventKind::Unacknowledged,
                    _ => return None,
                };
                let at = text("/event/occurred_at").and_then(|t| t.parse::<jiff::Timestamp>().ok());
                Some(News {
                    episode: text("/event/data/incident_key")?.to_owned(),
                    kind,
                    person: text("/event/agent/summary").unwrap_or("PagerDuty").to_owned(),
                    at_us: at.map_or(now_us, |at| at.as_microsecond()),
                })
            }
            Service::Opsgenie => {
                let kind = match text("/action")? {
                    "Acknowledge" => ReceiverEventKind::Acknowledged,
                    "UnAcknowledge" => ReceiverEventKind::Unacknowledged,
                    "Close" => ReceiverEventKind::Closed,
                    _ => return None,
                };
                let updated_at_ns = body.pointer("/alert/updatedAt").and_then(Value::as_i64);
                Some(News {
                    episode: text("/alert/alias")?.to_owned(),
                    kind,
                    person: text("/alert/username").unwrap_or("Opsgenie").to_owned(),
                    at_us: updated_at_ns.map_or(now_us, |ns| ns / 1_000),
                })
            }
        }
    }
}

/// Compares two texts in constant time, so that the timing does not reveal where they differ.
fn are_equal(key: &hmac::Key, a: &str, b: &str) -> bool {
    hmac::verify(key, a.as_bytes(), hmac::sign(key, b.as_bytes()).as_ref()).is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SECRET: &str = "correct horse battery staple";

    fn signed(signature: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("x-pagerduty-signature", signature.parse().expect("a header"));
        headers
    }

    #[test]
    fn only_a_signature_of_the_body_with_the_secret_is_accepted() {
        let body = b"{\"event\": {}}";
        let sign = |secret: &str, body: &[u8]| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
            format!("v1={}", hex(hmac::sign(&key, body).as_ref()))
        };
        let right = sign(SECRET, body);
        for (header, accepted) in [
            (right.clone(), true),
            (format!("{},{right}", sign("the secret before this", body)), true),
            (sign("another secret", body), false),
            (sign(SECRET, b"{\"event\": []}"), false),
            (right.trim_start_matches("v1=").to_owned(), false),
            (right[..right.len() - 2].to_owned(), false),
            ("v1=".to_owned(), false),
            (String::new(), false),
        ] {
            let is_authentic = Service::PagerDuty.is_authentic(&signed(&header), body, SECRET);
            assert_eq!(is_authentic, accepted, "{header}");
        }
        assert!(!Service::PagerDuty.is_authentic(&HeaderMap::new(), body, SECRET));
    }

    #[test]
    fn only_people_acknowledge() {
        let event = |event_type: &str, agent: Value| {
            json!({"event": {
                "event_type": event_type,
                "occurred_at": "2026-10-02T18:45:22.169Z",
                "agent": agent,
                "data": {"type": "incident", "incident_key": "shop/web/page#3"},
            }})
        };
        let anna = json!({"type": "user_reference", "summary": "Anna"});
        let service = json!({"type": "service_reference", "summary": "Shop"});
        for (event_type, agent, expected) in [
            ("incident.acknowledged", &anna, Some(ReceiverEventKind::Acknowledged)),
            ("incident.acknowledged", &service, None),
            ("incident.resolved", &anna, Some(ReceiverEventKind::Closed)),
            ("incident.resolved", &Value::Null, None),
            ("incident.unacknowledged", &Value::Null, Some(ReceiverEventKind::Unacknowledged)),
            ("incident.escalated", &anna, None),
        ] {
            let news = Service::PagerDuty.parse(&event(event_type, agent.clone()), 0);
            assert_eq!(news.as_ref().map(|n| n.kind), expected, "{event_type} {agent}");
            if let Some(news) = news {
                assert_eq!(news.episode, "shop/web/page#3");
                assert_eq!(news.at_us, 1_790_966_722_169_000);
            }
        }
        assert_eq!(Service::PagerDuty.parse(&json!([]), 0), None);
    }

    #[test]
    fn opsgenie_shows_the_secret_and_names_the_alert_by_its_alias() {
        let shows = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("authorization", text.parse().expect("a header"));
            Service::Opsgenie.is_authentic(&headers, b"{}", SECRET)
        };
        assert!(shows(&format!("Bearer {SECRET}")));
        assert!(!shows("Bearer correct horse battery stapler") && !shows(SECRET));
        assert!(!Service::Opsgenie.is_authentic(&HeaderMap::new(), b"{}", SECRET));

        let event = |action: &str| {
            json!({
                "source": {"name": "", "type": "web"},
                "alert": {
                    "updatedAt": 1_420_452_224_764_002_246i64, "message": "web is failing",
                    "username": "anna@example.com", "alias": "shop/web/page#3", "tinyId": "23",
                },
                "action": action, "integrationName": "Probity",
            })
        };
        for (action, expected) in [
            ("Acknowledge", Some(ReceiverEventKind::Acknowledged)),
            ("UnAcknowledge", Some(ReceiverEventKind::Unacknowledged)),
            ("Close", Some(ReceiverEventKind::Closed)),
            ("AddNote", None),
        ] {
            let news = Service::Opsgenie.parse(&event(action), 0);
            assert_eq!(news.as_ref().map(|news| news.kind), expected, "{action}");
            if let Some(news) = news {
                assert_eq!(news.episode, "shop/web/page#3");
                assert_eq!(
                    (news.person.as_str(), news.at_us),
                    ("anna@example.com", 1_420_452_224_764_002)
                );
            }
        }
    }
}
