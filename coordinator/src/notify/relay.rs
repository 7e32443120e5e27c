//! Lets another member send a message of the leader. The core's `senders` chooses that member.
//!
//! The other member uses its own secrets, proxy and address policy. It sends only to a receiver
//! that its own state has, so a request cannot direct a secret elsewhere.

use std::collections::BTreeSet;
use std::time::Duration;

use probity_coordinator_node::Node;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::{MemberRecord, OutboxRecord, ReceiverSpec, SentLate};
use probity_rpc::client::{cause, channel};
use probity_rpc::redact::Redactor;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::peer_client::PeerClient;
use probity_rpc::v1::{RelayReply, RelayRequest};
use tonic::Status;

use super::endpoints::Endpoints;
use super::failure::{Failure, Fate};
use super::fitness::Signs;
use super::notifications;
use super::receivers::{Accepted, Body, Message, Notification, kind};
use crate::auth::Admitted;

/// How long the other member may take to read its state. Its disk may hang.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// What a call may take beyond the time limit of its receiver, for example to read a receipt.
const MARGIN: Duration = Duration::from_secs(15);
/// A mail server may take minutes to accept a message.
const MAIL_TIMEOUT: Duration = Duration::from_secs(300);

/// How long an attempt can take, on this member or on another.
pub(super) fn time_max(receiver: &Receiver, message: &Message) -> Duration {
    let is_mail = matches!(receiver, Receiver::Email(_));
    MARGIN + if is_mail { MAIL_TIMEOUT } else { message.timeout(kind(receiver).habits()) }
}

/// Asks a member to send a message, and returns what the receiver answered.
pub(super) async fn ask(
    node: &Node,
    (member, tls): (&MemberRecord, Option<&TlsFiles>),
    signs: &Signs,
    notification: &Notification,
    message: Message,
    settled: &BTreeSet<String>,
) -> Result<Accepted, Failure> {
    let delivery = notification.lead();
    let limit = time_max(&delivery.receiver, &message);
    let request = RelayRequest {
        namespace: delivery.row.namespace.clone(),
        receiver: delivery.row.receiver.clone(),
        spec: Some(ReceiverSpec {
            receiver: Some(delivery.receiver.clone()),
            ..Default::default()
        }),
        firing: notifications::firing(notification).episodes,
        doublings: message.doublings,
        id: message.id,
        is_firing: message.is_firing,
        path: message.path,
        content_type: message.content_type,
        is_json: matches!(message.body, Body::Json(_)),
        body: match message.body {
            Body::Json(json) => json.to_string(),
            Body::Text(text) => text,
        },
        settled: settled.iter().cloned().collect(),
    };
    let reply = call(node, (member, tls), request, limit).await.map_err(|status| {
        signs.on_relay_failed();
        format!("member {} could not be asked to send: {}", member.name, cause(&status))
    })?;
    signs.on_relay_answered();
    let status = u16::try_from(reply.status).unwrap_or_default();
    let with_sender = |text: &str| format!("{text} (sent by {})", member.name);
    let error = reply.error.as_deref().map(with_sender);
    if !reply.accepted {
        let retry_after = reply.retry_after_s.map(Duration::from_secs);
        return Err(Failure {
            status,
            code: reply.code,
            text: error.unwrap_or_default(),
            retry_after,
            fate: if reply.unanswered { Fate::Unanswered } else { Fate::Unknown },
        });
    }
    let unfinished =
        if reply.unfinished { Some(reply.settled.into_iter().collect()) } else { None };
    Ok(Accepted { status, partial_error: error, unfinished })
}

async fn call(
    node: &Node,
    (member, tls): (&MemberRecord, Option<&TlsFiles>),
    request: RelayRequest,
    limit: Duration,
) -> Result<RelayReply, Status> {
    // The leader may have failed to send because it can open no further connection.
    let channel = match node.shared.peer_connections.get(member.id) {
        Some(open) => open,
        None => {
            channel(&member.address, tls).map_err(|error| Status::unavailable(error.to_string()))?
        }
    };
    let reply = tokio::time::timeout(limit, PeerClient::new(channel).relay(request)).await;
    let reply = reply.map_err(|_| Status::unavailable("it did not respond in time"))?;
    reply.map(tonic::Response::into_inner)
}

/// Has a relayed message compared with the present state when its attempt ends or is aborted. Its
/// request may have waited while this member was frozen.
struct Relayed(Node, SentLate);

impl Drop for Relayed {
    fn drop(&mut self) {
        self.0.shared.late_sends.add(std::mem::take(&mut self.1));
    }
}

/// Sends a message for the leader.
pub(crate) async fn serve(
    node: Node,
    endpoints: Endpoints,
    caller: Admitted,
    request: RelayRequest,
) -> Result<RelayReply, Status> {
    let receiver = find_receiver(&node, caller, &request).await?;
    let RelayRequest { namespace, id, path, content_type, body, settled, .. } = request;
    // The path is appended to the URL, where any other text could change the host.
    if !path.is_empty() && !path.starts_with(['/', '?']) {
        return Err(Status::invalid_argument("invalid path: expected / or ? at its start"));
    }
    let body = if request.is_json {
        let json: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
        // A key may be added to the body, which only an object can take.
        let is_list = json.is_array() && matches!(receiver, Receiver::Alertmanager(_));
        if !json.is_object() && !is_list {
            return Err(Status::invalid_argument("invalid body: expected a JSON object"));
        }
        Body::Json(json)
    } else {
        Body::Text(body)
    };
    let RelayRequest { is_firing, doublings, .. } = request;
    let message =
        Message { id, path, content_type, body, is_firing, doublings, is_in_storm: false };
    let _relayed = Relayed(node, SentLate { receiver: request.receiver, episodes: request.firing });
    let hidden = Redactor::default();
    let settled = settled.into_iter().collect();
    Ok(match endpoints.send_to_all(&namespace, &receiver, message, &settled, &hidden).await {
        Ok(accepted) => RelayReply {
            accepted: true,
            status: accepted.status.into(),
            error: accepted.partial_error.map(|error| hidden.text(error)),
            unfinished: accepted.unfinished.is_some(),
            settled: accepted.unfinished.into_iter().flatten().collect(),
            ..RelayReply::default()
        },
        Err(failure) => RelayReply {
            status: failure.status.into(),
            code: hidden.text(failure.code),
            error: Some(hidden.text(failure.text)),
            retry_after_s: failure.retry_after.map(|pause| pause.as_secs()),
            unanswered: failure.fate == Fate::Unanswered,
            ..RelayReply::default()
        },
    })
}

async fn find_receiver(
    node: &Node,
    caller: Admitted,
    request: &RelayRequest,
) -> Result<Receiver, Status> {
    let row = OutboxRecord {
        namespace: request.namespace.clone(),
        receiver: request.receiver.clone(),
        // The message may be a resolve for a deleted receiver.
        resolved: true,
        ..OutboxRecord::default()
    };
    let wanted = request.spec.clone().and_then(|spec| spec.receiver);
    let found = node.query(move |state, _| {
        if !state.members.iter().any(|member| caller.is(&member.name)) {
            return Err(Status::permission_denied("the caller is not a member of this cluster"));
        }
        let own = notifications::destination(state, &row).map(|(receiver, _)| receiver);
        wanted.filter(|wanted| own == Some(wanted)).ok_or_else(|| {
            Status::failed_precondition("its state does not have this version of the receiver")
        })
    });
    let found = tokio::time::timeout(READ_TIMEOUT, found).await;
    found.map_err(|_| Status::unavailable("it cannot read its state"))??
}
