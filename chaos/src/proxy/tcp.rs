//! The fault proxy for TCP. One task owns the listener and all connections of a proxy.
//!
//! The task watches all sockets with its own epoll instance, which Tokio sees as one file
//! descriptor.
//!
//! The alternative is one task per connection, but that took 10 to 20 % more processor time for
//! short connections. The drawback of a single task is that one proxy uses at most one core.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use mio::{Events, Poll, Token};
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::chain::{Cut, NEVER};
use super::connection::{CONNECT_TIMEOUT, Connection, Progress, Side};
use super::link::{Link, Toxics};
use super::sockets::Listener;
use super::toxic::Toxic;

/// Limit for concurrent connections. Further ones wait in the kernel's backlog.
const CONNECTIONS_MAX: usize = 4_096;
/// The pause after a failure to accept a connection. The usual cause is that no file descriptors
/// are left.
const ACCEPT_RETRY_US: u64 = 20_000;
/// One turn of the task's loop handles at most this many events, and accepts at most this many
/// clients. Then other tasks can run.
const TURN_EVENTS_MAX: usize = 64;
const LISTENER: Token = Token(usize::MAX);

/// The result of resolving the upstream's host name: the connection's number, and the addresses
/// found. The list is empty if the lookup failed.
type Lookup = (u64, Vec<SocketAddr>);

/// The state of the task that serves all connections of a TCP proxy.
pub(super) struct Server {
    link: Arc<Link>,
    changes: watch::Receiver<Toxics>,
    /// The toxics that the connections have.
    toxics: Arc<[Toxic]>,
    epoll: AsyncFd<Poll>,
    listener: Listener,
    /// The time at which the task next tries to accept clients. The value is [`NEVER`] while no
    /// client waits, and 0 (at once) when epoll reports a client. After a failed attempt, the value
    /// is the time of the retry.
    accepts_at_us: u64,
    /// The address of the upstream. `None` for a host name, which each connection looks up.
    upstream: Option<SocketAddr>,
    lookups: JoinSet<Lookup>,
    /// The open connections by their numbers.
    connections: BTreeMap<u64, Box<Connection>>,
    next_number: u64,
    /// The wake-up times of connections, as pairs of time and connection number. A timer lets a
    /// connection work without a socket event, for example to send delayed data.
    timers: BTreeSet<(u64, u64)>,
}

