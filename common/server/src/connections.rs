//! The connections of a server, on all its ports together.
//!
//! `connection_table.rs` decides which connections are accepted and closed. This module applies the
//! decisions, and logs them.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_rpc::tls::Certified;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

pub use crate::connection_table::Owner;
use crate::connection_table::{Table, host_of};
use crate::descriptors::ConnectionLimits;

/// Limit for the connections that were told to close, but still have their file descriptor. While
/// this limit is reached, the server accepts no new connections.
const CLOSING_MAX: usize = 32;
/// How many requests the server refuses on one connection for lack of a valid credential. At the
/// next refusal, the server closes the connection.
const REFUSALS_MAX: u32 = 8;
/// The shortest time between two log lines about too many connections.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The connections of a server, on all its ports together.
#[derive(Debug)]
pub struct Connections {
    table: Mutex<Table>,
    /// Notifies when a connection has closed its file descriptor.
    gone: Notify,
    /// When the newest log line about too many connections was written.
    last_logged: Mutex<Option<Instant>>,
    /// Counts the connections that were refused because there was no room.
    pub refused: AtomicU64,
    /// Counts the connections that were closed because they were idle for too long, or to make room
    /// for a new one.
    pub closed_idle: AtomicU64,
    /// Counts the handshakes that failed, for example because of invalid data or a certificate of
    /// another authority.
    pub failed: AtomicU64,
}

impl Connections {
    /// Creates the list of a server's open connections, which starts empty. `shares` limits how
    /// many connections the server accepts.
    pub fn new(shares: ConnectionLimits) -> Arc<Connections> {
        Arc::new(Connections {
            table: Mutex::new(Table::new(shares)),
            gone: Notify::new(),
            last_logged: Mutex::default(),
            refused: AtomicU64::default(),
            closed_idle: AtomicU64::default(),
            failed: AtomicU64::default(),
        })
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of connections that have a file descriptor.
    pub fn count(&self) -> usize {
        self.table().len()
    }

    /// Calls `refused` with the client certificate of each connection, and closes the connection if
    /// the result is true.
    pub fn close_refused(&self, refused: impl Fn(&Certified) -> bool) {
        self.table().close_refused(refused);
    }

    /// Waits until fewer than `CLOSING_MAX` connections are closing. A closing connection still has
    /// its file descriptor.
    pub(crate) async fn wait_for_room(&self) {
        loop {
            let gone = self.gone.notified();
            if self.table().closing < CLOSING_MAX {
                return;
            }
            gone.await;
        }
    }

    /// Adds a new connection. Returns `None` if there is no room.
    pub(crate) fn add(self: &Arc<Self>, address: IpAddr) -> Option<Place> {
        let added = self.table().add(host_of(address), Instant::now());
        let Some((id, close, for_another)) = added else {
            self.refuse("rejecting connections: too many arrive at the same time");
            return None;
        };
        if for_another {
            self.closed_idle.fetch_add(1, Ordering::Relaxed);
            self.log_limited(
                "too many connections without a credential: each new one closes the \
                oldest idle one",
            );
        }
        let (settled, refusals) = Default::default();
        Some(Place(Usage { connections: self.clone(), id, close, settled, refusals }))
    }

    fn refuse(&self, why: &str) {
        self.refused.fetch_add(1, Ordering::Relaxed);
        self.log_limited(why);
    }

    /// Closes idle connections.
    pub(crate) fn close_idle(&self) {
        let closed = self.table().close_idle(Instant::now());
        self.closed_idle.fetch_add(closed as u64, Ordering::Relaxed);
    }

    /// Logs a message about too many connections, unless one was logged recently.
    fn log_limited(&self, what: &str) {
        let mut last_logged = self.last_logged.lock().unwrap_or_else(PoisonError::into_inner);
        if last_logged.is_some_and(|at| at.elapsed() < LOG_INTERVAL) {
            return;
        }
        *last_logged = Some(Instant::now());
        let (connections, shares) = (self.count(), self.table().shares);
        tracing::warn!(connections, ?shares, "{what}");
    }
}

/// The entry of a connection in the table. It is removed when the socket closes.
#[derive(Debug)]
pub(crate) struct Place(pub(crate) Usage);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.connections.table().remove(self.0.id);
        self.0.connections.gone.notify_waiters();
    }
}

/// Records the requests of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Usage {
    connections: Arc<Connections>,
    id: u64,
    /// Closes the connection.
    pub(crate) close: CancellationToken,
    /// Whether the connection has authenticated and sent a request. From then on, the server never
    /// closes it for being idle. So later requests do not need to record their time in the
    /// connection table.
    settled: Arc<AtomicBool>,
    /// The number of requests without a valid credential.
    refusals: Arc<AtomicU32>,
}

impl Usage {
    pub(crate) fn on_tunnelled(&self) {
        self.connections.table().on_tunnelled(self.id);
    }

    pub(crate) fn on_request(&self) {
        if !self.settled.load(Ordering::Relaxed) {
            self.connections.table().on_request(self.id, Instant::now());
        }
    }

    /// Records a request without a valid credential. Several such requests close the connection.
    /// Without this limit, a client could keep hundreds of them in flight at no cost.
    pub(crate) fn on_refused(&self) {
        if self.refusals.fetch_add(1, Ordering::Relaxed) >= REFUSALS_MAX {
            self.close.cancel();
        }
    }

    /// Marks the connection as authenticated, which this module calls "known". `owner` is the
    /// client that opened the connection. Returns false if the connection limits leave no room for
    /// that client.
    pub(crate) fn make_known(&self, owner: Owner) -> bool {
        let known = self.connections.table().make_known(self.id, owner);
        if !known {
            self.connections
                .refuse("rejecting a client with a valid credential: too many known connections");
        }
        known
    }

    /// Records a request with a valid credential.
    pub(crate) fn on_admitted(&self, owner: impl FnOnce() -> Owner) {
        if self.settled.load(Ordering::Relaxed) {
            return;
        }
        let mut table = self.connections.table();
        let known = table.make_known(self.id, owner());
        table.on_request(self.id, Instant::now());
        self.settled.store(known, Ordering::Relaxed);
    }
}
