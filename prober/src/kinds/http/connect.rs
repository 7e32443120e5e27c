//! Sends an HTTP request and reads the response. This module opens the connection (through a proxy
//! if configured), does the TLS handshake, and speaks HTTP/1.1, 2 or 3.

use std::time::Duration;

use bytes::Bytes;
use http::{StatusCode, Uri};
use hyper::client::conn::http2;
use hyper_util::rt::TokioIo;
use probity_proto::certificates::first_expiry_s;
use probity_proto::v1::{CertificateOwner, HttpVersion, Reason};
use prost::Message;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::assert;
use super::body;
use super::error::{Error, TCP_HEAD_BYTES_MAX, failure};
use super::http1;
#[cfg(feature = "http3")]
use super::http3;
use super::pool::{Driver, Opened, Pool, PooledConnection, Sender};
#[cfg(feature = "http3")]
use super::quic::QuicConnection;
use super::request::{Draft, basic};
use super::step::{Answer, Shared, Step, unix_time};
use super::tokens::{TokenKey, Tokens};
use super::url::Endpoint;
use crate::net::TcpConnection;
use crate::net::proxy::{self, Tunnel};
use crate::run::needs::Need;
use crate::run::work::WorkClock;
use crate::run::{Attempt, Failure, Oddity};
use crate::tls::Effects;

/// How long a run waits for the task of a closed connection to end.
const DRIVER_WAIT: Duration = Duration::from_millis(200);

/// A new connection, before its first request.
enum NewConnection {
    H1(TcpConnection),
    H2(TcpConnection),
    #[cfg(feature = "http3")]
    H3(QuicConnection),
}

/// Sends one request and returns its response. Fails if the response has a status that `step` does
/// not expect.
///
/// Redirects are an exception if `step` allows following them. This function then returns the
/// redirect without its body and without checking its status, and the caller follows it.
pub(super) async fn exchange(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    uri: &Uri,
    draft: &mut Draft,
    step: Option<Step<'_>>,
) -> Result<Answer, Failure> {
    let effects = if draft.method.is_safe() { Effects::None } else { Effects::Request };
    let mut tries = attempt.begin_tries(effects);
    loop {
        let outcome = try_exchange(attempt, shared, uri, draft, step).await;
        if let Some(outcome) = tries.conclude(attempt, outcome) {
            return outcome;
        }
    }
}

async fn try_exchange(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    uri: &Uri,
    draft: &mut Draft,
    step: Option<Step<'_>>,
) -> Result<Answer, Failure> {
    let endpoint = Endpoint::of(uri);
    attempt.fact("url.scheme", if endpoint.secure { "https" } else { "http" });
    let proxy = shared.check.proxy.as_deref();
    let to_proxy = !endpoint.secure && proxy.is_some_and(|p| p.url.starts_with("http://"));
    if let Some(proxy) = proxy.filter(|p| to_proxy && !p.username.is_empty()) {
        draft.proxy_authorization = Some(basic(
            &proxy.username,
            &attempt.secret(&proxy.password_secret_ref, proxy::host(proxy)).await?,
        )?);
    }
    let mut version = match shared.check.version() {
        // The request for an OAuth token uses the version that the token server prefers.
        HttpVersion::HttpVersion3 if step.is_none() => HttpVersion::Auto,
        version => version,
    };
    let exchange = Exchange { shared, uri, draft, step, to_proxy };
    let mut is_repeated = false;
    loop {
        match exchange.connect_and_send(attempt, &endpoint, version).await {
            // IIS does this for paths that need a client certificate or Windows authentication.
            Err(Error::Http1Required(_)) if version == HttpVersion::Auto => {
                attempt.note(Oddity::Http2Refused);
                version = HttpVersion::HttpVersion11;
            }
            Err(Error::Unprocessed(_)) if !is_repeated => is_repeated = true,
            done => {
                let answer = done?;
                if is_repeated {
                    attempt.note(Oddity::Http2Retried);
                }
                return Ok(answer);
            }
        }
    }
}

#[derive(Clone, Copy)]
struct Exchange<'x> {
    shared: Shared<'x>,
    uri: &'x Uri,
    draft: &'x Draft,
    step: Option<Step<'x>>,
    /// Whether the request goes to a proxy, with the whole URL and without a tunnel.
    to_proxy: bool,
}

