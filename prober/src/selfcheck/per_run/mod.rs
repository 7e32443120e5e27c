//! The self-check of `probity up`, which judges each run by itself and never makes the prober sick.
//!
//! A run that got no answer is missed if this host has lost the link or the resolver that the run
//! needed. All other runs count as usual, so a host without a network can still probe itself. The
//! host is tested after the run has failed, so the first run after a loss is missed too.
//!
//! The gateway and the resolver count as lost only if they have answered the same test before. The
//! prober learns that after runs that used them, so it sends nothing while it probes only its host.
//!
//! A gateway is lost if it does not respond to ARP, or no longer responds to a ping or a connection
//! to port 53. A refused connection is a response. A name server is lost if it no longer answers a
//! query for the root zone, or returns `SERVFAIL`. Each test has three attempts of one second.
//!
//! While a name server works, a failed lookup counts against the target, and `NXDOMAIN` always
//! does.

pub(super) mod routes;
mod witness;

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_dns::Host;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::{CheckSpec, NetOptions, Reason};

use super::gateway::{self, DefaultRoute, default_routes};
use super::servers::{first_success, is_reachable, server_answers};
use crate::net::host_address;
use crate::run::RunResult;
use crate::run::needs::Need;
use routes::{Interfaces, Way};
use witness::{Span, Witness};

/// How often the prober tests a gateway or a resolver that its runs use without trouble.
const LEARN_EVERY: Duration = Duration::from_secs(60);
/// Most gateways accept or refuse a connection to the port of DNS. This needs no permission.
const GATEWAY_PORT: u16 = 53;

/// What this host has lost.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Loss {
    #[error("this host has no default route")]
    Route,
    #[error("this host has no link on {0}")]
    Link(String),
    #[error("this host's gateway {0} does not respond")]
    Gateway(IpAddr),
    #[error("this host's name servers do not respond")]
    Resolver,
}

/// Whether this host can send to an address.
enum Reach {
    Open,
    Lost(Loss),
    /// The host has a network, but not of this address family. That is not a loss.
    Never,
}

/// What has worked since the prober started.
#[derive(Debug, Default)]
struct Learned {
    /// Whether the host has had a default route, for IPv4 and for IPv6.
    has_had_route: [bool; 2],
    /// The gateway, if it answered the newest test that followed a good run through it.
    answering_gateway: Option<IpAddr>,
    gateway_tested_at: Option<Instant>,
    has_resolver_answered: bool,
    resolver_tested_at: Option<Instant>,
}

/// The network of this host, as the runs of one prober need it.
#[derive(Debug)]
pub(crate) struct HostNetwork {
    /// How long a test waits for an answer.
    timeout: Duration,
    learned: Mutex<Learned>,
    gateway: Witness,
    resolver: Witness,
}

impl HostNetwork {
    pub(crate) fn new(timeout: Duration) -> Arc<HostNetwork> {
        let network = HostNetwork {
            timeout,
            learned: Mutex::default(),
            gateway: Witness::default(),
            resolver: Witness::default(),
        };
        network.read_uplinks();
        Arc::new(network)
    }

    /// Changes a failed run to missed, with the reason `prober_sick`, if this host has lost what
    /// the run needed. A silent gateway or resolver delays the result by a few seconds.
    pub(crate) async fn judge(
        self: &Arc<Self>,
        check: &CheckSpec,
        began: Instant,
        result: &mut RunResult,
    ) {
        let span = Span { began, ended: Instant::now() };
        let default = NetOptions::default();
        let net = check.net.as_deref().unwrap_or(&default);
        if result.needs.has_resolved {
            self.learn_resolver();
        }
        // An inverted probe is good without an answer.
        if result.reason == Reason::Good && !check.invert {
            self.learn_gateway(net, &result.peer);
        }
        if !may_lack_network(result.reason) {
            return;
        }
        let loss = match need_of(check, result) {
            Need::Unknown => None,
            Need::HostResolver => self.resolver_loss(span).await,
            Need::AnyOf(addresses) => match self.loss_of_all(net, &addresses, span).await {
                // A router without its uplink still gives out its cached names. Once they
                // expire the run is missed anyway, and the target must not be blamed until then.
                None if is_silent_by_name(net, result, &addresses) => {
                    self.resolver_loss(span).await
                }
                loss => loss,
            },
        };
        if let Some(loss) = loss {
            result.message = format!("{loss} ({}: {})", result.reason.label(), result.message);
            result.reason = Reason::ProberSick;
        }
    }

    fn learned(&self) -> MutexGuard<'_, Learned> {
        self.learned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the default routes, and remembers their families.
    fn read_uplinks(&self) -> Vec<DefaultRoute> {
        let uplinks = default_routes(Path::new("/"));
        let mut learned = self.learned();
        for uplink in &uplinks {
            learned.has_had_route[usize::from(uplink.is_ipv6)] = true;
        }
        uplinks
    }

