//! Connects to coordinators: keep-alive, time limits, and calls that follow the leader.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::alphabet::Alphabet;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use tonic::Status;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::MESSAGE_BYTES_MAX;
use crate::attempts::Attempts;
use crate::connect::{self, Route, Trust};
use crate::refusal::{LEADER_KEY, Refusal, stretch_of};
pub use crate::status::{cause, connection_broke, is_certificate_error};
use crate::tls::{TlsError, TlsFiles, is_loopback};
use crate::tunnel::{WebAddress, to_member};
use crate::v1::operator_client::OperatorClient;

/// Why an address cannot be dialled.
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    /// The address is neither host:port nor a web address.
    #[error(
        "invalid address {0:?}: expected host:port, for example 127.0.0.1:7601, or a web \
         address"
    )]
    Invalid(String),
    /// The address is not a loopback address, so it requires TLS, but no TLS files are configured.
    #[error(
        "{0} is not on this host, and no TLS files are configured: plain text is allowed on \
         loopback only"
    )]
    PlainText(String),
    /// A tunnel always has TLS inside, but no TLS files are configured.
    #[error(
        "the web address {0} needs --tls-dir, with at least the cluster's ca.crt (`probity ca \
         enrol` writes it)"
    )]
    TunnelWithoutTls(String),
    /// The TLS files cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// A base64 variant in which encoded texts sort in the same order as the original bytes.
const SORTABLE_BASE64: GeneralPurpose = GeneralPurpose::new(
    &match Alphabet::new("-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz") {
        Ok(alphabet) => alphabet,
        Err(_) => panic!("64 characters"),
    },
    NO_PAD,
);

/// A new request id. A coordinator applies retries with the same id only once.
///
/// The id has 48 bits of this host's time in milliseconds and 80 random bits, as in a UUID of
/// version 7 (RFC 9562, section 5.7). New ids therefore sort next to each other in a coordinator's
/// table of requests. The 22 characters of an id fit into the table's key without an allocation.
pub fn request_id() -> String {
    let ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_millis() as u64);
    let mut id = [0; 16];
    id[..6].copy_from_slice(&ms.to_be_bytes()[2..]);
    id[6..].copy_from_slice(&rand::random::<[u8; 10]>());
    SORTABLE_BASE64.encode(id)
}

/// A channel to `address`, which is host:port or a web address. It connects at the first call, and
/// again after the connection broke. Each new connection reads the TLS files, so it uses renewed
/// certificates.
pub fn channel(address: &str, tls: Option<&TlsFiles>) -> Result<Channel, AddressError> {
    if let Some(files) = tls {
        // Unusable files are an error before anything is dialled.
        files.client()?;
    }
    channel_with(address, trust_of(tls))
}

/// Whether a coordinator at `address` accepts a connection now.
pub async fn is_reachable(address: &str, tls: Option<&TlsFiles>) -> bool {
    let trust = trust_of(tls);
    let Ok(route) = route_of(address, &trust) else { return false };
    matches!(tokio::time::timeout(route.timeout(), connect::dial(route, trust)).await, Ok(Ok(_)))
}

pub(crate) fn trust_of(tls: Option<&TlsFiles>) -> Trust {
    tls.cloned().map_or(Trust::Loopback, Trust::Files)
}

fn host_and_port(address: &str) -> &str {
    address.strip_prefix("http://").or_else(|| address.strip_prefix("https://")).unwrap_or(address)
}

pub(crate) fn route_of(address: &str, trust: &Trust) -> Result<Route, AddressError> {
    let is_plain = matches!(trust, Trust::Loopback);
    let direct = match WebAddress::parse(address) {
        Some(web) if !is_plain => return Ok(Route::Web(web)),
        Some(web) => {
            web.as_direct().ok_or_else(|| AddressError::TunnelWithoutTls(address.to_owned()))?
        }
        None => address.to_owned(),
    };
    if !format!("http://{direct}").parse::<Uri>().is_ok_and(|uri| uri.port().is_some()) {
        return Err(AddressError::Invalid(direct));
    }
    if is_plain && !is_loopback(&direct) {
        return Err(AddressError::PlainText(direct));
    }
    Ok(Route::Direct(direct))
}