impl Exchange<'_> {
    /// Sends the request on a connection from the pool, or on a new one.
    async fn connect_and_send(
        self,
        attempt: &mut Attempt<'_>,
        endpoint: &Endpoint<'_>,
        version: HttpVersion,
    ) -> Result<Answer, Error> {
        let key =
            self.shared.check.reuse.then(|| pool_key(attempt, self.shared, endpoint, version));
        let kept = key.as_ref().and_then(|key| attempt.context.states.get::<Pool>().take(key));
        // A new client would refuse a certificate that has expired since the handshake.
        let is_valid = |kept: &PooledConnection| {
            let now_s = jiff::Timestamp::now().as_second();
            let server_s = first_expiry_s(&kept.opened.certificates);
            self.shared.tls.skip_verify || server_s.is_none_or(|s| now_s <= s)
        };
        // A new handshake uses a renewed client certificate, which ends its ticket.
        let has_fresh_client = |kept: &PooledConnection| {
            let now_s = jiff::Timestamp::now().as_second();
            let mut all = kept.opened.certificates.iter();
            all.all(|one| one.owner() == CertificateOwner::Server || now_s < one.due_s())
        };
        if let Some(kept) = kept.filter(is_valid).filter(has_fresh_client) {
            attempt.peer.clone_from(&kept.peer);
            attempt.trail.tcp_packet_bytes = None;
            attempt.needs.last = Need::AnyOf(kept.peer.parse().into_iter().collect());
            attempt.own_work.include(&kept.opened.work);
            attempt.oddities.extend(&kept.opened.oddities);
            attempt.certificates.extend_from_slice(&kept.opened.certificates);
            attempt.fact("http.connection.reused", "true");
            attempt.phases.begin("request");
            match self.send(attempt, kept.sender).await {
                // The server closed the connection before it got the request. That is not a failure
                // of the target.
                Err(Error::Unsent) => {}
                Err(Error::Unprocessed(f)) => {
                    attempt.fact("http.connection.retried", f.reason.label());
                }
                // The server closed the connection while the request was on its way. A client that
                // reuses connections must expect that (RFC 9110, section 9.2.2). Send the request
                // again on a new connection, which shows whether the target fails. With HTTP/3, a
                // stopped server causes `ConnectRefused` instead of a closed connection.
                Err(Error::Unanswered(f))
                    if matches!(
                        f.reason,
                        Reason::ConnectionClosed | Reason::ConnectionReset | Reason::ConnectRefused
                    ) && self.draft.method.is_idempotent() =>
                {
                    attempt.fact("http.connection.retried", f.reason.label());
                }
                other => return self.return_to_pool(attempt, key, kept.opened, other),
            }
        }
        if key.is_some() {
            attempt.fact("http.connection.reused", "false");
        }
        self.send_on_new(attempt, endpoint, version, key).await
    }

    async fn send_on_new(
        self,
        attempt: &mut Attempt<'_>,
        endpoint: &Endpoint<'_>,
        version: HttpVersion,
        key: Option<Vec<u8>>,
    ) -> Result<Answer, Error> {
        let earlier = attempt.certificates.len();
        let at = Instant::now();
        let opened = open_connection(attempt, self.shared, endpoint, version).await?;
        attempt.phases.begin("request");
        let work = attempt.own_work.clock.clone();
        let (sender, mut driver) = start_http(opened, &work).await?;
        let done = self.send(attempt, sender).await;
        // Only the task of the connection knows why that ended, such as by an alert of TLS.
        if matches!(done, Err(Error::Unsent))
            && let Some(driver) = driver.take()
            && let Ok(Ok(Some(failure))) = tokio::time::timeout(DRIVER_WAIT, driver).await
        {
            return Err(failure.into());
        }
        let certificates = attempt.certificates[earlier..].to_vec();
        let oddities = attempt.fallback.oddities();
        let opened = Opened { _driver: driver, work, oddities, certificates, at };
        self.return_to_pool(attempt, key, opened, done)
    }

    /// Sends the request. Returns the response, and the sender if its connection can be used again.
    async fn send(
        self,
        attempt: &mut Attempt<'_>,
        mut sender: Sender,
    ) -> Result<(Answer, Option<Sender>), Error> {
        let check = self.shared.check;
        let request = self.draft.request(self.uri, sender.version(), self.to_proxy, check.reuse)?;
        let response = sender.send(attempt, request, &self.draft.spellings).await?;
        attempt.phases.begin("transfer");
        let (parts, incoming) = response.into_parts();
        attempt.fact("http.response.status_code", parts.status.as_str());
        attempt.trail.note_response(parts.status, &parts.headers);
        attempt.fact("network.protocol.version", assert::version_word(parts.version));
        let text = |name| parts.headers.get(name).and_then(|v| v.to_str().ok());
        if let Some(length) = text(http::header::CONTENT_LENGTH) {
            attempt.fact("http.response.header.content-length", length);
        }
        // Report the date as Unix time, because metrics and comparisons need numbers.
        if let Some(at) = text(http::header::LAST_MODIFIED).and_then(unix_time) {
            attempt.fact("http.response.header.last-modified", at.to_string());
        }
        let mut answer = Answer {
            status: parts.status,
            version: parts.version,
            headers: parts.headers,
            body: Bytes::new(),
            held: None,
            redirect_cookies: Vec::new(),
        };
        let observer = self.step.and_then(|step| step.observer);
        if observer.is_some_and(|observer| !observer.on_head(&answer))
            || self.step.is_some_and(|step| step.location_to_follow(&answer).is_some())
        {
            return Ok((answer, None));
        }
        if parts.status == StatusCode::UNAUTHORIZED
            && let Some(key) =
                self.step.and_then(|step| TokenKey::of(attempt.namespace, check, step))
        {
            attempt.context.states.get::<Tokens>().forget(&key);
        }
        if let Some(expect) = self.step.and_then(|s| s.expect)
            && let Err(failure) = assert::status(expect, parts.status.as_u16())
        {
            let failure = if self.to_proxy { blame_proxy(failure, &answer) } else { failure };
            let page = (&answer.headers, incoming);
            return Err(super::error_page::add_start(attempt, check, page, failure).await.into());
        }
        if answer.lacks_announced_body() {
            let message = "the response has status 204, but its content-length announces a body";
            return Err(Failure::new(Reason::ProtocolError, message).into());
        }
        let (body, held) = body::read(attempt, check, self.step, &answer.headers, incoming).await?;
        (answer.body, answer.held) = (body, Some(held));
        Ok((answer, Some(sender)))
    }

    /// Puts the connection into the pool if the probe reuses connections, and this one can be used
    /// again.
    fn return_to_pool(
        self,
        attempt: &mut Attempt<'_>,
        key: Option<Vec<u8>>,
        opened: Opened,
        done: Result<(Answer, Option<Sender>), Error>,
    ) -> Result<Answer, Error> {
        let (answer, sender) = done?;
        if let (Some(key), Some(mut sender)) = (key, sender)
            && !sender.closed()
        {
            attempt.context.states.get::<Pool>().put(
                key,
                PooledConnection {
                    sender,
                    opened,
                    peer: attempt.peer.clone(),
                    since: Instant::now(),
                },
            );
        }
        Ok(answer)
    }
}

