//! The changes that are possible over HTTP: programs such as CI announce a deploy with `curl`, and
//! people press the buttons of the pages. Other changes need gRPC.
//!
//! Another site cannot make a browser send these requests. The server's `Guard` accepts only JSON,
//! which a page of another origin cannot send without CORS permission. [`refuse_foreign`] is a
//! second defence.

use axum::extract::{Extension, Request, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use probity_proto::units::parse_duration;
use probity_rpc::client::request_id;
use probity_rpc::v1::operator_server::Operator;
use probity_rpc::v1::*;
use probity_server::listen::Link;
use probity_server::web::error;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tonic::{Code, Status};
use tower_http::limit::RequestBodyLimitLayer;

use super::cookies::credential;
use super::login::{self, LOGIN, LOGOUT};
use super::shared::Shared;
use crate::auth::Admitted;
use crate::auth::forward::Sender;

pub(super) const ANNOTATIONS: &str = "/api/v1/annotations";
const ACKNOWLEDGEMENTS: &str = "/api/v1/acknowledgements";
pub(super) const SILENCES: &str = "/api/v1/silences";
const ABORTS: &str = "/api/v1/aborts";
const HALTS: &str = "/api/v1/halts";
const NEWS: &str = "/api/v1/news";
/// The paths that accept POST.
pub(super) const PATHS: [&str; 8] =
    [ANNOTATIONS, ACKNOWLEDGEMENTS, SILENCES, ABORTS, HALTS, NEWS, LOGIN, LOGOUT];
/// Size limit for a request body. It is enough for an annotation with the longest texts.
const BODY_BYTES_MAX: usize = 16 * 1_024;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route(ANNOTATIONS, post(handle::<Annotation>))
        .route(ACKNOWLEDGEMENTS, post(handle::<Acknowledgement>))
        .route(SILENCES, post(handle::<Silence>))
        .route(ABORTS, post(handle::<Abort>))
        .route(HALTS, post(handle::<Halt>))
        .route(NEWS, post(handle::<News>))
        .layer(RequestBodyLimitLayer::new(BODY_BYTES_MAX))
}

/// Refuses a change if the browser says that a page of another origin has caused it.
pub(super) async fn refuse_foreign(request: Request, next: Next) -> Response {
    let site = request.headers().get("sec-fetch-site");
    if request.method() == Method::POST && site.is_some_and(|site| site != "same-origin") {
        let why = "a page of another site cannot change anything here".to_owned();
        return error(StatusCode::FORBIDDEN, "forbidden", why);
    }
    next.run(request).await
}

type Author = (Admitted, Sender);

/// The body of a request that changes something.
trait Change: DeserializeOwned {
    /// The equivalent method of the gRPC API. The sender needs the same roles as for that method.
    const METHOD: &str;
    /// The name of this kind of change, and an example body, for error messages.
    const EXAMPLE: (&str, &str);
    /// The error message for a sender without a credential.
    const CREDENTIAL: &str = "a client certificate or a login at the identity provider is required";

    fn make(self, on: &Shared, by: Author) -> impl Future<Output = Result<Value, Status>> + Send;
}

