//! ICMP echo (ping) probes for IPv4 and IPv6. On Linux, Probity handles the sockets itself, and
//! `linux/engine.rs` explains why. Other systems use those of surge-ping.

mod engines;
mod flow;
mod hop;
mod hop_counter;
mod interface;
#[cfg(target_os = "linux")]
mod linux;
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
mod packet;
mod path;
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(dead_code))]
mod portable;
mod runnable;
mod sizes;
mod stats;
mod system;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use probity_proto::finding::list;
use probity_proto::reason::Class;
use probity_proto::v1::{IcmpCheck, NetOptions, Reason, TraceOptions};
use tokio::time::{Instant, timeout_at};

use crate::net;
use crate::run::detour::Detour;
use crate::run::{Attempt, Failure, Hop, ProbeContext};
pub(crate) use engines::Sockets;
pub(crate) use hop::RoutingLoop;
use hop_counter::HopCounter;
use interface::{PacketOptions, send_failure};
use stats::Stats;
use system::Session;
pub(crate) use system::permission_hint;

/// A run ends this long before its time-out, so that it can report a precise reason.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(10);

/// Time limit for tracing the path to a target that has just turned bad. The run's result is
/// reported only after the trace.
const PATH_TIME_MAX: Duration = Duration::from_secs(3);

async fn run(attempt: &mut Attempt<'_>, check: &IcmpCheck) -> Result<(), Failure> {
    if let Some(option) = system::unsupported_option(check) {
        return Err(Failure::new(Reason::Unsupported, format!("{option} needs a prober on Linux")));
    }
    let to = attempt.one_address(&check.host, 0).await?;
    let ip = to.ip();
    attempt.peer = net::host_text(to);
    if let Some(options) = check.trace.as_ref().filter(|t| t.alone) {
        return run_trace(attempt, check, options, to).await;
    }
    let Some(engine) =
        attempt.context.states.get::<Sockets>().get(ip.is_ipv6(), check.dont_fragment)
    else {
        return Err(Failure::new(Reason::NoPermission, permission_hint()));
    };
    attempt.fact("network.type", if ip.is_ipv4() { "ipv4" } else { "ipv6" });
    let sending = sending(attempt.net, check, to)?;
    attempt.phases.begin("rtt");
    let dropped_before = attempt.context.drops.mark();
    let mut session = engine.session(check.count.max(1) as usize);
    let mut stats = Stats::default();
    let start = Instant::now();
    let mut exchanged = exchange(
        &mut session,
        &mut stats,
        check,
        ip,
        (attempt.detour != Some(Detour::Lost)).then_some(&sending),
        attempt.deadline.checked_sub(TIMEOUT_MARGIN).unwrap_or(attempt.deadline),
    )
    .await;
    if exchanged.is_ok()
        && !stats.all_answered()
        && session.reader_is_behind(attempt.deadline).await
    {
        exchanged = Err(Failure::new(
            Reason::Overloaded,
            format!("{ip}: this prober could not read replies in time"),
        ));
    }
    while let Ok(event) = session.inbox.try_recv() {
        stats.on_event(&event);
    }
    stats.forget_pending(start.elapsed());
    if stats.received() == 0 {
        attempt.context.states.get::<Sockets>().retire(&engine);
    }
    for (name, value) in stats.facts() {
        attempt.fact(name, value);
    }
    attempt.trail.reply_ttl = stats.reply_ttl();
    if let Some(mean) = stats.mean() {
        // Use the measured round trips, not the time until this process got the replies.
        attempt.phases.end_with_duration(mean);
    }
    exchanged?;
    let missing = stats.missing();
    let is_own_loss = missing > 0 && attempt.context.drops.explain(dropped_before, missing);
    if !is_own_loss {
        attempt.packets = Some(Box::new(stats.measurement()));
    }
    stats.check_limits(check, ip).map_err(|failure| {
        let lost = matches!(failure.reason, Reason::IcmpLoss | Reason::IcmpNoReply);
        if !lost || !is_own_loss {
            return failure;
        }
        let message = format!("{ip}: this host dropped packets before they could be read");
        Failure::new(Reason::Overloaded, message)
    })
}

