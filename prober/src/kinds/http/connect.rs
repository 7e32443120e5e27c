//! Sends an HTTP request and reads the response. This module opens the connection (through a proxy
//! if configured), does the TLS handshake, and speaks HTTP/1.1, 2 or 3.

use bytes::Bytes;
use futures_util::FutureExt;
use http::{StatusCode, Uri};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::TokioIo;
use probity_proto::v1::{HttpVersion, Reason};
use prost::Message;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::assert;
use super::body;
use super::error::{Error, HEAD_BYTES_MAX, failure};
#[cfg(feature = "http3")]
use super::http3;
use super::pool::{PooledConnection, Sender};
#[cfg(feature = "http3")]
use super::quic::QuicConnection;
use super::request::{Draft, basic};
use super::step::{Answer, Shared, Step};
use crate::net::TcpConnection;
use crate::net::proxy;
use crate::run::work::WorkClock;
use crate::run::{Attempt, Failure};

/// A new connection, before its first request.
enum NewConnection {
    H1(TcpConnection),
    H2(TcpConnection),
    #[cfg(feature = "http3")]
    H3(QuicConnection),
}

/// The server that a URL names.
struct Endpoint<'u> {
    secure: bool,
    host: &'u str,
    port: u16,
}

impl<'u> Endpoint<'u> {
    fn of(uri: &'u Uri) -> Result<Endpoint<'u>, Failure> {
        let secure = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => {
                return Err(Failure::new(
                    Reason::ProtocolError,
                    format!("unsupported URL {uri} (want http:// or https://)"),
                ));
            }
        };
        Ok(Endpoint {
            secure,
            host: uri.host().unwrap_or_default(),
            port: uri.port_u16().unwrap_or(if secure { 443 } else { 80 }),
        })
    }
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
    let endpoint = Endpoint::of(uri)?;
    attempt.fact("url.scheme", if endpoint.secure { "https" } else { "http" });
    let proxy = shared.check.proxy.as_ref();
    let to_proxy = !endpoint.secure && proxy.is_some_and(|p| p.url.starts_with("http://"));
    if let Some(proxy) = proxy.filter(|p| to_proxy && !p.username.is_empty()) {
        draft.proxy_authorization = Some(basic(
            &proxy.username,
            &attempt.secret(&proxy.password_secret_ref, proxy::host(proxy)).await?,
        )?);
    }
    let version = match shared.check.version() {
        // The request for an OAuth token uses the version that the token server prefers.
        HttpVersion::HttpVersion3 if step.is_none() => HttpVersion::Auto,
        version => version,
    };
    let exchange = Exchange { shared, uri, draft, step, to_proxy };
    if !shared.check.reuse {
        let opened = open_connection(attempt, shared, &endpoint, version).await?;
        return exchange.send_once(attempt, opened).await;
    }
    let key = pool_key(attempt, shared, &endpoint, version);
    if let Some(kept) = attempt.context.pool.take(&key) {
        attempt.peer.clone_from(&kept.peer);
        attempt.own_work.include(&kept.work);
        attempt.fact("http.connection.reused", "true");
        attempt.phases.begin("request");
        match exchange.send(attempt, kept.sender).await {
            // The server closed the connection before it got the request. That is not a failure of
            // the target.
            Err(Error::Unsent) => {}
            // The server closed the connection while the request was on its way. A client that
            // reuses connections must expect that (RFC 9110, section 9.2.2). Send the request again
            // on a new connection, which shows whether the target fails. With HTTP/3, a stopped
            // server causes `ConnectRefused` instead of a closed connection.
            Err(Error::Unanswered(f))
                if matches!(
                    f.reason,
                    Reason::ConnectionClosed | Reason::ConnectionReset | Reason::ConnectRefused
                ) && draft.method.is_idempotent() =>
            {
                attempt.fact("http.connection.retried", f.reason.label());
            }
            other => return exchange.return_to_pool(attempt, key, (kept.driver, kept.work), other),
        }
    }
    attempt.fact("http.connection.reused", "false");
    let opened = open_connection(attempt, shared, &endpoint, version).await?;
    attempt.phases.begin("request");
    let work = attempt.own_work.clock.clone();
    let (sender, driver) = spawn_driver(opened, &work).await?;
    let done = exchange.send(attempt, sender).await;
    exchange.return_to_pool(attempt, key, (driver, work), done)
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
    /// Sends the request on a connection that is closed afterwards. An HTTP/1.1 connection is
    /// polled inside this function, which avoids the cost of spawning a task.
    async fn send_once(
        self,
        attempt: &mut Attempt<'_>,
        opened: NewConnection,
    ) -> Result<Answer, Failure> {
        attempt.phases.begin("request");
        let wire = match opened {
            NewConnection::H1(wire) => wire,
            opened => {
                let (sender, _driver) = spawn_driver(opened, &attempt.own_work.clock).await?;
                return Ok(self.send(attempt, sender).await?.0);
            }
        };
        let (sender, connection) =
            h1().handshake(TokioIo::new(wire)).await.map_err(|e| failure(&e))?;
        let work = self.send(attempt, Sender::H1(sender));
        tokio::pin!(work);
        tokio::pin!(connection);
        let (done, ended) = tokio::select! {
            // Poll the request first. Then the connection has something to send when it is polled.
            biased;
            done = &mut work => (done, None),
            ended = &mut connection => ((&mut work).await, Some(ended)),
        };
        match (done, ended) {
            // The connection's error is more specific. For example, a server that wants a client
            // certificate reports that before it reads a request (TLS 1.3).
            (Err(Error::Unsent), Some(Err(e))) => Err(failure(&e)),
            (Err(Error::Unsent), None) => match connection.now_or_never() {
                Some(Err(e)) => Err(failure(&e)),
                _ => Err(Error::Unsent.into()),
            },
            (done, _) => Ok(done?.0),
        }
    }

