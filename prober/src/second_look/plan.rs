//! Decides which tries a failed run calls for, and which its probe allows.
//!
//! A look repeats a bad run, and tries each address of a name that has several. It queries the DNS
//! servers if the lookup failed or was slow, and traces the path if no packet came back. After
//! a connection that hangs, or large pings without a reply, it pings with many sizes. It also tries
//! the address of the last good run if the name has lost it, but sends no secrets there.

use std::net::SocketAddr;
use std::time::Duration;

use probity_dns::{Host, RecordType};
use probity_proto::probe_kind::PortProtocol;
use probity_proto::reason::Class;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_session::looks::Pace;

use super::usual::{addresses_of, ends_in, peer_of};
use crate::run::RunResult;

/// A lookup or an answer of a DNS server that takes longer is slow.
pub(super) const SLOW_DNS: Duration = Duration::from_secs(1);
const RESOLVERS_MAX: usize = 3;
/// The default of pings, which every link carries.
const SMALL_PAYLOAD_BYTES: u32 = 56;

/// The tries of one look.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Whether to repeat the run.
    pub(super) repeats: bool,
    /// How to try each address of the name.
    pub(super) addresses: Option<LookStep>,
    pub(super) question: Option<Question>,
    /// The address to which to trace the path.
    pub(super) path: Option<SocketAddr>,
    /// Where to look for an MTU black hole, and with which kind of ping.
    pub(super) sizes: Option<(SocketAddr, IcmpCheck)>,
    /// The addresses and the times of the run are then those of the proxy.
    pub(super) is_behind_proxy: bool,
}

impl Plan {
    /// Whether the look can see enough to name this cause.
    pub(super) fn allows(&self, cause: Cause) -> bool {
        !self.is_behind_proxy || matches!(cause, Cause::Share | Cause::Redirect | Cause::Blocked)
    }
}

/// What to ask the DNS servers.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) name: String,
    pub(super) record_type: RecordType,
    pub(super) servers: Vec<SocketAddr>,
    /// The only server is the target of a DNS probe.
    pub(super) is_target: bool,
}

/// The options of a check that can get a look.
pub(super) fn kind_of(spec: &CheckSpec) -> Option<&Kind> {
    let kind = spec.kind.as_ref()?.kind.as_ref()?;
    (kind.has_looks() && !spec.invert && spec.second_look() != LookMode::None).then_some(kind)
}

/// Whether a run has failed before any packet came back from its target.
pub(super) fn is_silent(reason: Reason) -> bool {
    use Reason::{ConnectTimeout, ConnectUnreachable};
    use Reason::{IcmpNoReply, IcmpTtlExceeded, IcmpUnreachable};
    matches!(reason, ConnectTimeout | ConnectUnreachable)
        || matches!(reason, IcmpNoReply | IcmpTtlExceeded | IcmpUnreachable)
}

/// A ping whose packets are fragmented like those of the run, if their size can be the cause.
fn ping_for_sizes(kind: &Kind, reason: Reason) -> Option<IcmpCheck> {
    use Reason::{RequestTimeout, ResponseTimeout, TlsTimeout, TransferTimeout};
    if let Kind::Icmp(ping) = kind {
        let is_large = reason == Reason::IcmpNoReply && ping.payload_bytes > SMALL_PAYLOAD_BYTES;
        return is_large.then(|| ping.clone());
    }
    let hangs = matches!(reason, TlsTimeout | RequestTimeout | ResponseTimeout | TransferTimeout);
    hangs.then(|| IcmpCheck { dont_fragment: true, ttl: 64, ..IcmpCheck::default() })
}

/// Whether the target has rejected a run. The look then names the cause without a request.
pub(super) fn is_rejected(run: &RunResult) -> bool {
    run.reason.class() == Class::Bad && run.trail.asks_to_stop() || run.reason == Reason::AuthError
}

/// Plans the look at a run. A slow look measures a share of failures, whatever the run was.
pub(super) fn of(spec: &CheckSpec, kind: &Kind, run: &RunResult, pace: Pace) -> Plan {
    let is_bad = run.reason.class() == Class::Bad;
    if is_rejected(run) {
        return Plan::default();
    }
    let may_repeat = spec.second_look() == LookMode::Full || kind.is_safe_to_repeat();
    let only_fell_back = !is_bad && pace == Pace::Quick;
    let repeats = may_repeat && !only_fell_back;
    if matches!(kind, Kind::Http(check) if check.proxy.is_some()) {
        // Any other try would go around the proxy.
        return Plan { repeats, is_behind_proxy: true, ..Plan::default() };
    }
    let is_tcp = kind.description().port_protocol() == Some(PortProtocol::Tcp);
    // Pings can only explain a TCP connection whose own packets are known to be larger.
    let knows_size = !is_tcp || run.trail.tcp_packet_bytes.is_some();
    let addresses = match repeats {
        _ if addresses_of(run).is_empty() => None,
        true => Some(LookStep::Address),
        false if is_tcp && (only_fell_back || ends_in(run, "connect")) => {
            Some(LookStep::Connection)
        }
        false => None,
    };
    Plan {
        repeats,
        addresses,
        question: is_bad.then(|| question(spec, kind, run)).flatten(),
        path: peer_of(run).filter(|_| is_silent(run.reason)),
        sizes: peer_of(run).filter(|_| knows_size).zip(ping_for_sizes(kind, run.reason)),
        is_behind_proxy: false,
    }
}

fn question(spec: &CheckSpec, kind: &Kind, run: &RunResult) -> Option<Question> {
    let default = NetOptions::default();
    let net = spec.net.as_deref().unwrap_or(&default);
    let lookups = run.phases.iter().filter(|phase| phase.name == "resolve");
    let lookup = Duration::from_micros(lookups.map(|phase| phase.duration_us).sum());
    let is_late = run.reason == Reason::TooSlow || run.reason.label().ends_with("timeout");
    let has_used_the_time = is_late && lookup > SLOW_DNS && lookup > run.duration / 2;
    if ends_in(run, "resolve") || has_used_the_time {
        let Host::Name(name) = Host::parse(&run.trail.host) else { return None };
        let is_v6 = net.family() == AddressFamily::V6 || run.trail.is_v6_half;
        let record_type = if is_v6 { RecordType::AAAA } else { RecordType::A };
        let servers = resolvers(net)?;
        return Some(Question { name: name.into_owned(), record_type, servers, is_target: false });
    }
    let Kind::Dns(check) = kind else { return None };
    let number = probity_resources::record_type_number(&check.record_type)?;
    let is_plain = check.transport() == DnsTransport::Udp && !check.tcp && check.class <= 1;
    let is_configured = check.server.is_empty();
    let has_route = net.source_address.is_empty() && net.source_interface.is_empty();
    (is_plain && has_route && (!is_configured || resolvers(net).is_some())).then_some(Question {
        name: check.name.clone(),
        record_type: number.into(),
        servers: vec![peer_of(run)?],
        is_target: !is_configured,
    })
}

/// The configured DNS servers. `None` if the probe wants TCP or encryption, which a look must not
/// replace by UDP.
fn resolvers(net: &NetOptions) -> Option<Vec<SocketAddr>> {
    if net.resolver_servers.is_empty() {
        return probity_dns::servers_of_host().ok();
    }
    let plain = |server: &ResolverServer| {
        server.address.parse().ok().filter(|_| server.transport() == ResolverTransport::Udp)
    };
    net.resolver_servers.iter().take(RESOLVERS_MAX).map(plain).collect()
}