/// Runs a probe that only traces the path to its target.
async fn run_trace(
    attempt: &mut Attempt<'_>,
    check: &IcmpCheck,
    options: &TraceOptions,
    to: SocketAddr,
) -> Result<(), Failure> {
    let ip = to.ip();
    let sending = sending(attempt.net, check, to)?;
    attempt.phases.begin("path");
    let until = attempt.deadline.checked_sub(TIMEOUT_MARGIN).unwrap_or(attempt.deadline);
    let engine = attempt.context.states.get::<Sockets>().get(ip.is_ipv6(), false);
    attempt.path =
        path::trace(engine.as_deref(), attempt.net, to, &sending, options, until).await?;
    if let Some(engine) = &engine
        && !attempt.path.last().is_some_and(|hop| hop.target)
    {
        attempt.context.states.get::<Sockets>().retire(engine);
    }
    if let Some(RoutingLoop { first_hop, routers }) = RoutingLoop::of(&attempt.path) {
        let routers = list(&Vec::from_iter(routers.iter().map(IpAddr::to_string)));
        let message = format!("{ip}: routing loop from hop {first_hop} on, through {routers}");
        return Err(Failure::new(Reason::IcmpTtlExceeded, message));
    }
    match attempt.path.last() {
        Some(hop) if hop.target && hop.error.is_empty() => Ok(()),
        Some(hop) if !hop.error.is_empty() => {
            let from = hop.hosts.first().map(ToString::to_string).unwrap_or_default();
            Err(Failure::new(Reason::IcmpUnreachable, format!("{from} reports: {}", hop.error)))
        }
        _ => Err(Failure::new(Reason::IcmpNoReply, format!("the trace did not reach {ip}"))),
    }
}

/// Runs a traceroute to `peer`, and returns the hops. The prober calls this when an ICMP check with
/// the `trace` option turns bad. Returns an empty list if the traceroute cannot run.
pub(crate) async fn path_of_bad(
    context: &ProbeContext,
    net: &NetOptions,
    check: &IcmpCheck,
    peer: &str,
) -> Vec<Hop> {
    let (Some(options), Some(to)) = (&check.trace, net::host_address(peer)) else {
        return Vec::new();
    };
    let Ok(sending) = sending(net, check, to) else { return Vec::new() };
    let engine = context.states.get::<Sockets>().get(to.is_ipv6(), false);
    path::trace(engine.as_deref(), net, to, &sending, options, Instant::now() + PATH_TIME_MAX)
        .await
        .unwrap_or_default()
}

/// Traces the path to an address for a second look. Returns no hops if this process may not.
pub(crate) async fn path_to(context: &ProbeContext, net: &NetOptions, to: SocketAddr) -> Vec<Hop> {
    trace_briefly(context, net, &IcmpCheck::default(), to, 3).await
}

/// Traces the path of a ping with one packet for each hop.
pub(crate) async fn trace_lightly(
    context: &ProbeContext,
    net: &NetOptions,
    ping: &IcmpCheck,
    to: SocketAddr,
) -> Vec<Hop> {
    trace_briefly(context, net, ping, to, 1).await
}

/// Prepares to send at most `packets` packets like those of `ping` to the hops of its path.
pub(crate) fn count_hops(
    context: &ProbeContext,
    net: &NetOptions,
    ping: &IcmpCheck,
    to: SocketAddr,
    packets: usize,
) -> Option<HopCounter> {
    let sending = sending(net, ping, to).ok()?;
    let engine = context.states.get::<Sockets>().get(to.is_ipv6(), ping.dont_fragment)?;
    Some(HopCounter::new(engine, sending, ping, to.ip(), packets))
}

async fn trace_briefly(
    context: &ProbeContext,
    net: &NetOptions,
    ping: &IcmpCheck,
    to: SocketAddr,
    queries: u32,
) -> Vec<Hop> {
    const TIME_MAX: Duration = Duration::from_secs(7);
    let options = TraceOptions { max_hops: 30, queries, wait_us: 900_000, ..Default::default() };
    let Ok(sending) = sending(net, ping, to) else { return Vec::new() };
    let engine = context.states.get::<Sockets>().get(to.is_ipv6(), false);
    let until = Instant::now() + TIME_MAX;
    path::trace(engine.as_deref(), net, to, &sending, &options, until).await.unwrap_or_default()
}