/// Like [`channel`], but `trust` says how to verify the coordinator's identity.
pub(crate) fn channel_with(address: &str, trust: Trust) -> Result<Channel, AddressError> {
    let route = route_of(address, &trust)?;
    Ok(quick_endpoint(&route)?.connect_with_connector_lazy(connect::connector(route, trust)))
}

/// Detects a peer that vanished within 3 s.
pub(crate) fn quick_endpoint(route: &Route) -> Result<Endpoint, AddressError> {
    endpoint(route, Duration::from_secs(1), Duration::from_secs(2))
}

/// Like [`channel`], for large messages on a thin line, where a ping waits for seconds behind them.
/// It detects a peer that vanished only within 20 s.
pub fn patient_channel(address: &str, tls: Option<&TlsFiles>) -> Result<Channel, AddressError> {
    let trust = trust_of(tls);
    let route = route_of(address, &trust)?;
    let endpoint = endpoint(&route, Duration::from_secs(5), Duration::from_secs(15))?;
    Ok(endpoint.connect_with_connector_lazy(connect::connector(route, trust)))
}

fn endpoint(
    route: &Route,
    ping_every: Duration,
    timeout: Duration,
) -> Result<Endpoint, AddressError> {
    // The scheme only completes the URI. The connector adds TLS.
    let endpoint = Endpoint::from_shared(format!("http://{}", route.server()))
        .map_err(|_| AddressError::Invalid(route.server()))?
        .connect_timeout(route.timeout().max(timeout))
        .http2_keep_alive_interval(ping_every)
        .keep_alive_timeout(timeout)
        .keep_alive_while_idle(true);
    Ok(endpoint)
}

/// A client for the gRPC API that operators use. It knows several coordinators, and finds the
/// leader among them.
///
/// A cluster can briefly lack a leader, as in an election, so the client retries failed calls.
/// Retries keep the request id, so a change is applied only once. The client gives up when its
/// timeout, `patience`, has expired and it has tried every coordinator.
///
/// The timeout starts again the first time that a coordinator fails in the middle of a call.
/// Otherwise a large change could use up the whole timeout and leave no time for a retry.
/// It also grows with the time-outs of members on a wide network.
///
/// The client skips coordinators that do not belong to a cluster. Such a coordinator has lost its
/// data or is waiting to join.
#[derive(Debug, Clone)]
pub struct Operator {
    addresses: Vec<String>,
    tls: Option<TlsFiles>,
    /// The token that is sent with each call if there is no client certificate.
    token: Option<AsciiMetadataValue>,
    /// The header `traceparent` (W3C Trace Context) that is sent with each call.
    traceparent: Option<AsciiMetadataValue>,
    /// Whether this client has called a method that changes something.
    has_changed: bool,
    patience: Duration,
    /// The address that answered last, with its channel.
    current: Option<(String, OperatorChannel)>,
}

impl Operator {
    /// Creates a client for these coordinators, without connecting.
    pub fn new(addresses: Vec<String>, tls: Option<TlsFiles>, patience: Duration) -> Self {
        Operator {
            addresses,
            tls,
            token: None,
            traceparent: None,
            has_changed: false,
            patience,
            current: None,
        }
    }

    /// Sends a token with each call. Fails if the token cannot be a header value.
    pub fn with_token(mut self, token: &str) -> Result<Self, String> {
        let value = format!("Bearer {token}").parse().map_err(|_| {
            "the token contains characters that are not allowed in a token".to_owned()
        })?;
        self.token = Some(value);
        Ok(self)
    }

    /// Sends the header `traceparent` with each call, so that coordinators add their spans to that
    /// trace. A text that cannot be a header is ignored.
    pub fn set_traceparent(&mut self, traceparent: &str) {
        self.traceparent = traceparent.parse().ok();
    }

