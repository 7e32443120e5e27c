//! Open HTTP connections: how requests are sent on them, and a pool that keeps them for probes with
//! `reuse`.

use std::collections::HashMap;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, Version};
use http_body_util::Full;
use hyper::client::conn::{http1, http2};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::body::Received;
use super::error::{Error, failure};
#[cfg(feature = "http3")]
use super::http3;
use crate::run::Attempt;
use crate::run::work::WorkClock;

/// Maximum number of pooled connections of all probes together. They use at most an eighth of the
/// files that this process may have open.
static POOLED_MAX: LazyLock<usize> = LazyLock::new(|| {
    usize::try_from(probity_server::descriptors::limit() / 8).map_or(1_024, |part| part.min(1_024))
});

/// How long a connection is kept without use. Servers commonly close idle connections after 60 to
/// 75 s.
const IDLE_MAX: Duration = Duration::from_secs(55);

pub(super) type Body = Full<Bytes>;

pub(super) enum Sender {
    H1(http1::SendRequest<Body>),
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

    pub(super) fn closed(&self) -> bool {
        match self {
            Sender::H1(sender) => sender.is_closed(),
            Sender::H2(sender) => sender.is_closed(),
            #[cfg(feature = "http3")]
            Sender::H3(sender) => sender.closed(),
        }
    }

    /// Waits until the connection can take a request. If the connection closes first, the server
    /// has not seen the request. The caller can then safely retry, whatever the HTTP method.
    pub(super) async fn ready(&mut self) -> Result<(), Error> {
        let ready = match self {
            Sender::H1(sender) => sender.ready().await,
            Sender::H2(sender) => sender.ready().await,
            #[cfg(feature = "http3")]
            Sender::H3(_) => Ok(()),
        };
        ready.map_err(|_| Error::Unsent)
    }

    pub(super) async fn send(
        &mut self,
        attempt: &mut Attempt<'_>,
        request: Request<Body>,
    ) -> Result<Response<Received>, Error> {
        self.ready().await?;
        // Start the phase before the request is handed over. Another thread may write the request
        // and receive the response before this task continues.
        if self.version() != Version::HTTP_3 {
            attempt.phases.begin("first_byte");
        }
        let answered = match self {
            Sender::H1(sender) => sender.send_request(request).await,
            Sender::H2(sender) => sender.send_request(request).await,
            #[cfg(feature = "http3")]
            Sender::H3(sender) => {
                let response = sender.send(attempt, request).await?;
                return Ok(response.map(|body| Received::Quic(Box::new(body))));
            }
        };
        match answered {
            Ok(response) => Ok(response.map(Received::Tcp)),
            Err(e) if e.is_canceled() => Err(Error::Unsent),
            Err(e) => Err(Error::Unanswered(failure(&e))),
        }
    }
}

/// A pooled connection.
pub(super) struct PooledConnection {
    pub(super) sender: Sender,
    pub(super) driver: AbortOnDropHandle<()>,
    /// Counts the processor time of the connection's tasks.
    pub(super) work: WorkClock,
    /// What was odd about the TLS handshake. Each run that uses the connection notes it.
    pub(super) oddities: Vec<crate::run::Oddity>,
    pub(super) peer: String,
    pub(super) since: Instant,
}

/// Open connections of probes with `reuse`. The key contains all settings that must be equal for
/// two requests to share a connection.
#[derive(Default)]
pub(crate) struct Pool(Mutex<HashMap<Vec<u8>, Vec<PooledConnection>>>);

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pool")
    }
}

impl Pool {
    pub(super) fn take(&self, key: &[u8]) -> Option<PooledConnection> {
        let mut all = self.0.lock().ok()?;
        let of_key = all.get_mut(key)?;
        while let Some(kept) = of_key.pop() {
            if !kept.sender.closed() && kept.since.elapsed() < IDLE_MAX {
                return Some(kept);
            }
        }
        all.remove(key);
        None
    }

    pub(super) fn put(&self, key: Vec<u8>, kept: PooledConnection) {
        let Ok(mut all) = self.0.lock() else { return };
        if all.values().map(Vec::len).sum::<usize>() >= *POOLED_MAX {
            all.retain(|_, of_key| {
                of_key.retain(|k| !k.sender.closed() && k.since.elapsed() < IDLE_MAX);
                !of_key.is_empty()
            });
        }
        if all.values().map(Vec::len).sum::<usize>() < *POOLED_MAX {
            all.entry(key).or_default().push(kept);
        }
    }
}
