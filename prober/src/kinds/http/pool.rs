//! Open HTTP connections: how requests are sent on them, and a pool that keeps them for probes with
//! `reuse`.

use std::collections::HashMap;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, Version};
use http_body_util::Full;
use hyper::client::conn::http2;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::body::Received;
use super::error::Error;
use super::http1;
#[cfg(feature = "http3")]
use super::http3;
use crate::net::TcpConnection;
use crate::run::work::WorkClock;
use crate::run::{Attempt, Failure};

/// Maximum number of pooled connections of all probes together. They use at most an eighth of the
/// files that this process may have open.
static POOLED_MAX: LazyLock<usize> = LazyLock::new(|| {
    usize::try_from(probity_server::descriptors::limit() / 8).map_or(1_024, |part| part.min(1_024))
});

/// How long a connection is kept without use.
const IDLE_MAX: Duration = Duration::from_micros(probity_proto::drill_mode::IDLE_US_MAX);

/// How long a connection with TLS is reused. The next run follows within [`IDLE_MAX`], so a probe
/// sees a new certificate within two minutes.
const TLS_AGE_MAX: Duration = Duration::from_secs(60);

pub(super) type Body = Full<Bytes>;

/// The task that drives a connection. It ends with the failure of the connection, if it knows one.
pub(super) type Driver = AbortOnDropHandle<Option<Failure>>;

pub(super) enum Sender {
    H1(Box<http1::Connection<TcpConnection>>),
    H2(http2::SendRequest<Body>),
    #[cfg(feature = "http3")]
    H3(http3::Sender),
}

impl Sender {
    pub(super) fn version(&self) -> Version {
        match self {
            Sender::H1(_) => Version::HTTP_11,
            Sender::H2(_) => Version::HTTP_2,
            #[cfg(feature = "http3")]
            Sender::H3(_) => Version::HTTP_3,
        }
    }

    pub(super) fn closed(&mut self) -> bool {
        match self {
            Sender::H1(sender) => sender.is_closed(),
            Sender::H2(sender) => sender.is_closed(),
            #[cfg(feature = "http3")]
            Sender::H3(sender) => sender.closed(),
        }
    }

    /// Sends a request. Over HTTP/1, header names that are in `spellings` are written as they are
    /// there.
    pub(super) async fn send(
        &mut self,
        attempt: &mut Attempt<'_>,
        request: Request<Bytes>,
        spellings: &[String],
    ) -> Result<Response<Received<'_>>, Error> {
        match self {
            Sender::H1(connection) => {
                attempt.phases.begin("first_byte");
                let head = connection.send(attempt, request, spellings).await;
                Ok(head.map_err(Error::Unanswered)?.map(|()| Received::H1(connection)))
            }
            Sender::H2(sender) => {
                wait_until_ready(sender).await?;
                // Start the phase before the request is handed over. Another thread may write the
                // request and receive the response before this task continues.
                attempt.phases.begin("first_byte");
                Ok(sender.send_request(request.map(Full::new)).await?.map(Received::H2))
            }
            #[cfg(feature = "http3")]
            Sender::H3(sender) => {
                let response = sender.send(attempt, request).await?;
                Ok(response.map(|body| Received::H3(Box::new(body))))
            }
        }
    }
}

/// Waits until the connection can take a request. If the connection closes first, the server has
/// not seen the request. The caller can then safely retry, whatever the HTTP method.
async fn wait_until_ready(sender: &mut http2::SendRequest<Body>) -> Result<(), Error> {
    sender.ready().await.map_err(|_| Error::Unsent)
}

/// A pooled connection.
pub(super) struct PooledConnection {
    pub(super) sender: Sender,
    pub(super) opened: Opened,
    pub(super) peer: String,
    pub(super) since: Instant,
}