    /// Whether this client called a method that changes something, successfully or not.
    pub fn has_changed(&self) -> bool {
        self.has_changed
    }

    /// The address that answered last.
    pub fn address(&self) -> Option<&str> {
        self.current.as_ref().map(|(address, _)| address.as_str())
    }

    /// Returns one client for each known coordinator, except the coordinator that answered last.
    /// Used for calls that must reach more than one coordinator.
    pub fn others(&self) -> Vec<Operator> {
        let others =
            self.addresses.iter().filter(|address| Some(address.as_str()) != self.address());
        others
            .map(|address| Operator {
                addresses: vec![address.clone()],
                patience: Duration::ZERO,
                current: None,
                ..self.clone()
            })
            .collect()
    }

    fn dial(&self, address: &str) -> Result<OperatorChannel, AddressError> {
        let headers = Headers { token: self.token.clone(), traceparent: self.traceparent.clone() };
        Ok(InterceptedService::new(channel(address, self.tls.as_ref())?, headers))
    }

    /// Connects to the leader that answered a forwarded call, so that the next call needs no
    /// forwarding. Returns `None` unless `leader` is a configured address, because other addresses
    /// may not be reachable from this host.
    fn dial_known(&self, leader: &str) -> Option<(String, OperatorChannel)> {
        let known = self.addresses.iter().find(|address| host_and_port(address) == leader)?;
        Some((known.clone(), self.dial(known).ok()?))
    }

    /// Calls a method that changes something at the leader. `call` can run several times, so its
    /// request must contain a request id.
    pub async fn call<T, F>(&mut self, call: F) -> Result<T, Status>
    where
        F: AsyncFn(OperatorClient<OperatorChannel>) -> Result<tonic::Response<T>, Status>,
    {
        self.call_via(async |via| call(operator(via)).await).await
    }

    /// Sends a request that changes something at the leader, like [`Operator::call`]. Here the
    /// closure receives the channel instead of a client, so it can use any gRPC service.
    pub async fn call_via<T, F>(&mut self, call: F) -> Result<T, Status>
    where
        F: AsyncFn(OperatorChannel) -> Result<tonic::Response<T>, Status>,
    {
        self.has_changed = true;
        self.retry(Attempts::for_change(), call).await
    }

    /// Calls a method that only reads. A read changes nothing, so it never fails with an "outcome
    /// is unknown" error.
    pub async fn read<T, F>(&mut self, call: F) -> Result<T, Status>
    where
        F: AsyncFn(OperatorClient<OperatorChannel>) -> Result<tonic::Response<T>, Status>,
    {
        self.retry(Attempts::for_read(), async |via| call(operator(via)).await).await
    }

