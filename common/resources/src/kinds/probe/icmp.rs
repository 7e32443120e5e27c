//! Defines `icmp:` of a probe.

use probity_proto::units;
use probity_proto::v1::*;

use super::fields::target_or;
use crate::define::*;

fields! {
    pub(super) struct IcmpFields {
        /// Name or address of the host.
        host: String = target_or("example.com"),
        // More packets would be a load test.
        /// Echo requests per run.
        count: u32 = int(1..=1_000).or("1"),
        /// Time between two echo requests.
        packet_interval: u64 = duration().or("200ms"),
        /// Size of the payload in bytes.
        payload_size: u32 = int(16..=9_000).or("56"),
        /// Time to live (IPv4) or hop limit (IPv6).
        ttl: u32 = int(1..=255).or("64"),
        /// Forbid fragmentation of the packets. Together with payloadSize this finds the MTU of a
        /// path: the payload is MTU - 28 with IPv4, and MTU - 48 with IPv6.
        dont_fragment: bool = flag().or("false"),
        /// Type of service (IPv4) or traffic class (IPv6).
        tos: u32 = int(0..=255).or("0"),
        /// Alternative to tos that sets its upper six bits: 0 to 63, cs0 to cs7, af11 to af43, ef,
        /// va or le.
        dscp: Option<u32> = parsed(dscp, "af41"),
        /// Maximum loss. A run that loses more packets is bad.
        max_loss: u32 = percent().or("0%"),
        /// Limits on the round trips of a run.
        max_rtt: [u64; 4] = object(|f: RttFields, _| [f.min, f.mean, f.p95, f.max]),
        /// Limit on the jitter of a run: the mean difference between consecutive round trips.
        max_jitter: u64 = duration(),
        /// A duplicate reply makes the run bad. The run waits one packetInterval after the last
        /// reply for duplicates.
        no_duplicates: bool = flag().or("false"),
        /// A reply that arrives after the reply to a later request makes the run bad (RFC 4737).
        no_reordering: bool = flag().or("false"),
        /// Trace the path once when a check starts to fail. Either true, or options.
        trace: Option<TraceOptions> =
            either(flag().map(usual_trace), object(trace).map(Some)).or("false").switch(),
    }
    rules [Rule::excludes("dscp", &["tos"]).hint("keep one: dscp is the upper six bits of tos")]
}

fields! {
    struct RttFields {
        /// Limit on the shortest round trip.
        min: u64 = duration(),
        /// Limit on the mean round trip.
        mean: u64 = duration(),
        /// Limit on the 95th percentile (nearest rank).
        p95: u64 = duration(),
        /// Limit on the longest round trip.
        max: u64 = duration(),
    }
}

pub(super) fn icmp(f: IcmpFields, _: &mut ValidationErrors) -> IcmpCheck {
    let [max_rtt_min_us, max_rtt_mean_us, max_rtt_p95_us, max_rtt_max_us] = f.max_rtt;
    IcmpCheck {
        host: f.host,
        count: f.count,
        packet_interval_us: f.packet_interval,
        payload_bytes: f.payload_size,
        ttl: f.ttl,
        max_loss_ppm: f.max_loss,
        tos: f.dscp.map_or(f.tos, |dscp| dscp << 2),
        max_rtt_min_us,
        max_rtt_mean_us,
        max_rtt_p95_us,
        max_rtt_max_us,
        max_jitter_us: f.max_jitter,
        dont_fragment: f.dont_fragment,
        no_duplicates: f.no_duplicates,
        no_reordering: f.no_reordering,
        trace: f.trace,
        ..IcmpCheck::default()
    }
}

/// The port of web servers.
const TRACE_TCP_PORT: u32 = 443;
/// The traditional first port of traceroute.
const TRACE_UDP_PORT: u32 = 33_434;

fields! {
    struct TraceFields {
        /// Protocol of the trace.
        protocol: TraceProtocol = words(&[
            ("icmp", TraceProtocol::Icmp),
            ("udp", TraceProtocol::Udp),
            ("tcp", TraceProtocol::Tcp),
        ])
        .or("icmp"),
        /// Destination port.
        port: Option<u32> = int(1..=65_000)
            .by_default(format!("{TRACE_TCP_PORT} for tcp, {TRACE_UDP_PORT} for udp")),
        /// Maximum number of hops.
        max_hops: u32 = int(1..=64).or("30"),
        /// Packets per hop.
        queries: u32 = int(1..=8).or("3"),
        /// The longest wait for a reply.
        wait: u64 = duration_in("10ms", "10s").or("1s"),
    }
}

fn trace(f: TraceFields, errors: &mut ValidationErrors) -> TraceOptions {
    if f.protocol == TraceProtocol::Icmp {
        f.here.warn_unused(errors, &["port"], "with the protocol icmp");
    }
    let usual_port = if f.protocol == TraceProtocol::Tcp { TRACE_TCP_PORT } else { TRACE_UDP_PORT };
    TraceOptions {
        protocol: f.protocol.into(),
        port: f.port.unwrap_or(usual_port),
        max_hops: f.max_hops,
        queries: f.queries,
        wait_us: f.wait,
        ..TraceOptions::default()
    }
}

fn usual_trace(is_wanted: bool) -> Option<TraceOptions> {
    is_wanted.then(|| TraceOptions { port: 0, ..object(trace).value_of("{}") })
}

/// Parses a DSCP (differentiated services code point), given by number or name (RFC 2474, 2597,
/// 3246, 5865, 8622).
fn dscp(text: &str) -> Result<u32, String> {
    let lower = text.to_ascii_lowercase();
    let digit = |byte: u8, low: u8, high: u8| {
        (b'0' + low..=b'0' + high).contains(&byte).then(|| u32::from(byte - b'0'))
    };
    let found = match lower.as_bytes() {
        b"ef" => Some(46),
        b"va" => Some(44),
        b"le" => Some(1),
        [b'c', b's', class] => digit(*class, 0, 7).map(|c| c * 8),
        [b'a', b'f', class, drop] => {
            digit(*class, 1, 4).zip(digit(*drop, 1, 3)).map(|(c, d)| c * 8 + d * 2)
        }
        _ => lower.parse().ok().filter(|n| *n < 64),
    };
    found.ok_or_else(|| {
        format!("invalid DSCP {text:?}: expected 0 to 63, cs0 to cs7, af11 to af43, ef, va or le")
    })
}

/// Checks that all packets of a run can be sent before its timeout.
pub(super) fn fits(check: &IcmpCheck, timeout_us: u64) -> Result<(), String> {
    let last_us = check.packet_interval_us.saturating_mul(u64::from(check.count.saturating_sub(1)));
    if last_us < timeout_us {
        return Ok(());
    }
    let (last, timeout) = (units::format_duration(last_us), units::format_duration(timeout_us));
    Err(format!(
        "the last of {} packets is sent after {last}, but the run ends after {timeout}",
        check.count
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_points_are_read_by_name_and_number() {
        for (text, value) in
            [("0", 0), ("46", 46), ("EF", 46), ("cs5", 40), ("af41", 34), ("af13", 14), ("le", 1)]
        {
            assert_eq!(dscp(text), Ok(value), "{text}");
        }
        for text in ["64", "cs8", "af51", "af14", "af4", "af411", "", "-1", "x"] {
            assert!(dscp(text).is_err(), "{text}");
        }
    }
}