/// Makes a wrong status the failure of the proxy, if the answer shows that the proxy has made it
/// (RFC 9209, or the header of Squid).
fn blame_proxy(failure: Failure, answer: &Answer) -> Failure {
    let text = |name| answer.headers.get(name).and_then(|value| value.to_str().ok());
    let said = text("proxy-status").filter(|s| s.contains("error=")).or(text("x-squid-error"));
    let asks = answer.status == StatusCode::PROXY_AUTHENTICATION_REQUIRED;
    let Some(why) = said.or(asks.then_some("it wants credentials")) else { return failure };
    let message = format!("the proxy itself returned {}: {why}", answer.status.as_u16());
    Failure { reason: Reason::ProxyError, message, ..failure }
}

/// Starts HTTP on a connection. HTTP/2 and HTTP/3 need a task that drives the connection. `work`
/// counts the task's processor time.
async fn start_http(
    opened: NewConnection,
    work: &WorkClock,
) -> Result<(Sender, Option<Driver>), Failure> {
    match opened {
        NewConnection::H1(wire) => Ok((Sender::H1(Box::new(http1::Connection::new(wire))), None)),
        NewConnection::H2(wire) => {
            let mut builder = http2::Builder::new(work.clone());
            builder.max_header_list_size(TCP_HEAD_BYTES_MAX as u32);
            let (sender, connection) =
                builder.handshake(TokioIo::new(wire)).await.map_err(|e| failure(&e))?;
            let driver = work.spawn(async move { connection.await.err().map(|e| failure(&e)) });
            Ok((Sender::H2(sender), Some(AbortOnDropHandle::new(driver))))
        }
        #[cfg(feature = "http3")]
        NewConnection::H3(quic) => {
            let (sender, driver) = http3::open(quic, work).await?;
            Ok((Sender::H3(sender), Some(driver)))
        }
    }
}

