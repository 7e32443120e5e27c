//! Forwards requests that only the leader can answer.
//!
//! A follower checks only whether the client may call the method. It then passes the request on
//! without parsing it, and adds a header that describes the client. The leader validates the
//! request and builds the Raft command, because only the leader's state shows whether a change is
//! valid. The request id is forwarded too, so a client can retry at any member, and the request
//! takes effect only once.
//!
//! A forwarded request is not forwarded again. The leader accepts the header from coordinators
//! only. The leader also checks whether the client's certificate was revoked (see `access_list`).
//!
//! A thief with a coordinator's credentials can forge the header and pose as any client. That adds
//! no risk: coordinators also issue certificates, so the thief could already pose as any client.
//! Stolen credentials must be revoked in any case.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use probity_coordinator_node::Node;
use probity_error::Error;
use probity_otel::work;
use probity_proto::v1::PushReport;
use probity_rpc::access::Grant;
use probity_rpc::client::{cause, channel, connection_broke, patient_channel};
use probity_rpc::refusal::{LEADER_KEY, Refusal};
use probity_rpc::tls::{Certified, Stamp, TlsFiles};
use probity_rpc::v1::operator_client::OperatorClient;
use probity_rpc::v1::peer_client::PeerClient;
use probity_rpc::v1::{
    ForwardPushReportRequest, ForwardReceiverEventRequest, HaltReply, HaltRequest, OnBehalfOf,
    ShownCertificate,
};
use probity_server::listen::Link;
use prost::Message;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tower::ServiceExt;

/// The header that describes the client of a forwarded request. Its value is binary, so gRPC
/// requires base64 encoding and a name that ends with `-bin`.
pub(crate) const ON_BEHALF_OF: &str = "probity-on-behalf-of-bin";
/// How long to wait for the leader's answer. The limit is high, because the leader may have to
/// parse large files, finish earlier changes, and commit. Keep-alive pings detect a hung leader
/// long before this time is up.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the leader after forwarding an event from a receiver's webhook. PagerDuty
/// itself waits only 5 s, and then tries again.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(4);
/// How many channels to recent leaders are kept.
const CHANNELS_MAX: usize = 8;

/// Maximum number of concurrent requests from enrolling clients, which have no certificate yet. The
/// limit keeps their open requests from blocking clients that have a certificate.
const ENROLMENTS_MAX: usize = 32;

/// The original sender of a forwarded request.
#[derive(Debug, Clone)]
pub(crate) struct Sender {
    pub(crate) link: Link,
    /// The Authorization header, for a sender without a certificate.
    pub(crate) authorization: Option<String>,
}

/// Collects the client's address and credentials, which are forwarded to the leader with a request.
fn describe_client(link: &Link, authorization: Option<&str>) -> OnBehalfOf {
    let certificate = link.certified.as_ref().map(|c| ShownCertificate {
        name: c.name.clone(),
        grants: c.grants.iter().map(ToString::to_string).collect(),
        hosts: c.hosts.clone(),
        serial: c.serial.clone(),
        issuer_serials: c.issuer_serials.clone(),
        not_before_s: c.not_before_s,
        not_after_s: c.not_after_s,
        lifetime_s: c.lifetime_s,
        revocation_id: c.revocation_id,
        invitation: c.invitation.clone(),
    });
    let authorization = authorization.unwrap_or_default().to_owned();
    let tunnelled_from = link.tunnelled_from.map(|ip| ip.to_string()).unwrap_or_default();
    OnBehalfOf { origin: link.address.to_string(), certificate, authorization, tunnelled_from }
}

/// Decodes the header in which another coordinator describes the client of a forwarded request. The
/// error text is meant for the log.
pub(crate) fn read(header: &[u8]) -> Result<Sender, Error> {
    let bytes = STANDARD_NO_PAD
        .decode(header)
        .or_else(|_| STANDARD.decode(header))
        .map_err(Error::from_source)?;
    let said = OnBehalfOf::decode(bytes.as_slice()).map_err(Error::from_source)?;
    let address: SocketAddr =
        said.origin.parse().map_err(|_| format!("{:?} is not an address", said.origin))?;
    let certified = said.certificate.map(|c| {
        // Skip roles that this build does not know.
        let grants = c.grants.iter().filter_map(|g| Grant::parse(g).ok()).collect();
        Arc::new(Certified {
            name: c.name,
            grants,
            hosts: c.hosts,
            serial: c.serial,
            issuer_serials: c.issuer_serials,
            not_before_s: c.not_before_s,
            not_after_s: c.not_after_s,
            lifetime_s: c.lifetime_s,
            revocation_id: c.revocation_id,
            invitation: c.invitation,
        })
    });
    let authorization = (!said.authorization.is_empty()).then_some(said.authorization);
    let mut link = Link::forwarded(address, certified);
    link.tunnelled_from = said.tunnelled_from.parse().ok();
    Ok(Sender { link, authorization })
}