async fn handle<C: Change>(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    headers: HeaderMap,
    body: String,
) -> Response {
    let (method, authorization) =
        (format!("/probity.v1.Operator/{}", C::METHOD), credential(&headers));
    let author = match shared.gate.admit(&method, Some(&link), authorization.as_deref(), None).await
    {
        Ok((admitted, link)) => (admitted, Sender { link, authorization }),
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
            return error(StatusCode::BAD_REQUEST, "bad_request", why);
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

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Annotation {
    text: String,
    #[serde(default)]
    namespace: String,
    #[serde(default, rename = "for")]
    subject: String,
    #[serde(default)]
    url: String,
    #[serde(default)]
    rollback: String,
    #[serde(default)]
    author: String,
}

impl Change for Annotation {
    const METHOD: &str = "Annotate";
    const EXAMPLE: (&str, &str) = ("annotation", r#"{"text": "v2"}"#);
    const CREDENTIAL: &str = "a client certificate is required, or a token \
        (`probity ca token --annotate NAME` makes one)";

    async fn make(self, on: &Shared, by: Author) -> Result<Value, Status> {
        let Annotation { text, namespace, subject, url, rollback, author } = self;
        let request_id = request_id();
        let asked = AnnotateRequest { request_id, namespace, subject, text, url, rollback, author };
        let reply = on_leader!(on.annotate(asked, by)).await?;
        Ok(json!({"name": reply.name, "namespace": reply.namespace}))
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Acknowledgement {
    namespace: String,
    /// The alert to acknowledge, as SLO/RULE or PROBE/RULE.
    alert: String,
}

impl Change for Acknowledgement {
    const METHOD: &str = "AcknowledgeAlert";
    const EXAMPLE: (&str, &str) =
        ("acknowledgement", r#"{"namespace": "shop", "alert": "SLO/RULE"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Value, Status> {
        let (Acknowledgement { namespace, alert }, request_id) = (self, request_id());
        let asked = AcknowledgeAlertRequest { request_id, namespace, alert, ..Default::default() };
        on_leader!(on.acknowledge_alert(asked, by)).await.map(|_| json!({}))
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Silence {
    namespace: String,
    /// The name of the alert to silence. To silence all alerts of an SLO or a probe, give the name
    /// of that SLO or probe instead.
    alert: String,
    /// The probe target to silence. If it is empty, all targets are silenced.
    #[serde(default)]
    target: String,
    #[serde(rename = "for")]
    length: String,
    reason: String,
}

impl Change for Silence {
    const METHOD: &str = "SilenceAlerts";
    const EXAMPLE: (&str, &str) =
        ("silence", r#"{"namespace": "shop", "alert": "SLO", "for": "1h", "reason": "known"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Value, Status> {
        let Silence { namespace, alert, target, length, reason } = self;
        let duration_us =
            parse_duration(&length).map_err(|e| Status::invalid_argument(format!("for: {e}")))?;
        let message = format!("{alert} is silenced for {length}.");
        let mut asked = SilenceAlertsRequest {
            request_id: request_id(),
            namespace,
            alert,
            duration_us,
            reason,
            ..Default::default()
        };
        if !target.is_empty() {
            asked.r#match.insert("target".to_owned(), target);
        }
        let reply = on_leader!(on.silence_alerts(asked, by)).await?;
        Ok(json!({"name": reply.id, "message": message}))
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Abort {
    namespace: String,
    name: String,
}

impl Change for Abort {
    const METHOD: &str = "AbortGameDay";
    const EXAMPLE: (&str, &str) = ("abort", r#"{"namespace": "shop", "name": "outage-1"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Value, Status> {
        let (Abort { namespace, name }, reason) = (self, "on its web page".to_owned());
        let asked = AbortGameDayRequest { request_id: request_id(), namespace, name, reason };
        on_leader!(on.abort_game_day(asked, by)).await.map(|_| json!({}))
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Halt {
    reason: String,
}

impl Change for Halt {
    const METHOD: &str = "Halt";
    const EXAMPLE: (&str, &str) = ("halt", r#"{"reason": "real incident"}"#);

    async fn make(self, on: &Shared, (admitted, sender): Author) -> Result<Value, Status> {
        let asked = HaltRequest { request_id: request_id(), reason: self.reason };
        let operator = on.operator.clone();
        // The halt is committed even if the browser does not wait for the answer.
        let halt = async move { operator.halt_as(&admitted, Some(sender), asked).await };
        if tokio::spawn(halt).await.map_err(|e| Status::internal(e.to_string()))??.committed {
            return Ok(json!({}));
        }
        let warning =
            "This coordinator has accepted the halt, and commits it when it has a quorum.";
        Ok(json!({"warning": warning}))
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct News {
    namespace: String,
    incident: u64,
    #[serde(default)]
    number: u64,
    headline: String,
    #[serde(default)]
    text: String,
}

impl Change for News {
    const METHOD: &str = "PublishNews";
    const EXAMPLE: (&str, &str) =
        ("news", r#"{"namespace": "shop", "incident": 7, "headline": "We know the cause."}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Value, Status> {
        let News { namespace, incident, number, headline, text } = self;
        let request_id = request_id();
        let asked = PublishNewsRequest { request_id, namespace, incident, number, headline, text };
        on_leader!(on.publish_news(asked, by)).await.map(|_| json!({}))
    }
}

fn refusal(status: &Status) -> Response {
    let (http, code) = match status.code() {
        Code::InvalidArgument | Code::FailedPrecondition => {
            (StatusCode::BAD_REQUEST, "bad_request")
        }
        Code::NotFound => (StatusCode::NOT_FOUND, "not_found"),
        Code::Unauthenticated => (StatusCode::UNAUTHORIZED, "unauthenticated"),
        Code::PermissionDenied => (StatusCode::FORBIDDEN, "forbidden"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "no_quorum"),
    };
    error(http, code, status.message().to_owned())
}