    fn learn_resolver(self: &Arc<Self>) {
        let mut learned = self.learned();
        if learned.has_resolver_answered || !is_due(learned.resolver_tested_at) {
            return;
        }
        learned.resolver_tested_at = Some(Instant::now());
        let network = self.clone();
        tokio::spawn(async move {
            let has_answered = network.resolver_answers().await;
            network.learned().has_resolver_answered |= has_answered;
        });
    }

    /// Tests the gateway if a good run has passed through it. A gateway that is silent then only
    /// ignores the test, so its silence no longer counts.
    fn learn_gateway(self: &Arc<Self>, net: &NetOptions, peer: &str) {
        let Some(peer) = address_of(peer).filter(|peer| !peer.ip().is_loopback()) else { return };
        if !is_due(self.learned().gateway_tested_at) {
            return;
        }
        if !matches!(Interfaces::read().way_to(net, peer), Way::Routed(_) | Way::Tunnel) {
            return;
        }
        self.learned().gateway_tested_at = Some(Instant::now());
        let Some((gateway, interface)) = first_gateway(&self.read_uplinks()) else { return };
        let network = self.clone();
        tokio::spawn(async move {
            let has_answered = network.gateway_answers(gateway, routes::index_of(&interface)).await;
            network.learned().answering_gateway = has_answered.then_some(gateway);
        });
    }

    async fn resolver_answers(&self) -> bool {
        let servers = probity_dns::servers_of_host().unwrap_or_default();
        let ask = async |server| server_answers(server, self.timeout).await.then_some(());
        first_success(servers.into_iter().map(ask)).await.is_some()
    }

    /// `scope` is the index of the interface, which a link-local address needs.
    async fn gateway_answers(&self, gateway: IpAddr, scope: u32) -> bool {
        let mut address = SocketAddr::new(gateway, GATEWAY_PORT);
        if let SocketAddr::V6(v6) = &mut address {
            v6.set_scope_id(scope);
        }
        let address = address.to_string();
        tokio::select! {
            Ok(true) = gateway::answers(gateway, scope, self.timeout) => true,
            true = is_reachable(&address, self.timeout) => true,
            else => false,
        }
    }

    /// Finds out why a lookup got no useful answer. `None`: the zone of the name has failed.
    async fn resolver_loss(&self, span: Span) -> Option<Loss> {
        let (interfaces, uplinks) = (Interfaces::read(), self.read_uplinks());
        // A resolver on this host or its LAN answers the test from its cache without an uplink.
        if let Some(loss) = self.uplink_loss(&interfaces, &uplinks, span).await {
            return Some(loss);
        }
        // Some resolvers never answer the test. Without a default route, there is no way to learn
        // that, because the host may have started offline.
        let should_answer = self.learned().has_resolver_answered || uplinks.is_empty();
        if should_answer && self.resolver.was_silent(span, || self.resolver_answers()).await {
            return Some(Loss::Resolver);
        }
        None
    }

    /// Returns a loss if none of the addresses is within reach.
    async fn loss_of_all(
        &self,
        net: &NetOptions,
        addresses: &[SocketAddr],
        span: Span,
    ) -> Option<Loss> {
        if addresses.iter().any(|address| address.ip().is_loopback()) {
            return None;
        }
        let (interfaces, uplinks) = (Interfaces::read(), self.read_uplinks());
        let mut found = None;
        for address in addresses {
            match self.reach(net, *address, &interfaces, &uplinks, span).await {
                Reach::Open => return None,
                Reach::Lost(loss) => found = Some(loss),
                Reach::Never => {}
            }
        }
        found
    }

    /// Only interfaces with a default route can be lost. A bridge also loses its link when its last
    /// container dies, and that is a failure of the target.
    async fn reach(
        &self,
        net: &NetOptions,
        address: SocketAddr,
        interfaces: &Interfaces,
        uplinks: &[DefaultRoute],
        span: Span,
    ) -> Reach {
        let over = |interface: &str| -> Vec<DefaultRoute> {
            uplinks.iter().filter(|uplink| uplink.interface == interface).cloned().collect()
        };
        let loss = match interfaces.way_to(net, address) {
            Way::Own | Way::Unknown => None,
            Way::NoRoute => {
                let has_had_route = self.learned().has_had_route[usize::from(address.is_ipv6())];
                if !has_had_route && !uplinks.is_empty() {
                    return Reach::Never;
                }
                let has_route = uplinks.iter().any(|uplink| uplink.is_ipv6 == address.is_ipv6());
                if has_route { None } else { Some(Loss::Route) }
            }
            Way::Neighbour(interface) => link_loss(interfaces, &over(&interface)),
            Way::Routed(interface) => self.route_loss(interfaces, &over(&interface), span).await,
            Way::Tunnel => self.uplink_loss(interfaces, uplinks, span).await,
        };
        loss.map_or(Reach::Open, Reach::Lost)
    }