/// A channel, and the modification times and sizes of the TLS files that it was made with.
type Dialled = (Option<Stamp>, Channel);

/// Forwards requests to the leader.
#[derive(Debug, Clone)]
pub(crate) struct Forward {
    node: Node,
    tls: Option<TlsFiles>,
    channels: Arc<Mutex<HashMap<(String, bool), Dialled>>>,
    enrolments: Arc<Semaphore>,
}

impl Forward {
    pub(crate) fn new(node: Node, tls: Option<TlsFiles>) -> Forward {
        Forward {
            node,
            tls,
            channels: Arc::default(),
            enrolments: Arc::new(Semaphore::new(ENROLMENTS_MAX)),
        }
    }

    /// Returns the address of the leader if another member leads.
    pub(crate) async fn leader(&self) -> Option<String> {
        if self.node.leadership.borrow().leading {
            return None;
        }
        let look = |state: &probity_core::State, live: &probity_coordinator_node::Live<'_>| {
            let other = live
                .status
                .leader
                .filter(|id| *id != live.status.identity.id && !live.status.disk_full)?;
            state.members.get(&probity_core::number_key(other)).map(|m| m.address.clone())
        };
        self.node.query(look).await.ok().flatten().filter(|address| !address.is_empty())
    }

    /// Returns a channel to an address. If the TLS files have changed, the cached channel is
    /// replaced. So a renewed certificate is in use before the old certificate expires.
    fn channel(&self, address: &str) -> Result<Channel, Status> {
        let stamp = self.tls.as_ref().map(TlsFiles::stamp);
        let is_wide = self.node.shared.stretch.borrow().is_wide();
        let key = (address.to_owned(), is_wide);
        let mut channels = self.channels.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if let Some((known, channel)) = channels.get(&key)
            && *known == stamp
        {
            return Ok(channel.clone());
        }
        let open = if is_wide { patient_channel } else { channel };
        let fresh = open(address, self.tls.as_ref()).map_err(|e| {
            Status::unavailable(format!("cannot reach the leader at {address}: {e}"))
        })?;
        if channels.len() >= CHANNELS_MAX {
            channels.clear();
        }
        channels.insert(key, (stamp, fresh.clone()));
        Ok(fresh)
    }

    /// Forwards a request that arrived on `link`, and returns the leader's answer.
    ///
    /// If the connection to the leader fails, the error says either that the request never arrived
    /// or that it may have arrived. The client can safely retry in both cases, because the request
    /// id keeps a change from being applied twice.
    pub(crate) async fn forward(
        &self,
        leader: &str,
        link: &Link,
        request: http::Request<Body>,
    ) -> http::Response<Body> {
        match self.answer(leader, link, request).await {
            Ok(mut response) => {
                // Add the leader's address, so that the client can send its next requests there
                // directly. An error may name another leader itself.
                if !response.headers().contains_key("grpc-status")
                    && let Ok(value) = leader.parse()
                {
                    response.headers_mut().insert(LEADER_KEY, value);
                }
                response
            }
            Err(status) => status.into_http(),
        }
    }

    async fn answer(
        &self,
        leader: &str,
        link: &Link,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        let _permit = match &link.certified {
            Some(_) => None,
            None => Some(self.enrolments.try_acquire().map_err(|_| {
                Status::unavailable("too many concurrent enrolments at this coordinator: try again")
            })?),
        };
        let channel = self.channel(leader)?;
        let (mut parts, body) = request.into_parts();
        parts.extensions = http::Extensions::new();
        parts.version = http::Version::HTTP_2;
        let authorization = parts.headers.remove(http::header::AUTHORIZATION);
        let authorization = authorization.as_ref().and_then(|value| value.to_str().ok());
        let client = describe_client(link, authorization);
        let value = http::HeaderValue::from_str(&STANDARD_NO_PAD.encode(client.encode_to_vec()));
        parts
            .headers
            .insert(ON_BEHALF_OF, value.map_err(|_| Status::internal("base64 is a header"))?);
        match tokio::time::timeout(
            ANSWER_TIMEOUT,
            channel.oneshot(http::Request::from_parts(parts, body)),
        )
        .await
        {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(e)) => Err(connection_error(leader, &Status::from_error(Box::new(e)))),
            Err(_) => Err(Refusal::Unknown.status()),
        }
    }

    /// Forwards a halt (a request to end all faults) to the leader, on behalf of `sender`. This
    /// coordinator already enforces the halt, but only the leader can commit it.
    pub(crate) async fn halt(
        &self,
        leader: &str,
        sender: &Sender,
        asked: HaltRequest,
    ) -> Result<HaltReply, Status> {
        let request = on_behalf_of(asked, &sender.link, sender.authorization.as_deref());
        let mut client = OperatorClient::new(self.channel(leader)?);
        reply_of(leader, client.halt(request)).await
    }

    /// Forwards an event from a receiver's webhook, for example that a person has acknowledged an
    /// alert there.
    pub(crate) async fn receiver_event(
        &self,
        leader: &str,
        request: ForwardReceiverEventRequest,
    ) -> Result<(), Status> {
        let mut client = PeerClient::new(self.channel(leader)?);
        match tokio::time::timeout(WEBHOOK_TIMEOUT, client.forward_receiver_event(request)).await {
            Ok(answer) => answer.map(drop),
            Err(_) => Err(Refusal::Unknown.status()),
        }
    }

    /// Forwards the report of a job.
    pub(crate) async fn push_report(&self, leader: &str, report: PushReport) -> Result<(), Status> {
        let request = ForwardPushReportRequest { report: Some(report) };
        PeerClient::new(self.channel(leader)?).forward_push_report(request).await.map(drop)
    }

    /// Forwards a change from a web page to the leader, because only the leader can make changes.
    /// `method` is the gRPC call to make, and `asked` is its request message. `sender` describes
    /// the user, so that the leader can check the user's rights.
    pub(crate) async fn call<T, R, F: Future<Output = Result<tonic::Response<R>, Status>>>(
        &self,
        leader: &str,
        sender: &Sender,
        asked: T,
        method: impl FnOnce(OperatorClient<Channel>, tonic::Request<T>) -> F,
    ) -> Result<R, Status> {
        let request = on_behalf_of(asked, &sender.link, sender.authorization.as_deref());
        reply_of(leader, method(OperatorClient::new(self.channel(leader)?), request)).await
    }
}