#[cfg(feature = "http3")]
async fn open_quic(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    endpoint: &Endpoint<'_>,
) -> Result<NewConnection, Failure> {
    if !endpoint.secure {
        return Err(Failure::new(Reason::VersionMismatch, "HTTP/3 needs an https URL"));
    }
    if shared.check.proxy.is_some() {
        return Err(Failure::new(
            Reason::Unsupported,
            "HTTP/3 does not support a proxy, but the probe has one",
        ));
    }
    let addresses = attempt.resolve(&endpoint.host).await?;
    attempt
        .quic(&addresses, endpoint.port, &endpoint.name(), shared.tls, &[b"h3"])
        .await
        .map(NewConnection::H3)
}

/// Opens a connection to the target.
async fn open_connection(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    endpoint: &Endpoint<'_>,
    version: HttpVersion,
) -> Result<NewConnection, Failure> {
    if version == HttpVersion::HttpVersion3 {
        #[cfg(feature = "http3")]
        return open_quic(attempt, shared, endpoint).await;
        #[cfg(not(feature = "http3"))]
        return Err(Failure::new(Reason::Unsupported, crate::failure::NO_HTTP3));
    }
    let stream = match &shared.check.proxy {
        Some(proxy) => {
            let host = shared.tunnel.and_then(Tunnel::host).map_or(endpoint.name(), Into::into);
            let headers = shared.tunnel.map_or(&[][..], |tunnel| &tunnel.headers);
            let tunnel = endpoint.secure.then_some(headers);
            proxy::connect(attempt, proxy, &host, endpoint.port, tunnel).await?
        }
        None => {
            let addresses = attempt.resolve(&endpoint.host).await?;
            attempt.connect(&addresses, endpoint.port).await?
        }
    };
    if !endpoint.secure {
        let wire = TcpConnection::Plain(stream);
        return Ok(if version == HttpVersion::HttpVersion2 {
            NewConnection::H2(wire)
        } else {
            NewConnection::H1(wire)
        });
    }
    let alpn: &[&[u8]] = match version {
        HttpVersion::HttpVersion11 => &[b"http/1.1"],
        HttpVersion::HttpVersion2 => &[b"h2"],
        // HTTP/3 cannot occur here, because it was handled at the top of this function.
        HttpVersion::Auto | HttpVersion::HttpVersion3 => &[b"h2", b"http/1.1"],
    };
    let stream = attempt.tls(stream, &endpoint.name(), shared.tls, alpn).await?;
    let h2 = stream.is_http2();
    let wire = TcpConnection::Tls(Box::new(stream));
    match (version, h2) {
        (HttpVersion::HttpVersion2, false) => {
            Err(Failure::new(Reason::VersionMismatch, "the server does not offer HTTP/2 (ALPN)"))
        }
        (_, true) => Ok(NewConnection::H2(wire)),
        (_, false) => Ok(NewConnection::H1(wire)),
    }
}

/// The pool key: everything that distinguishes connections.
fn pool_key(
    attempt: &Attempt<'_>,
    shared: Shared<'_>,
    endpoint: &Endpoint<'_>,
    version: HttpVersion,
) -> Vec<u8> {
    // Namespaces do not share connections, because a connection may be authenticated with secrets
    // of its namespace.
    let mut key = format!(
        "{} {} {}:{} {} {}",
        attempt.namespace,
        endpoint.secure,
        endpoint.host,
        endpoint.port,
        version as i32,
        attempt.family as i32
    )
    .into_bytes();
    for part in
        [shared.tls.encode_length_delimited_to_vec(), attempt.net.encode_length_delimited_to_vec()]
    {
        key.extend(part);
    }
    key.extend(shared.check.proxy.iter().flat_map(Message::encode_length_delimited_to_vec));
    key
}
