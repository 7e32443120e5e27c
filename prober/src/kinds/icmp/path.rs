//! Traces the path to a target by sending packets with increasing TTL. When a packet's TTL reaches
//! zero at a router, that router answers with an ICMP error and so reveals its address (RFC 792,
//! RFC 4443).
//!
//! All packets of a trace belong to one flow, so that routers with equal-cost paths send them the
//! same way. Over ICMP, several hops (a "window") are probed at once; `flow.rs` traces over UDP and
//! TCP. A trace ends when the target answers, when a router reports an error other than an exceeded
//! TTL, or after `SILENT_HOPS_MAX` silent hops.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use probity_proto::v1::{NetOptions, Reason, TraceOptions, TraceProtocol};
use tokio::time::{Instant, timeout_at};

use super::flow;
use super::hop::{self, HopReply, QUERY_INTERVAL, SILENT_HOPS_MAX};
use super::interface::{EventKind, PacketOptions, send_failure};
use super::system::{Engine, permission_hint};
use crate::run::{Failure, Hop};

/// How many hops are probed at once after a hop that has answered.
const HOPS_AT_ONCE: u32 = 5;
const PAYLOAD_BYTES: usize = 32;

/// Traces the path to an address.
pub(super) async fn trace(
    engine: Option<&Engine>,
    net: &NetOptions,
    to: SocketAddr,
    sending: &PacketOptions,
    options: &TraceOptions,
    until: Instant,
) -> Result<Vec<Hop>, Failure> {
    let mut path = match (options.protocol(), engine) {
        (TraceProtocol::Icmp, Some(engine)) => {
            trace_by_icmp(engine, to.ip(), sending, options, until).await?
        }
        (TraceProtocol::Icmp, None) => {
            return Err(Failure::new(Reason::NoPermission, permission_hint()));
        }
        (TraceProtocol::Udp | TraceProtocol::Tcp, _) => {
            flow::trace(net, to, options, until).await?
        }
    };
    hop::trim(&mut path);
    Ok(path)
}

async fn trace_by_icmp(
    engine: &Engine,
    to: IpAddr,
    sending: &PacketOptions,
    options: &TraceOptions,
    until: Instant,
) -> Result<Vec<Hop>, Failure> {
    let mut path: Vec<Hop> = Vec::new();
    while !path.iter().any(Hop::ends_path) && Instant::now() < until {
        // Each window with a silent hop takes the full wait, so one window crosses all of them.
        let size = match hop::silent_at_end(&path) {
            0 => HOPS_AT_ONCE,
            silent => SILENT_HOPS_MAX.saturating_sub(silent),
        };
        let known = path.len() as u32;
        let ttls = known + 1..=options.max_hops.min(known + size);
        let mut window = Vec::from_iter(ttls.map(|ttl| Hop { ttl, ..Hop::default() }));
        if window.is_empty() {
            break;
        }
        let wait = Duration::from_micros(options.wait_us) + QUERY_INTERVAL * options.queries;
        let end = until.min(Instant::now() + wait);
        probe_window(engine, to, sending, options, &mut window, end).await?;
        path.extend(window);
    }
    Ok(path)
}

async fn probe_window(
    engine: &Engine,
    to: IpAddr,
    sending: &PacketOptions,
    options: &TraceOptions,
    window: &mut [Hop],
    end: Instant,
) -> Result<(), Failure> {
    let hops = window.len();
    let mut session = engine.session(hops * options.queries as usize);
    let mut expected_answers = 0;
    for query in 0..options.queries {
        for hop in window.iter_mut() {
            let sending = PacketOptions { ttl: hop.ttl as u8, keeps_flow: true, ..*sending };
            session
                .send(to, PAYLOAD_BYTES, &sending)
                .await
                .map_err(|e| send_failure(&e, to, &sending))?;
            hop.sent += 1;
            expected_answers += 1;
        }
        // Receives answers until the next packets are due. After the last ones, waits until `end`.
        let pause = if query + 1 == options.queries {
            end
        } else {
            end.min(Instant::now() + QUERY_INTERVAL)
        };
        while expected_answers > 0
            && let Ok(Some(event)) = timeout_at(pause, session.inbox.recv()).await
        {
            expected_answers -= 1;
            let heard = match event.what {
                EventKind::Reply { rtt, .. } => {
                    HopReply { from: event.from, rtt, target: true, said: String::new() }
                }
                EventKind::IcmpError { icmp_error, rtt } => {
                    HopReply::error(icmp_error, event.from, to, rtt)
                }
            };
            if let Some(hop) = window.get_mut(event.index as usize % hops) {
                hop.heard(&heard);
            }
        }
        if query + 1 < options.queries {
            tokio::time::sleep_until(pause).await;
        }
    }
    Ok(())
}