/// What stays the same while a connection is open.
pub(super) struct Opened {
    /// The task that drives the connection. HTTP/1 needs none.
    pub(super) _driver: Option<Driver>,
    /// Counts the processor time of the connection's tasks.
    pub(super) work: WorkClock,
    /// What was odd about the TLS handshake. Each run that uses the connection notes it.
    pub(super) oddities: Vec<crate::run::Oddity>,
    /// The most urgent certificates of the handshake.
    pub(super) certificates: Vec<probity_proto::v1::SeenCertificate>,
    /// When the connection was opened.
    pub(super) at: Instant,
}

impl Opened {
    /// Whether only a new handshake shows which certificate the server has now.
    fn needs_handshake(&self, now: Instant) -> bool {
        !self.certificates.is_empty() && now >= self.at + TLS_AGE_MAX
    }
}

/// Open connections of probes with `reuse`. The key contains all settings that must be equal for
/// two requests to share a connection.
#[derive(Default)]
pub(super) struct Pool(Mutex<Connections>);

#[derive(Default)]
struct Connections {
    by_key: HashMap<Vec<u8>, Vec<PooledConnection>>,
    /// When closed and idle connections were last removed.
    swept_at: Option<Instant>,
}

impl Connections {
    fn is_full(&self) -> bool {
        self.by_key.values().map(Vec::len).sum::<usize>() >= *POOLED_MAX
    }
}

impl Pool {
    pub(super) fn take(&self, key: &[u8]) -> Option<PooledConnection> {
        let mut all = self.0.lock().ok()?;
        let of_key = all.by_key.get_mut(key)?;
        while let Some(mut kept) = of_key.pop() {
            let is_fresh = !kept.opened.needs_handshake(Instant::now());
            if is_fresh && !kept.sender.closed() && kept.since.elapsed() < IDLE_MAX {
                return Some(kept);
            }
        }
        all.by_key.remove(key);
        None
    }

    pub(super) fn put(&self, key: Vec<u8>, kept: PooledConnection) {
        let Ok(mut all) = self.0.lock() else { return };
        if all.is_full() || all.swept_at.is_none_or(|at| at.elapsed() >= IDLE_MAX) {
            all.by_key.retain(|_, of_key| {
                of_key.retain_mut(|k| !k.sender.closed() && k.since.elapsed() < IDLE_MAX);
                !of_key.is_empty()
            });
            all.swept_at = Some(Instant::now());
        }
        if !all.is_full() {
            all.by_key.entry(key).or_default().push(kept);
        }
    }
}

#[cfg(test)]
mod tests {
    use hyper_util::rt::TokioIo;

    use super::*;

    #[tokio::test]
    async fn connection_with_a_certificate_is_reused_for_a_minute() {
        for (certificates, age_s, is_reused) in [(1, 0, true), (1, 60, false), (0, 60, true)] {
            let (near, _far) = tokio::io::duplex(1_024);
            let (sender, _connection) = http2::Builder::new(WorkClock::default())
                .handshake::<_, Body>(TokioIo::new(near))
                .await
                .expect("a connection");
            let opened = Opened {
                _driver: None,
                work: WorkClock::default(),
                oddities: Vec::new(),
                certificates: vec![probity_proto::v1::SeenCertificate::default(); certificates],
                at: Instant::now() - Duration::from_secs(age_s),
            };
            let sender = Sender::H2(sender);
            let pool = Pool::default();

            let since = Instant::now();
            pool.put(Vec::new(), PooledConnection { sender, opened, peer: String::new(), since });

            assert_eq!(pool.take(&[]).is_some(), is_reused, "{certificates} after {age_s} s");
        }
    }

    #[tokio::test]
    async fn closed_connection_counts_as_unsent() {
        let (near, _far) = tokio::io::duplex(1_024);
        let (mut sender, connection) = http2::Builder::new(WorkClock::default())
            .handshake::<_, Body>(TokioIo::new(near))
            .await
            .expect("a connection");
        drop(connection);
        assert!(matches!(wait_until_ready(&mut sender).await, Err(Error::Unsent)));
    }
}