impl Server {
    /// Prepares to serve the clients of a listener.
    #[expect(
        deprecated,
        reason = "the safe constructor is unsound for types that change or close their descriptor, \
            which Poll cannot"
    )]
    pub(super) fn new(listener: Listener, link: Arc<Link>) -> io::Result<Server> {
        let epoll = Poll::new()?;
        listener.watch(epoll.registry(), LISTENER)?;
        Ok(Server {
            changes: link.toxics.clone(),
            toxics: Arc::default(),
            epoll: AsyncFd::with_interest(epoll, tokio::io::Interest::READABLE)?,
            listener,
            accepts_at_us: NEVER,
            upstream: link.upstream.parse().ok(),
            lookups: JoinSet::new(),
            connections: BTreeMap::new(),
            next_number: 0,
            timers: BTreeSet::new(),
            link,
        })
    }

    /// Serves clients until the proxy stops.
    pub(super) async fn serve(mut self) {
        let (link, mut toxics) = (self.link.clone(), self.changes.clone());
        let mut events = Events::with_capacity(TURN_EVENTS_MAX);
        let mut is_busy = false;
        loop {
            events.clear();
            let wake_us = self.wake_us();
            if is_busy || link.has_reached(wake_us) {
                tokio::task::yield_now().await;
            }
            tokio::select! {
                biased;
                changed = toxics.changed() => {
                    if changed.is_err() || toxics.borrow().is_none() {
                        return;
                    }
                }
                Some(Ok((number, addresses))) = self.lookups.join_next() => {
                    self.change(number, |connection| connection.connect(addresses));
                }
                polled = poll(&mut self.epoll, &mut events) => {
                    if let Err(error) = polled {
                        tracing::error!(%error, "stopped a fault proxy because epoll failed");
                        return;
                    }
                }
                () = link.sleep_until(wake_us) => {}
            }
            is_busy = is_full(&events);
            self.follow_toxics();
            self.take_events(&events);
            self.run_timers();
            self.accept_clients();
        }
    }

    /// The time at which the task must wake up, even if no socket event arrives.
    fn wake_us(&self) -> u64 {
        let timer_us = self.timers.first().map_or(NEVER, |(at_us, _)| *at_us);
        let has_room = self.connections.len() < CONNECTIONS_MAX;
        if has_room { timer_us.min(self.accepts_at_us) } else { timer_us }
    }

    /// If the proxy's toxics have changed, applies the new ones to all connections.
    fn follow_toxics(&mut self) {
        if !self.changes.has_changed().unwrap_or(false) {
            return;
        }
        let Some(toxics) = self.changes.borrow_and_update().clone() else { return };
        self.toxics = toxics.clone();
        let numbers: Vec<u64> = self.connections.keys().copied().collect();
        for number in numbers {
            self.change(number, |connection| connection.change_toxics(&toxics));
        }
    }

    fn take_events(&mut self, events: &Events) {
        for event in events {
            if event.token() == LISTENER {
                if self.accepts_at_us == NEVER {
                    self.accepts_at_us = 0;
                }
                continue;
            }
            let (number, side) = Side::of_token(event.token());
            self.change(number, |connection| {
                connection.take_event(side, event);
                Ok(())
            });
        }
    }

    fn run_timers(&mut self) {
        if self.timers.is_empty() {
            return;
        }
        let due = self.timers.range(..=(self.link.now_us(), u64::MAX));
        for number in due.map(|(_, number)| *number).collect::<Vec<_>>() {
            self.change(number, |_| Ok(()));
        }
    }

    fn accept_clients(&mut self) {
        if !self.link.has_reached(self.accepts_at_us) {
            return;
        }
        for _ in 0..TURN_EVENTS_MAX.min(CONNECTIONS_MAX - self.connections.len()) {
            match self.listener.accept() {
                Ok(Some(client)) => self.open(client),
                Ok(None) => {
                    self.accepts_at_us = NEVER;
                    return;
                }
                Err(_) => {
                    self.accepts_at_us = self.link.now_us() + ACCEPT_RETRY_US;
                    return;
                }
            }
        }
        self.accepts_at_us = 0;
    }

    fn open(&mut self, client: socket2::Socket) {
        // The toxics may have changed after this turn of the loop began, but before the client
        // connected. The client must get the new ones.
        self.follow_toxics();
        let (number, upstream, toxics) = (self.next_number, self.upstream, self.toxics.clone());
        self.next_number += 1;
        self.connections.insert(number, Box::new(Connection::new(client, &self.link, number)));
        self.change(number, |connection| {
            connection.start(&toxics)?;
            upstream.map_or(Ok(()), |address| connection.connect(vec![address]))
        });
        if upstream.is_none() && self.connections.get(&number).is_some_and(|c| c.needs_address()) {
            self.lookups.spawn(look_up(self.link.clone(), number));
        }
    }

    /// Calls `change` on a connection, and then advances the connection. Removes the connection if
    /// it has ended.
    fn change(&mut self, number: u64, change: impl FnOnce(&mut Connection) -> Result<(), Cut>) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        self.timers.remove(&(connection.wake_us(), number));
        let registry = self.epoll.get_ref().registry();
        match change(connection).and_then(|()| connection.advance(registry)) {
            Ok(Progress::Open) => {
                if connection.wake_us() != NEVER {
                    self.timers.insert((connection.wake_us(), number));
                }
                return;
            }
            Ok(Progress::Finished) | Err(Cut::Close) => {}
            Err(Cut::Reset) => connection.reset_on_close(),
        }
        self.connections.remove(&number);
    }
}

/// Waits for events.
async fn poll(epoll: &mut AsyncFd<Poll>, events: &mut Events) -> io::Result<()> {
    let mut ready = epoll.readable_mut().await?;
    match ready.get_inner_mut().poll(events, Some(Duration::ZERO)) {
        Ok(()) if !is_full(events) => ready.clear_ready(),
        Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
        Ok(()) | Err(_) => {}
    }
    Ok(())
}

/// Whether the event buffer is full, in which case the kernel may have more events.
fn is_full(events: &Events) -> bool {
    events.iter().count() == events.capacity()
}

async fn look_up(link: Arc<Link>, number: u64) -> Lookup {
    match tokio::time::timeout(CONNECT_TIMEOUT, tokio::net::lookup_host(&link.upstream)).await {
        Ok(Ok(addresses)) => (number, addresses.collect()),
        Ok(Err(_)) | Err(_) => (number, Vec::new()),
    }
}
