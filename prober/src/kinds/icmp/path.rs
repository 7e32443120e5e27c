//! Traces the path to a target by sending packets with increasing TTL. When a packet's TTL reaches
//! zero at a router, that router answers with an ICMP error and so reveals its address (RFC 792,
//! RFC 4443).
//!
//! Several hops (a "window") are probed at once, so that a trace does not wait for each silent
//! router in turn. The trace ends when the target answers, when a router reports an error other
//! than an exceeded TTL, or when no hop of a window answers.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use probity_proto::v1::{NetOptions, Reason, TraceOptions, TraceProtocol};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::hop::HopReply;
use super::interface::{EventKind, PacketOptions, send_failure};
use super::system::{Engine, permission_hint, transport};
use crate::net;
use crate::run::{Failure, Hop};

/// How many hops are probed at once. If none of them answers, the trace ends.
const HOPS_AT_ONCE: u32 = 5;
/// Pause between two packets to the same hop, because routers limit the rate of their errors.
const QUERY_INTERVAL: Duration = Duration::from_millis(50);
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
    let mut path: Vec<Hop> = Vec::new();
    let mut first = 1;
    while first <= options.max_hops && Instant::now() < until {
        let last = (first + HOPS_AT_ONCE - 1).min(options.max_hops);
        let end = until.min(
            Instant::now()
                + Duration::from_micros(options.wait_us)
                + QUERY_INTERVAL * options.queries,
        );
        let mut window: Vec<Hop> =
            (first..=last).map(|ttl| Hop { ttl, ..Hop::default() }).collect();
        match (options.protocol(), engine) {
            (TraceProtocol::Icmp, Some(engine)) => {
                trace_by_icmp(engine, to.ip(), sending, options, &mut window, end).await?
            }
            (TraceProtocol::Icmp, None) => {
                return Err(Failure::new(Reason::NoPermission, permission_hint()));
            }
            (TraceProtocol::Udp | TraceProtocol::Tcp, _) => {
                trace_by_transport(net, to, options, &mut window, end).await?
            }
        }
        let reached = window.iter().position(|hop| hop.target);
        let ended = window.iter().position(|hop| !hop.error.is_empty());
        let silent = window.iter().all(|hop| hop.received == 0);
        window.truncate(reached.or(ended).map_or(window.len(), |i| i + 1));
        path.extend(window);
        if reached.is_some() || ended.is_some() || silent {
            break;
        }
        first = last + 1;
    }
    // Of several silent hops at the end, only the first one is kept.
    while let [.., before, last] = path.as_slice()
        && before.received == 0
        && last.received == 0
    {
        path.pop();
    }
    Ok(path)
}

async fn trace_by_icmp(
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
            let sending = PacketOptions { ttl: hop.ttl as u8, ..*sending };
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

async fn trace_by_transport(
    net: &NetOptions,
    to: SocketAddr,
    options: &TraceOptions,
    window: &mut [Hop],
    end: Instant,
) -> Result<(), Failure> {
    let mut probes = FuturesUnordered::new();
    for query in 0..options.queries {
        for (i, hop) in window.iter_mut().enumerate() {
            hop.sent += 1;
            let ttl = hop.ttl;
            probes.push(async move {
                sleep(QUERY_INTERVAL * query).await;
                let wait = Duration::from_micros(options.wait_us);
                let heard = match options.protocol() {
                    TraceProtocol::Tcp => {
                        timeout(wait, transport::tcp(net, to, options.port as u16, ttl)).await
                    }
                    // As in traceroute, each packet uses another port, so that a service that
                    // answers on one port cannot affect the trace.
                    TraceProtocol::Udp | TraceProtocol::Icmp => {
                        timeout(
                            wait,
                            transport::udp(
                                net,
                                to,
                                (options.port + (ttl - 1) * options.queries + query) as u16,
                                ttl,
                            ),
                        )
                        .await
                    }
                };
                (i, heard.unwrap_or(Ok(None)))
            });
        }
    }
    while let Ok(Some((i, heard))) = timeout_at(end, probes.next()).await {
        let heard = heard.map_err(|e| {
            Failure::new(net::io_reason(&e, Reason::IcmpUnreachable), format!("{}: {e}", to.ip()))
        })?;
        if let (Some(heard), Some(hop)) = (heard, window.get_mut(i)) {
            hop.heard(&heard);
        }
    }
    Ok(())
}