    /// Returns a loss if this host has had a way to other networks, and has none now.
    async fn uplink_loss(
        &self,
        interfaces: &Interfaces,
        uplinks: &[DefaultRoute],
        span: Span,
    ) -> Option<Loss> {
        if uplinks.is_empty() && self.learned().has_had_route.contains(&true) {
            return Some(Loss::Route);
        }
        self.route_loss(interfaces, uplinks, span).await
    }

    /// Returns a loss if these routes have no link, or their gateway has gone silent.
    async fn route_loss(
        &self,
        interfaces: &Interfaces,
        uplinks: &[DefaultRoute],
        span: Span,
    ) -> Option<Loss> {
        if let Some(loss) = link_loss(interfaces, uplinks) {
            return Some(loss);
        }
        let (gateway, interface) = first_gateway(uplinks)?;
        let should_answer = self.learned().answering_gateway == Some(gateway);
        if !should_answer && !routes::is_unresolved(gateway) {
            return None;
        }
        let test = || self.gateway_answers(gateway, routes::index_of(&interface));
        if self.gateway.was_silent(span, test).await { Some(Loss::Gateway(gateway)) } else { None }
    }
}

/// Whether a run has looked up a host behind the gateway, and then got no packet from it.
fn is_silent_by_name(net: &NetOptions, result: &RunResult, addresses: &[SocketAddr]) -> bool {
    use Reason::{ConnectTimeout, ConnectUnreachable, IcmpNoReply, IcmpUnreachable};
    let is_silent = matches!(
        result.reason,
        ConnectTimeout | ConnectUnreachable | IcmpNoReply | IcmpUnreachable
    );
    if !is_silent || !result.needs.has_resolved {
        return false;
    }
    let interfaces = Interfaces::read();
    addresses.iter().all(|address| {
        matches!(interfaces.way_to(net, *address), Way::Routed(_) | Way::Tunnel | Way::NoRoute)
    })
}

fn is_due(tested_at: Option<Instant>) -> bool {
    tested_at.is_none_or(|at| at.elapsed() >= LEARN_EVERY)
}

/// The first gateway, and the name of its interface.
fn first_gateway(uplinks: &[DefaultRoute]) -> Option<(IpAddr, String)> {
    uplinks.iter().find_map(|uplink| Some((uplink.gateway?, uplink.interface.clone())))
}

/// Returns a loss if there are routes, and none of them has a link.
fn link_loss(interfaces: &Interfaces, uplinks: &[DefaultRoute]) -> Option<Loss> {
    if uplinks.iter().any(|uplink| interfaces.has_link(&uplink.interface)) {
        return None;
    }
    Some(Loss::Link(uplinks.first()?.interface.clone()))
}

/// Reads the peer of a run. That of a ping has no port.
fn address_of(peer: &str) -> Option<SocketAddr> {
    peer.parse().ok().or_else(|| host_address(peer))
}

/// Whether a lost network can cause this reason. An answer of the target rules that out, and so
/// does NXDOMAIN.
fn may_lack_network(reason: Reason) -> bool {
    use Reason::*;
    matches!(reason, DnsTimeout | DnsServfail | DnsRefused | DnsError | ProxyError | AuthError)
        || matches!(reason, ConnectTimeout | ConnectUnreachable | ConnectError | TlsTimeout)
        || matches!(reason, RequestTimeout | ResponseTimeout | TransferTimeout)
        || matches!(reason, IcmpNoReply | IcmpUnreachable | IcmpLoss)
        || matches!(reason, JourneyFailed | JourneyTimeout)
}

/// What a failed run needed last.
fn need_of(check: &CheckSpec, result: &RunResult) -> Need {
    if let Some(Kind::Browser(journey)) = check.kind.as_ref().and_then(|kind| kind.kind.as_ref()) {
        return need_of_url(&journey.base_url);
    }
    result.needs.last.clone()
}

/// A browser opens its own connections, so only the host of its target shows what it needed.
fn need_of_url(url: &str) -> Need {
    let uri = url.parse::<http::Uri>().unwrap_or_default();
    let Some(host) = uri.host() else { return Need::Unknown };
    match Host::parse(host) {
        Host::Name(name) if probity_dns::is_localhost(&name) => Need::Unknown,
        Host::Name(_) => Need::HostResolver,
        Host::Address(ip, _) => Need::AnyOf(vec![SocketAddr::new(ip, 0)]),
    }
}