    /// Sends the request. Returns the response, and the sender if its connection can be used again.
    async fn send(
        self,
        attempt: &mut Attempt<'_>,
        mut sender: Sender,
    ) -> Result<(Answer, Option<Sender>), Error> {
        let check = self.shared.check;
        let request = self.draft.request(self.uri, sender.version(), self.to_proxy, check.reuse)?;
        let response = sender.send(attempt, request).await?;
        attempt.phases.begin("transfer");
        let (parts, incoming) = response.into_parts();
        attempt.fact("http.response.status_code", parts.status.as_str());
        attempt.fact("network.protocol.version", assert::version_word(parts.version));
        let text = |name| parts.headers.get(name).and_then(|v| v.to_str().ok());
        if let Some(length) = text(http::header::CONTENT_LENGTH) {
            attempt.fact("http.response.header.content-length", length);
        }
        // Report the date as Unix time, because metrics and comparisons need numbers.
        if let Some(at) =
            text(http::header::LAST_MODIFIED).and_then(|t| jiff::fmt::rfc2822::parse(t).ok())
        {
            attempt
                .fact("http.response.header.last-modified", at.timestamp().as_second().to_string());
        }
        let mut answer = Answer {
            status: parts.status,
            version: parts.version,
            headers: parts.headers,
            body: Bytes::new(),
            held: None,
        };
        let follows = self.step.is_some_and(|s| s.follow_redirects > 0);
        if follows
            && parts.status.is_redirection()
            && answer.headers.contains_key(http::header::LOCATION)
        {
            return Ok((answer, None));
        }
        if parts.status == StatusCode::UNAUTHORIZED {
            let auth = self.step.and_then(|s| s.auth);
            attempt.context.tokens.forget(attempt.namespace, auth);
        }
        if let Some(expect) = self.step.and_then(|s| s.expect)
            && let Err(failure) = assert::status(expect, parts.status.as_u16())
        {
            let page = (&answer.headers, incoming);
            return Err(super::error_page::add_start(attempt, check, page, failure).await.into());
        }
        let (body, held) = body::read(attempt, check, &answer.headers, incoming).await?;
        (answer.body, answer.held) = (body, Some(held));
        Ok((answer, Some(sender)))
    }

    /// Puts the connection into the pool if it can be used again.
    fn return_to_pool(
        self,
        attempt: &mut Attempt<'_>,
        key: Vec<u8>,
        (driver, work): (AbortOnDropHandle<()>, WorkClock),
        done: Result<(Answer, Option<Sender>), Error>,
    ) -> Result<Answer, Failure> {
        let (answer, sender) = done?;
        if let Some(sender) = sender.filter(|s| !s.closed()) {
            attempt.context.pool.put(
                key,
                PooledConnection {
                    sender,
                    driver,
                    work,
                    peer: attempt.peer.clone(),
                    since: Instant::now(),
                },
            );
        }
        Ok(answer)
    }
}

/// Starts HTTP on a connection, and spawns a task that drives the connection. `work` counts the
/// task's processor time.
async fn spawn_driver(
    opened: NewConnection,
    work: &WorkClock,
) -> Result<(Sender, AbortOnDropHandle<()>), Failure> {
    let wire = match opened {
        NewConnection::H1(wire) => wire,
        NewConnection::H2(wire) => {
            let mut builder = http2::Builder::new(work.clone());
            builder.max_header_list_size(HEAD_BYTES_MAX as u32);
            let (sender, connection) =
                builder.handshake(TokioIo::new(wire)).await.map_err(|e| failure(&e))?;
            let driver = work.spawn(async move { drop(connection.await) });
            return Ok((Sender::H2(sender), AbortOnDropHandle::new(driver)));
        }
        #[cfg(feature = "http3")]
        NewConnection::H3(quic) => {
            let (sender, driver) = http3::open(quic, work).await?;
            return Ok((Sender::H3(sender), driver));
        }
    };
    let (sender, connection) = h1().handshake(TokioIo::new(wire)).await.map_err(|e| failure(&e))?;
    let driver = work.spawn(async move { drop(connection.await) });
    Ok((Sender::H1(sender), AbortOnDropHandle::new(driver)))
}

fn h1() -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX);
    builder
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
    let addresses = attempt.resolve(endpoint.host).await?;
    attempt
        .quic(&addresses, endpoint.port, endpoint.host, shared.tls, &[b"h3"])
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
        return Err(Failure::new(Reason::Unsupported, crate::run::failure::NO_HTTP3));
    }
    let stream = match &shared.check.proxy {
        Some(proxy) => {
            proxy::connect(attempt, proxy, endpoint.host, endpoint.port, endpoint.secure).await?
        }
        None => {
            let addresses = attempt.resolve(endpoint.host).await?;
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
    let stream = attempt.tls(stream, endpoint.host, shared.tls, alpn).await?;
    let h2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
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

#[cfg(test)]
mod tests {
    use super::super::pool::Body;
    use super::*;

    #[tokio::test]
    async fn closed_connection_counts_as_unsent() {
        let (near, _far) = tokio::io::duplex(1_024);
        let (sender, connection) =
            h1().handshake::<_, Body>(TokioIo::new(near)).await.expect("a connection");
        drop(connection);
        assert!(matches!(Sender::H1(sender).ready().await, Err(Error::Unsent)));
        let (near, _far) = tokio::io::duplex(1_024);
        let (sender, connection) = http2::Builder::new(WorkClock::default())
            .handshake::<_, Body>(TokioIo::new(near))
            .await
            .expect("a connection");
        drop(connection);
        assert!(matches!(Sender::H2(sender).ready().await, Err(Error::Unsent)));
    }
}