/// The size in bytes above which packets to an address vanish silently, for a second look. The
/// packets are like those of `ping`.
pub(crate) async fn black_hole_above(
    context: &ProbeContext,
    net: &NetOptions,
    to: SocketAddr,
    ping: &IcmpCheck,
) -> Option<u32> {
    const TIME_MAX: Duration = Duration::from_secs(7);
    let sending = sending(net, ping, to).ok()?;
    let engine = context.states.get::<Sockets>().get(to.is_ipv6(), ping.dont_fragment)?;
    let search = sizes::Search::new(&engine, to.ip(), &sending).largest_passing(ping.payload_bytes);
    tokio::time::timeout(TIME_MAX, search).await.ok()?
}

/// Formats a path in one line.
pub(crate) fn path_text(path: &[Hop]) -> String {
    hop::text(path)
}

fn sending(net: &NetOptions, check: &IcmpCheck, to: SocketAddr) -> Result<PacketOptions, Failure> {
    let ip = to.ip();
    let source: Option<IpAddr> = net.source_address.parse().ok();
    if let Some(source) = source.filter(|s| s.is_ipv4() != ip.is_ipv4()) {
        return Err(Failure::new(
            Reason::ProberError,
            format!("{ip} cannot be reached from {source}"),
        ));
    }
    let interface = match (net.source_interface.as_str(), to) {
        ("", SocketAddr::V4(_)) => 0,
        ("", SocketAddr::V6(v6)) => v6.scope_id(),
        (name, _) => nix::net::if_::if_nametoindex(name)
            .map_err(|e| Failure::new(Reason::ProberError, format!("interface {name:?}: {e}")))?,
    };
    Ok(PacketOptions {
        ttl: check.ttl.clamp(1, 255) as u8,
        tos: check.tos as u8,
        source,
        interface,
        keeps_flow: false,
    })
}

/// Sends the echo requests on schedule, then waits for missing replies. Without `sending`, a drill
/// loses each request.
async fn exchange(
    session: &mut Session,
    stats: &mut Stats,
    check: &IcmpCheck,
    ip: IpAddr,
    sending: Option<&PacketOptions>,
    until: Instant,
) -> Result<(), Failure> {
    let interval = Duration::from_micros(check.packet_interval_us);
    let start = Instant::now();
    for i in 0..check.count.max(1) {
        let at = start + interval * i;
        if i > 0 {
            receive_until(session, stats, at.min(until), |_| false).await;
        }
        let late = || {
            let message = format!(
                "{ip}: this prober could send only {i} of {} echo requests in time",
                check.count
            );
            Failure::new(Reason::Overloaded, message)
        };
        if Instant::now() >= until {
            return Err(late());
        }
        stats.on_sent(start.elapsed());
        let Some(sending) = sending else { continue };
        // The send waits while the queue of the socket is full.
        let sent = timeout_at(until, session.send(ip, check.payload_bytes as usize, sending)).await;
        match sent.map_err(|_| late())?.map_err(|e| send_failure(&e, ip, sending)) {
            Ok(()) => {}
            // The run goes on, so that each planned packet counts, and the route may return.
            Err(failure) if failure.reason.class() == Class::Bad => stats.on_unroutable(failure),
            Err(failure) => return Err(failure),
        }
    }
    receive_until(session, stats, until, Stats::all_answered).await;
    if check.no_duplicates && stats.received() > 0 {
        // Wait for duplicates of the last reply.
        receive_until(session, stats, (Instant::now() + interval).min(until), |_| false).await;
    }
    Ok(())
}

/// Processes events until the time `until`, or until `done` returns `true`.
async fn receive_until(
    session: &mut Session,
    stats: &mut Stats,
    until: Instant,
    done: impl Fn(&Stats) -> bool,
) {
    while !done(stats)
        && let Ok(Some(event)) = timeout_at(until, session.inbox.recv()).await
    {
        stats.on_event(&event);
    }
}

/// Entry point for tests/fuzz: parses the bytes as ICMP and as ICMPv6, with and without an IP
/// header.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    for message in
        [Some(bytes), packet::inside_v4(bytes).map(|(inner, _)| inner)].into_iter().flatten()
    {
        let _ = (
            packet::parse_v4(message, true),
            packet::parse_v4(message, false),
            packet::parse_v6(message),
            packet::token_at_end(message),
        );
    }
    let _ = packet::checksum(bytes);
}
