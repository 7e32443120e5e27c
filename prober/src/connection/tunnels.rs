//! Opens tunnels to the leader through other members, and tests the direct link meanwhile.
//!
//! `probity_session::routing` makes the decisions. A tunnel begins only at an address of
//! [`KnownMembers`], and no fault may cut these off (rule R8).

use std::io;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use probity_rpc::client::AddressError;
use probity_rpc::prober_link::{Traffic, Tunnel, observed_channel, open_tunnel, test_link};
use probity_rpc::tls::TlsFiles;
use probity_session::routing::{LinkTest, QUIET_US, Routing, Symptom, TEST_INTERVAL_US};
use tokio::task::JoinSet;
use tonic::transport::Channel;

use crate::connection::known_members::KnownMembers;

/// The way of one stream.
pub(super) struct Way {
    /// The address of the coordinator. A tunnel stands in for it.
    pub(super) address: String,
    /// Its name or its gRPC address, once the prober takes it for the leader.
    pub(super) leader: OnceLock<String>,
    traffic: Traffic,
    connection: Connection,
}

enum Connection {
    New,
    /// A direct connection that has passed its test.
    Tested(Channel),
    Tunnel(Channel),
}

impl Way {
    pub(super) fn direct(address: String, leader: OnceLock<String>) -> Way {
        Way { address, leader, traffic: Traffic::default(), connection: Connection::New }
    }

    pub(super) fn channel(&self, tls: Option<&TlsFiles>) -> Result<Channel, AddressError> {
        match &self.connection {
            Connection::New => observed_channel(&self.address, tls, self.traffic.clone()),
            Connection::Tested(channel) | Connection::Tunnel(channel) => Ok(channel.clone()),
        }
    }

    fn is_tunnel(&self) -> bool {
        matches!(self.connection, Connection::Tunnel(_))
    }

    /// What it means that a stream on this way has failed.
    fn symptom(&self) -> Symptom {
        if self.is_tunnel() {
            Symptom::TunnelEnded
        } else if self.traffic.has_begun() {
            Symptom::StreamEnded
        } else {
            Symptom::NoConnection
        }
    }
}

/// The result of a search.
struct Found {
    tunnel: Tunnel,
    /// The address that the tunnel stands in for.
    address: String,
    opened_at: Instant,
}

pub(super) struct Tunnels {
    routing: Routing,
    known: KnownMembers,
    tls: Option<TlsFiles>,
    start: Instant,
    /// The pauses between searches and their time-out limit this to two.
    searches: JoinSet<io::Result<Found>>,
    found: Option<Found>,
}

impl Tunnels {
    pub(super) fn new(known: KnownMembers, tls: Option<TlsFiles>) -> Tunnels {
        let start = Instant::now();
        let routing = Routing::default();
        Tunnels { routing, known, tls, start, searches: JoinSet::new(), found: None }
    }

    fn mono_us(&self, at: Instant) -> u64 {
        at.duration_since(self.start).as_micros() as u64
    }

    /// Runs beside the stream on `way`, and returns when the prober should take another way.
    pub(super) async fn find_better(&mut self, way: &Way) -> Way {
        let mut tests = JoinSet::new();
        loop {
            if way.is_tunnel() && tests.is_empty() {
                let direct = Way::direct(way.address.clone(), way.leader.clone());
                tests.spawn(test_later(direct, self.tls.clone()));
            }
            tokio::select! {
                () = way.traffic.wait_for_pause(Duration::from_micros(QUIET_US)) => {
                    self.search(way, Symptom::Quiet);
                }
                Some(Ok(result)) = self.searches.join_next() => {
                    self.keep(result);
                    if !way.traffic.has_begun() && let Some(tunnel) = self.take() {
                        return tunnel;
                    }
                }
                Some(Ok(tested)) = tests.join_next() => {
                    if let Some(direct) = self.on_test(tested) {
                        return direct;
                    }
                }
            }
        }
    }

    /// Notes that the stream on `way` has failed.
    pub(super) fn on_failure(&mut self, way: &Way) {
        self.search(way, way.symptom());
    }

    /// Drops the tunnels to a member that no longer leads.
    pub(super) fn forget(&mut self) {
        self.searches = JoinSet::new();
        self.found = None;
    }

    /// Returns the tunnel for the next stream, if a search has opened one.
    pub(super) fn take(&mut self) -> Option<Way> {
        while let Some(Ok(result)) = self.searches.try_join_next() {
            self.keep(result);
        }
        let Found { tunnel, address, opened_at } = self.found.take()?;
        let opened_us = self.mono_us(opened_at);
        let now_us = self.mono_us(Instant::now());
        if !self.routing.takes_tunnel(opened_us, now_us) {
            return None;
        }
        self.forget();
        tracing::warn!(
            address,
            through = tunnel.member,
            "the link to the leader failed; reporting through another member"
        );
        Some(Way {
            address,
            // Only a welcome sets it, so that a leader's rejection causes no further search.
            leader: OnceLock::new(),
            traffic: tunnel.traffic,
            connection: Connection::Tunnel(tunnel.channel),
        })
    }

    fn search(&mut self, way: &Way, symptom: Symptom) {
        // Without TLS, all members are on this host.
        let Some(files) = self.tls.clone() else { return };
        let Some(leader) = way.leader.get().cloned() else { return };
        let address = way.address.clone();
        let mut members = self.known.all();
        members.retain(|member| *member != address);
        let now_us = self.mono_us(Instant::now());
        if self.routing.begins_search(symptom, &mut members, now_us) {
            self.searches.spawn(async move {
                let opened = open_tunnel(members, leader, files).await;
                opened.map(|tunnel| Found { tunnel, address, opened_at: Instant::now() })
            });
        }
    }

    fn keep(&mut self, result: io::Result<Found>) {
        match result {
            Ok(found) => self.found = Some(found),
            Err(error) => tracing::debug!(%error, "no member opened a tunnel to the leader"),
        }
    }

    fn on_test(&mut self, tested: Option<Way>) -> Option<Way> {
        let test = if tested.is_some() { LinkTest::Passed } else { LinkTest::Failed };
        let now_us = self.mono_us(Instant::now());
        if !self.routing.leaves_tunnel(test, now_us) {
            return None;
        }
        tracing::info!("the direct link to the leader works again");
        self.forget();
        tested
    }
}

/// Returns the way with its open connection, if it passes the test.
async fn test_later(way: Way, tls: Option<TlsFiles>) -> Option<Way> {
    tokio::time::sleep(Duration::from_micros(TEST_INTERVAL_US)).await;
    let channel = way.channel(tls.as_ref()).ok()?;
    if !test_link(channel.clone()).await {
        return None;
    }
    Some(Way { connection: Connection::Tested(channel), ..way })
}
