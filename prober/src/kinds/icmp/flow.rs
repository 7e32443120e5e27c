//! Traces a path over UDP or TCP. Routers choose among equal-cost paths by addresses and ports, so
//! all packets have the same ports. Only one socket can have them, so the hops are probed in turn.
//!
//! A silent hop would then cost the full wait. So a first packet goes all the way, and each other
//! one waits only somewhat longer than the slowest answer so far.

use std::net::SocketAddr;
use std::time::Duration;

use probity_proto::v1::{NetOptions, Reason, TraceOptions, TraceProtocol};
use socket2::Socket;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::hop::{self, HopReply, QUERY_INTERVAL, SILENT_HOPS_MAX};
use super::system::transport::Ports;
use crate::net;
use crate::run::{Failure, Hop};

/// A hop has this long to answer, in addition to twice the longest round trip.
const WAIT_MARGIN: Duration = Duration::from_millis(250);

struct Flow<'a> {
    ports: Ports<'a>,
    to: SocketAddr,
    options: &'a TraceOptions,
    until: Instant,
    longest: Duration,
}

pub(super) async fn trace(
    net: &NetOptions,
    to: SocketAddr,
    options: &TraceOptions,
    until: Instant,
) -> Result<Vec<Hop>, Failure> {
    let to = net::with_port(to, options.port as u16);
    let ports = Ports::reserve(net, to).map_err(|e| failure(to, &e))?;
    let mut flow = Flow { ports, to, options, until, longest: Duration::ZERO };
    let mut farthest = Hop { ttl: options.max_hops, ..Hop::default() };
    flow.query(&mut farthest, Duration::MAX).await?;
    let mut path = flow.walk().await?;
    for _ in 1..options.queries {
        sleep_until(until.min(Instant::now() + QUERY_INTERVAL)).await;
        flow.repeat(&mut path).await?;
    }
    if farthest.target && !path.iter().any(Hop::ends_path) {
        path.retain(|hop| hop.ttl < farthest.ttl);
        path.push(farthest);
    }
    Ok(path)
}

impl Flow<'_> {
    /// Sends one packet to each hop.
    async fn walk(&mut self) -> Result<Vec<Hop>, Failure> {
        let mut path: Vec<Hop> = Vec::new();
        for ttl in 1..=self.options.max_hops {
            let has_ended = path.last().is_some_and(Hop::ends_path)
                || hop::silent_at_end(&path) >= SILENT_HOPS_MAX;
            if has_ended || Instant::now() >= self.until {
                break;
            }
            let mut hop = Hop { ttl, ..Hop::default() };
            self.query(&mut hop, self.wait_of_hop()).await?;
            path.push(hop);
        }
        Ok(path)
    }

    /// Sends another packet to each hop, except to those within a silent stretch.
    async fn repeat(&mut self, path: &mut [Hop]) -> Result<(), Failure> {
        for index in 0..path.len() {
            let around = index.saturating_sub(1)..path.len().min(index + 2);
            if index == 0 || path[around].iter().any(|hop| hop.received > 0) {
                self.query(&mut path[index], self.wait_of_hop()).await?;
            }
        }
        Ok(())
    }

    fn wait_of_hop(&self) -> Duration {
        2 * self.longest + WAIT_MARGIN
    }

    async fn query(&mut self, hop: &mut Hop, wait: Duration) -> Result<(), Failure> {
        if Instant::now() >= self.until {
            return Ok(());
        }
        let opened = self.ports.open_next(self.options.protocol(), hop.ttl, self.until).await;
        let socket = opened.map_err(|e| failure(self.to, &e))?;
        let end = Instant::now() + wait.min(Duration::from_micros(self.options.wait_us));
        match timeout_at(end.min(self.until), self.send(socket, hop.ttl)).await {
            Ok(reply) => {
                let reply = reply.map_err(|e| failure(self.to, &e))?;
                self.longest = self.longest.max(reply.rtt);
                hop.sent += 1;
                hop.heard(&reply);
            }
            // The answer to a packet without its full wait may still be on its way.
            Err(_) => hop.sent += u32::from(end <= self.until),
        }
        Ok(())
    }

    async fn send(&self, socket: Socket, ttl: u32) -> std::io::Result<HopReply> {
        match self.options.protocol() {
            TraceProtocol::Tcp => self.ports.tcp(socket).await,
            TraceProtocol::Udp | TraceProtocol::Icmp => self.ports.udp(socket, ttl).await,
        }
    }
}

fn failure(to: SocketAddr, error: &std::io::Error) -> Failure {
    Failure::new(net::io_reason(error, Reason::IcmpUnreachable), format!("{}: {error}", to.ip()))
}
