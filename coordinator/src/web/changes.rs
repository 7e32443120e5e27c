//! Small changes over HTTP: programs such as CI announce a deploy with `curl`, and
//! people press the buttons of the pages.
//!
//! Another site cannot make a browser send these requests. The server's `Guard` accepts only JSON,
//! which a page of another origin cannot send without CORS permission. [`refuse_foreign`] is a
//! second defence.

use axum::Router;
use axum::extract::Request;
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use probity_api::{
    Changed, ErrorCode, GameDayStart, NewAbort, NewAcknowledgement, NewAnnotation, NewDrill,
    NewHalt, NewInvitation, NewNews, NewSilence,
};
use probity_proto::text::shell_word;
use probity_proto::times::HOUR_US;
use probity_proto::units::parse_duration;
use probity_proto::v1::Invitation;
use probity_proto::zone;
use probity_rpc::client::request_id;
use probity_rpc::enrol::{JoinToken, new_id, new_secret};
use probity_rpc::v1::operator_server::Operator;
use probity_rpc::v1::*;
use tonic::Status;
use tower_http::limit::RequestBodyLimitLayer;

use super::change_route::{Author, Change, Post, on_leader, route};
use super::errors::error;
use super::shared::Shared;
use super::{alerting_changes, probe_changes, secret_changes, status_pages};
use crate::status_page;

pub(super) const ANNOTATIONS: &str = "/api/v1/annotations";
pub(super) const SILENCES: &str = "/api/v1/silences";
pub(super) const DRILLS: &str = "/api/v1/drills";
/// Size limit for a request body. It is enough for the longest annotation, and for a usual probe.
const BODY_BYTES_MAX: usize = 16 * 1_024;

/// The routes, for the router and for the OpenAPI document.
pub(super) fn all() -> impl Iterator<Item = Post> {
    let own = [
        route::<NewAnnotation>(ANNOTATIONS, "Announce a change, or add a note to an incident"),
        route::<NewAcknowledgement>("/api/v1/acknowledgements", "Acknowledge an alert"),
        route::<NewSilence>(SILENCES, "Silence alerts"),
        route::<GameDayStart>("/api/v1/gameday-starts", "Plan a game day, or confirm its plan"),
        route::<NewAbort>("/api/v1/aborts", "Abort a game day"),
        route::<NewHalt>("/api/v1/halts", "Halt all faults"),
        route::<NewDrill>(DRILLS, "Start a quick drill of all probes of a namespace"),
        route::<NewInvitation>("/api/v1/invitations", "Invite a prober"),
        route::<NewNews>("/api/v1/news", "Publish news on the status page"),
    ];
    let of_probes = probe_changes::all().into_iter().chain(secret_changes::all());
    own.into_iter().chain(alerting_changes::all()).chain(of_probes).chain(status_pages::changes())
}

/// `additional` is a route that only this coordinator has.
pub(super) fn router(additional: Option<Post>) -> Router<Shared> {
    let add = |router: Router<Shared>, change: Post| router.route(change.path, change.handler);
    all()
        .chain(additional)
        .fold(Router::new(), add)
        .layer(RequestBodyLimitLayer::new(BODY_BYTES_MAX))
}

/// Refuses a change if the browser says that a page of another origin has caused it.
pub(super) async fn refuse_foreign(request: Request, next: Next) -> Response {
    let site = request.headers().get("sec-fetch-site");
    if request.method() == Method::POST && site.is_some_and(|site| site != "same-origin") {
        let why = "a page of another site cannot change anything here".to_owned();
        return error(ErrorCode::Forbidden, why);
    }
    next.run(request).await
}

impl Change for NewAnnotation {
    const METHOD: &str = "Annotate";
    const EXAMPLE: (&str, &str) = ("annotation", r#"{"text": "v2"}"#);
    const CREDENTIAL: &str = "a client certificate is required, or a token \
        (`probity token create NAME --role annotator` makes one)";

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let NewAnnotation { text, namespace, subject, url, rollback, author } = self;
        let request_id = request_id();
        let asked = AnnotateRequest { request_id, namespace, subject, text, url, rollback, author };
        let reply = on_leader!(on.annotate(asked, by)).await?;
        Ok(Changed {
            name: Some(reply.name),
            namespace: Some(reply.namespace),
            ..Changed::default()
        })
    }
}

impl Change for NewAcknowledgement {
    const METHOD: &str = "AcknowledgeAlert";
    const EXAMPLE: (&str, &str) =
        ("acknowledgement", r#"{"namespace": "shop", "alert": "SLO/RULE"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let (NewAcknowledgement { namespace, alert }, request_id) = (self, request_id());
        let asked = AcknowledgeAlertRequest { request_id, namespace, alert, ..Default::default() };
        on_leader!(on.acknowledge_alert(asked, by)).await.map(|_| Changed::default())
    }
}