    async fn retry<T, F>(&mut self, mut attempts: Attempts, call: F) -> Result<T, Status>
    where
        F: AsyncFn(OperatorChannel) -> Result<tonic::Response<T>, Status>,
    {
        let mut waits_since = Instant::now();
        let mut patience = self.patience;
        let mut has_failed_at_work = false;
        let mut turn = 0;
        loop {
            let (address, via) = match self.current.take() {
                Some(current) => current,
                None => {
                    let address = self.addresses[turn % self.addresses.len()].clone();
                    turn += 1;
                    let via =
                        self.dial(&address).map_err(|e| Status::invalid_argument(describe(&e)))?;
                    (address, via)
                }
            };
            let began = Instant::now();
            let status = match call(via.clone()).await {
                Ok(reply) => {
                    let leader =
                        reply.metadata().get(LEADER_KEY).and_then(|value| value.to_str().ok());
                    self.current =
                        leader.and_then(|leader| self.dial_known(leader)).or(Some((address, via)));
                    return Ok(reply.into_inner());
                }
                Err(status) => status,
            };
            let refusal = Refusal::of(&status);
            if !has_failed_at_work && failed_at_work(&status, began.elapsed()) {
                has_failed_at_work = true;
                waits_since = Instant::now();
            }
            patience = patience.max(self.patience * stretch_of(&status));
            attempts.add(&address, status)?;
            // Ask each coordinator once, even after the deadline: coordinators that hang can use up
            // the time before a healthy one is asked.
            let late = waits_since.elapsed() >= patience;
            if late && turn >= self.addresses.len() || attempts.all_outside(&self.addresses) {
                return Err(attempts.final_error());
            }
            match refusal {
                Some(Refusal::NotLeader(Some(leader)))
                    if to_member(&address, &leader) != address && !late =>
                {
                    let leader = to_member(&address, &leader);
                    let via =
                        self.dial(&leader).map_err(|e| Status::invalid_argument(describe(&e)))?;
                    self.current = Some((leader, via));
                }
                _ => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

/// Whether a coordinator failed, or lost its leadership, in the middle of a call.
///
/// A follower rejects a call with `NotLeader` at once. So a slow `NotLeader` (a second or more)
/// suggests that the coordinator began the call as leader, and then lost its leadership.
fn failed_at_work(status: &Status, took: Duration) -> bool {
    match Refusal::of(status) {
        Some(Refusal::Unknown) => true,
        Some(Refusal::NotLeader(_)) => took >= Duration::from_secs(1),
        _ => connection_broke(status),
    }
}

fn operator(via: OperatorChannel) -> OperatorClient<OperatorChannel> {
    OperatorClient::new(via)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

/// A gRPC channel that adds the client's token and `traceparent` header to each call, if they are
/// set.
pub type OperatorChannel = InterceptedService<Channel, Headers>;

/// Adds the token and the `traceparent` header to each call, if they are set.
#[derive(Debug, Clone)]
pub struct Headers {
    token: Option<AsciiMetadataValue>,
    traceparent: Option<AsciiMetadataValue>,
}

impl tonic::service::Interceptor for Headers {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, Status> {
        if let Some(token) = &self.token {
            request.metadata_mut().insert("authorization", token.clone());
        }
        if let Some(traceparent) = &self.traceparent {
            request.metadata_mut().insert("traceparent", traceparent.clone());
        }
        Ok(request)
    }
}

/// The text of an error and all its causes, on one line.
pub fn describe(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        text.push_str(": ");
        text.push_str(&inner.to_string());
        cause = inner.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_ids_are_unique_and_sort_by_time() {
        let first = request_id();
        std::thread::sleep(Duration::from_millis(2));
        let later: std::collections::BTreeSet<String> = (0..1_000).map(|_| request_id()).collect();
        assert_eq!(later.len(), 1_000);
        assert!(later.iter().all(|id| id.len() == 22 && *id > first), "{first} before {later:?}");
    }

    #[tokio::test]
    async fn plain_text_is_allowed_on_loopback_only() {
        assert!(channel("127.0.0.1:7601", None).is_ok());
        assert!(channel("[::1]:7601", None).is_ok());
        let refused = channel("c1.example.com:7601", None).expect_err("not loopback");
        assert!(matches!(refused, AddressError::PlainText(_)));
        assert!(matches!(channel("127.0.0.1", None), Err(AddressError::Invalid(_))));
    }

    #[tokio::test]
    async fn change_is_repeated_when_its_leader_fails_after_a_long_time() {
        for failure in [Refusal::Unknown, Refusal::NotLeader(None)] {
            let patience = Duration::from_millis(500);
            let mut operator = Operator::new(vec!["127.0.0.1:1".to_owned()], None, patience);
            let calls = std::cell::Cell::new(0);
            let reply = operator
                .call_via(async |_| {
                    calls.set(calls.get() + 1);
                    match calls.get() {
                        1 => {
                            tokio::time::sleep(patience * 2).await;
                            Err(failure.status())
                        }
                        2 => Err(Refusal::NotLeader(None).status()),
                        _ => Ok(tonic::Response::new(7)),
                    }
                })
                .await;
            assert_eq!(reply.expect("the new leader answers"), 7, "{failure}");
        }
    }
}