/// Builds a request to forward on behalf of its original sender.
fn on_behalf_of<T>(asked: T, link: &Link, authorization: Option<&str>) -> tonic::Request<T> {
    let mut request = tonic::Request::new(asked);
    let client = describe_client(link, authorization).encode_to_vec();
    request.metadata_mut().insert_bin(ON_BEHALF_OF, MetadataValue::from_bytes(&client));
    let own = work::header_of(&tracing::Span::current()).and_then(|own| own.parse().ok());
    if let Some(own) = own {
        request.metadata_mut().insert(work::TRACEPARENT, own);
    }
    request
}

/// Waits for the answer of the leader.
async fn reply_of<T>(
    leader: &str,
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(ANSWER_TIMEOUT, call).await {
        Ok(Ok(reply)) => Ok(reply.into_inner()),
        Ok(Err(status)) if std::error::Error::source(&status).is_some() => {
            Err(connection_error(leader, &status))
        }
        Ok(Err(status)) => Err(status),
        Err(_) => Err(Refusal::Unknown.status()),
    }
}

/// Builds the error for a client whose request could not be forwarded to the leader. `status` is
/// the connection failure. If the request never left this host, the error says that the leader
/// cannot be reached. Otherwise it says that the result is unknown.
fn connection_error(leader: &str, status: &Status) -> Status {
    match connection_broke(status) {
        true => Refusal::Unknown.status(),
        false => Status::unavailable(format!(
            "the leader ({leader}) cannot be reached from here: {}",
            cause(status)
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_description_survives_encoding() {
        let certified = Certified {
            name: "anna".to_owned(),
            grants: vec![
                Grant::parse("operator:shop").expect("a grant"),
                Grant::parse("viewer").expect("a grant"),
            ],
            hosts: vec!["c9.example.com".to_owned()],
            serial: "5f0c".to_owned(),
            issuer_serials: vec!["1551".to_owned()],
            not_before_s: 100,
            not_after_s: 200,
            lifetime_s: 3_600,
            revocation_id: 7,
            invitation: Some(Default::default()),
        };
        for certified in [None, Some(Arc::new(certified))] {
            let address = "192.0.2.7:4711".parse().expect("an address");
            let mut link = Link::forwarded(address, certified);
            link.tunnelled_from = Some([192, 0, 2, 9].into());
            for engine in [&STANDARD, &STANDARD_NO_PAD] {
                let client = describe_client(&link, Some("Bearer x")).encode_to_vec();
                let back = read(engine.encode(client).as_bytes()).expect("it is one");
                assert_eq!(back.authorization.as_deref(), Some("Bearer x"));
                let back = back.link;
                assert_eq!(back.origin(), "192.0.2.7:4711 (tunnel from 192.0.2.9)");
                assert_eq!((back.address, &back.certified), (link.address, &link.certified));
            }
        }
        for bad in [
            "",
            "!",
            "AAAA",
            &STANDARD.encode(
                OnBehalfOf { origin: "here".to_owned(), ..OnBehalfOf::default() }.encode_to_vec(),
            ),
        ] {
            assert!(read(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