impl Change for NewSilence {
    const METHOD: &str = "SilenceAlerts";
    const EXAMPLE: (&str, &str) =
        ("silence", r#"{"namespace": "shop", "alert": "SLO", "for": "1h", "reason": "known"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let NewSilence { namespace, alert, incident, target, length, reason } = self;
        let duration_us =
            parse_duration(&length).map_err(|e| Status::invalid_argument(format!("for: {e}")))?;
        let message = match incident {
            0 => format!("{alert} is silenced for {length}."),
            number => format!("Incident {number} is silenced for {length}."),
        };
        let mut asked = SilenceAlertsRequest {
            request_id: request_id(),
            namespace,
            alert,
            incident,
            duration_us,
            reason,
            ..Default::default()
        };
        if !target.is_empty() {
            asked.r#match.insert("target".to_owned(), target);
        }
        let reply = on_leader!(on.silence_alerts(asked, by)).await?;
        Ok(Changed { name: Some(reply.id), message: Some(message), ..Changed::default() })
    }
}

impl Change for NewAbort {
    const METHOD: &str = "AbortGameDay";
    const EXAMPLE: (&str, &str) = ("abort", r#"{"namespace": "shop", "name": "outage-1"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let (NewAbort { namespace, name }, reason) = (self, "on its web page".to_owned());
        let asked = AbortGameDayRequest { request_id: request_id(), namespace, name, reason };
        on_leader!(on.abort_game_day(asked, by)).await.map(|_| Changed::default())
    }
}

impl Change for NewHalt {
    const METHOD: &str = "Halt";
    const EXAMPLE: (&str, &str) = ("halt", r#"{"reason": "real incident"}"#);

    async fn make(self, on: &Shared, (admitted, sender): Author) -> Result<Changed, Status> {
        let asked = HaltRequest { request_id: request_id(), reason: self.reason };
        let operator = on.operator.clone();
        // The halt is committed even if the browser does not wait for the answer.
        let halt = async move { operator.halt_as(&admitted, Some(sender), asked).await };
        if tokio::spawn(halt).await.map_err(|e| Status::internal(e.to_string()))??.committed {
            return Ok(Changed::default());
        }
        let warning =
            "This coordinator has accepted the halt, and commits it when it has a quorum.";
        Ok(Changed { warning: Some(warning.to_owned()), ..Changed::default() })
    }
}

impl Change for NewDrill {
    const METHOD: &str = "StartDrill";
    const EXAMPLE: (&str, &str) = ("drill", r#"{"namespace": "shop", "every": "7d"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let (NewDrill { namespace, every }, request_id) = (self, request_id());
        let every_us = match every.as_deref().map(parse_duration) {
            None => 0,
            // The core refuses a period that is too short, but takes 0 for no period.
            Some(Ok(us)) => us.max(1),
            Some(Err(e)) => return Err(Status::invalid_argument(format!("every: {e}"))),
        };
        let asked = StartDrillRequest {
            request_id,
            namespace,
            quick: true,
            every_us,
            ..Default::default()
        };
        on_leader!(on.start_drill(asked, by)).await.map(|_| Changed::default())
    }
}

impl Change for NewInvitation {
    const METHOD: &str = "Invite";
    const EXAMPLE: (&str, &str) = ("invitation", r#"{"zone": "singapore"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let id = new_id();
        let (secret, hash) = new_secret();
        let labels = [(zone::LABEL.to_owned(), self.zone.trim().to_owned())].into();
        let asked = InviteRequest {
            request_id: request_id(),
            id: id.clone(),
            hash,
            invitation: Some(Invitation { labels, ..Invitation::default() }),
            valid_us: HOUR_US as u64,
            address: String::new(),
        };
        let InviteReply { address, root_fingerprint, .. } =
            on_leader!(on.invite(asked, by)).await?;
        let token = JoinToken { token: format!("{id}.{secret}"), root_fingerprint }.describe();
        Ok(Changed {
            name: Some(id),
            message: Some("Run this on the new host within an hour:".to_owned()),
            notes: vec![format!("probity join {} {token}", shell_word(&address))],
            ..Changed::default()
        })
    }
}

impl Change for NewNews {
    const METHOD: &str = "PublishNews";
    const EXAMPLE: (&str, &str) =
        ("news", r#"{"namespace": "shop", "incident": 7, "headline": "We know the cause."}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let NewNews { namespace, incident, probe, length, number, headline, text } = self;
        let current_for_us = length.as_deref().map(parse_duration).transpose();
        let current_for_us =
            current_for_us.map_err(|e| Status::invalid_argument(format!("for: {e}")))?;
        if incident != 0 && length.is_some() || !probe.is_empty() && (incident, number) != (0, 0) {
            return Err(Status::invalid_argument(
                "for needs news without an incident, and probe also a new item",
            ));
        }
        if (incident, number) == (0, 0) {
            by.0.in_namespace(&namespace)?;
            let desks =
                status_page::desks(&on.node, on.operator.config.status_page.clone()).await?;
            let own = desks.iter().filter(|desk| desk.namespace == namespace);
            if !own.flat_map(|desk| &desk.subjects).any(|subject| subject.probe == probe) {
                return Err(Status::not_found(format!(
                    "the status page would not show this: probe {probe:?} of namespace {namespace} \
                     is not on it"
                )));
            }
        }
        let request_id = request_id();
        let asked = PublishNewsRequest {
            request_id,
            namespace,
            incident,
            number,
            headline,
            text,
            probe,
            current_for_us,
        };
        on_leader!(on.publish_news(asked, by)).await.map(|_| Changed::default())
    }
}
