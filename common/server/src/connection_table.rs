//! Decides which connections a server keeps, and which it closes if there is no room.
//!
//! A new connection is an "outsider": it has not authenticated yet. It becomes "known" when it
//! presents a client certificate, or sends a request with a valid credential. The number of
//! outsiders has a low limit. At the limit, a new connection replaces the outsider that has been
//! idle longest, preferably from the address with the most outsiders. So idle connections do not
//! block new clients, and one address cannot displace the others.
//!
//! The table does not use sockets or clocks: [`crate::connections`] does.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use probity_rpc::access::Role;
use probity_rpc::tls::Certified;
use tokio_util::sync::CancellationToken;

use crate::descriptors::ConnectionLimits;

/// How long a connection may go without sending a request before the server closes it. An
/// authenticated connection is exempt after its first request.
///
/// Waiting for a reply also counts as idle time. So this value must be long enough for enrolment,
/// the slowest unauthenticated request.
const IDLE_MAX: Duration = Duration::from_secs(20);
/// How long an unauthenticated connection is assumed to be in its handshake. The time starts when
/// the connection opens, and starts again with each request.
///
/// A full server makes room for a new connection by closing an unauthenticated one. It normally
/// spares connections that are in their handshake. Otherwise, when a whole fleet reconnects from
/// one address, no handshake would finish. `Table::oldest_for` describes the one exception, which
/// keeps the server fair to all addresses.
const HANDSHAKE_AGE_MAX: Duration = Duration::from_secs(5);

/// Returns the address under which a client's connections are counted. For IPv6 this is the
/// client's /64 network, because a host usually gets a whole /64.
pub(crate) fn host_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX))),
        v4 => v4,
    }
}

#[derive(Debug)]
struct Outsider {
    host: IpAddr,
    /// When the latest request arrived, or when the connection was opened if it has sent no
    /// request.
    idle_since: Instant,
    close: CancellationToken,
}

/// The client that a known (authenticated) connection belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Owner {
    /// An anonymous client of a server that requires no credential. Its connections count as
    /// authenticated. Examples are plain-text connections on loopback, where allowed, and clients
    /// of `probity blackbox`.
    Anybody,
    /// The holder of a token. The string is the token's name.
    Bearer(String),
    /// The holder of a client certificate.
    Certified(Arc<Certified>),
    /// One of the two sockets of a tunnel. Only the gRPC port at its end knows the client.
    Tunnel,
}

impl Owner {
    fn certified(&self) -> Option<&Certified> {
        match self {
            Owner::Certified(certified) => Some(certified),
            Owner::Anybody | Owner::Bearer(_) | Owner::Tunnel => None,
        }
    }

    fn kind(&self) -> Kind {
        match self {
            Owner::Anybody => Kind::Anybody,
            Owner::Tunnel => Kind::Tunnel,
            Owner::Bearer(name) => Kind::Name(name.clone()),
            Owner::Certified(certified)
                if certified.grants.iter().any(|g| g.role == Role::Coordinator) =>
            {
                Kind::Member
            }
            Owner::Certified(certified) => Kind::Name(certified.name.clone()),
        }
    }
}

/// A group of connections that a server counts together for its connection limits. All coordinators
/// form one group. Every other named client has a group of its own. If the server requires no
/// credential, its anonymous clients form one more group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Anybody,
    Name(String),
    Member,
    Tunnel,
}

#[derive(Debug)]
struct Known {
    owner: Owner,
    /// The time at which the connection was opened. The field becomes `None` when the first request
    /// arrives.
    silent_since: Option<Instant>,
    close: CancellationToken,
}

/// All connections of a server, by connection id.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) shares: ConnectionLimits,
    next: u64,
    outsiders: BTreeMap<u64, Outsider>,
    known: BTreeMap<u64, Known>,
    /// The number of entries in `known` for each group of clients (`Kind`). The server compares
    /// these counts with its connection limits.
    known_by_kind: BTreeMap<Kind, usize>,
    /// The number of connections that were told to close, but still have their file descriptor.
    pub(crate) closing: usize,
}

impl Table {
    pub(crate) fn new(shares: ConnectionLimits) -> Table {
        Table {
            shares,
            next: 0,
            outsiders: BTreeMap::new(),
            known: BTreeMap::new(),
            known_by_kind: BTreeMap::new(),
            closing: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.outsiders.len() + self.known.len() + self.closing
    }

    /// Adds a new connection. Returns its id, the token that closes it, and whether another
    /// connection was closed to make room. Returns `None` if no room can be made.
    pub(crate) fn add(
        &mut self,
        host: IpAddr,
        now: Instant,
    ) -> Option<(u64, CancellationToken, bool)> {
        let full = self.outsiders.len() >= self.shares.outsiders;
        if full {
            let oldest = self.oldest_for(host, now)?;
            self.close(oldest);
        }
        let (id, close) = (self.next, CancellationToken::new());
        self.next += 1;
        self.outsiders.insert(id, Outsider { host, idle_since: now, close: close.clone() });
        Some((id, close, full))
    }

    /// Chooses which outsider (unauthenticated connection) to close, to make room for a new
    /// connection from the address `newcomer`.
    ///
    /// Normally picks the outsider that has been idle longest. Returns `None` if that outsider may
    /// still be in its handshake.
    ///
    /// The exception is for fairness. If the busiest address has at least two more outsiders than
    /// the newcomer's address has, the busiest address loses its longest-idle outsider, even during
    /// a handshake.
    fn oldest_for(&self, newcomer: IpAddr, now: Instant) -> Option<u64> {
        let mut per_host: BTreeMap<IpAddr, usize> = BTreeMap::new();
        for outsider in self.outsiders.values() {
            *per_host.entry(outsider.host).or_default() += 1;
        }
        let most = per_host.values().copied().max()?;
        let unfair = most > per_host.get(&newcomer).copied().unwrap_or(0) + 1;
        let may_go = |outsider: &Outsider| {
            if unfair {
                per_host.get(&outsider.host) == Some(&most)
            } else {
                now.saturating_duration_since(outsider.idle_since) >= HANDSHAKE_AGE_MAX
            }
        };
        let candidates = self.outsiders.iter().filter(|(_, outsider)| may_go(outsider));
        candidates.min_by_key(|(_, outsider)| outsider.idle_since).map(|(id, _)| *id)
    }

    fn has_room_for(&self, kind: &Kind) -> bool {
        let count = |kind: &Kind| self.known_by_kind.get(kind).copied().unwrap_or(0);
        let members = count(&Kind::Member);
        let others_fit = self.known.len() - members < self.shares.known;
        match kind {
            Kind::Member => members < self.shares.members,
            Kind::Name(_) => others_fit && count(kind) < self.shares.each_name,
            Kind::Anybody => others_fit,
            Kind::Tunnel => others_fit && count(kind) < self.shares.known / 2,
        }
    }

    /// Marks the connection `id` as authenticated. `owner` is the client that opened it. Returns
    /// false if the connection limits leave no room for that client. The connection then still
    /// counts as unauthenticated.
    pub(crate) fn make_known(&mut self, id: u64, owner: Owner) -> bool {
        let kind = owner.kind();
        if !self.outsiders.contains_key(&id) {
            // The connection is known already, or it is closing.
            return true;
        }
        if !self.has_room_for(&kind) {
            return false;
        }
        if let Some(Outsider { idle_since, close, .. }) = self.outsiders.remove(&id) {
            *self.known_by_kind.entry(kind).or_default() += 1;
            self.known.insert(id, Known { owner, silent_since: Some(idle_since), close });
        }
        true
    }

    /// Counts an outsider under one address that all tunnels share. Otherwise a flood of them would
    /// compete with the handshakes of the member that passes them on.
    pub(crate) fn on_tunnelled(&mut self, id: u64) {
        if let Some(outsider) = self.outsiders.get_mut(&id) {
            outsider.host = Ipv4Addr::UNSPECIFIED.into();
        }
    }

    pub(crate) fn on_request(&mut self, id: u64, now: Instant) {
        if let Some(outsider) = self.outsiders.get_mut(&id) {
            outsider.idle_since = now;
        } else if let Some(known) = self.known.get_mut(&id) {
            known.silent_since = None;
        }
    }

    /// Closes the connections that have been idle for too long, and returns how many it closed. An
    /// authenticated connection is closed only if it has never sent a request.
    pub(crate) fn close_idle(&mut self, now: Instant) -> usize {
        let long = |since: Instant| now.saturating_duration_since(since) >= IDLE_MAX;
        let outsiders = self.outsiders.iter().filter(|(_, o)| long(o.idle_since)).map(|(id, _)| id);
        let silent =
            self.known.iter().filter(|(_, k)| k.silent_since.is_some_and(long)).map(|(id, _)| id);
        let idle: Vec<u64> = outsiders.chain(silent).copied().collect();
        idle.iter().for_each(|id| self.close(*id));
        idle.len()
    }

    /// Calls `refused` with the client certificate of each connection, and closes the connection if
    /// the result is true.
    pub(crate) fn close_refused(&mut self, refused: impl Fn(&Certified) -> bool) {
        let is_refused = |known: &Known| known.owner.certified().is_some_and(&refused);
        let ids: Vec<u64> =
            self.known.iter().filter(|(_, k)| is_refused(k)).map(|(id, _)| *id).collect();
        ids.into_iter().for_each(|id| self.close(id));
    }

    fn close(&mut self, id: u64) {
        if let Some(close) = self.take(id) {
            close.cancel();
            self.closing += 1;
        }
    }

    /// Removes a connection that has closed its file descriptor.
    pub(crate) fn remove(&mut self, id: u64) {
        if self.take(id).is_none() {
            self.closing -= 1;
        }
    }

    fn take(&mut self, id: u64) -> Option<CancellationToken> {
        if let Some(outsider) = self.outsiders.remove(&id) {
            return Some(outsider.close);
        }
        let known = self.known.remove(&id)?;
        let kind = known.owner.kind();
        if let Some(count) = self.known_by_kind.get_mut(&kind) {
            *count -= 1;
            if *count == 0 {
                self.known_by_kind.remove(&kind);
            }
        }
        Some(known.close)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARES: ConnectionLimits =
        ConnectionLimits { outsiders: 4, known: 4, each_name: 2, members: 1 };

    fn host(last: u8) -> IpAddr {
        [192, 0, 2, last].into()
    }

    fn certified(name: &str, role: Role) -> Owner {
        Owner::Certified(Arc::new(Certified {
            name: name.to_owned(),
            grants: vec![probity_rpc::access::Grant::everywhere(role)],
            hosts: Vec::new(),
            serial: "5f".to_owned(),
            issuer_serials: Vec::new(),
            not_before_s: 0,
            not_after_s: 1,
            lifetime_s: 1,
            invitation: None,
            revocation_id: 0,
        }))
    }

    /// Builds a table with one connection for each entry of `hosts`, opened one second apart.
    /// Returns the table, the tokens that close the connections (oldest first), and the time at the
    /// end.
    fn table(hosts: &[u8]) -> (Table, Vec<CancellationToken>, Instant) {
        let (mut table, mut now) = (Table::new(SHARES), Instant::now());
        let mut tokens = Vec::new();
        for last in hosts {
            tokens.push(table.add(host(*last), now).expect("there is room").1);
            now += Duration::from_secs(1);
        }
        (table, tokens, now)
    }

    fn closed(tokens: &[CancellationToken]) -> Vec<usize> {
        (0..tokens.len()).filter(|i| tokens[*i].is_cancelled()).collect()
    }

    #[test]
    fn address_counts_as_one_in_all_its_forms() {
        let of = |address: &str| host_of(address.parse().expect("an address"));
        assert_eq!(of("192.0.2.1"), of("::ffff:192.0.2.1"));
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:2"), "a network of 64 bits");
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
    }

    #[test]
    fn newcomer_gets_the_place_of_the_oldest_idle_outsider() {
        let old = Duration::from_secs(10);
        for (hosts, newcomer, waited, gone, why) in [
            (&[1, 2, 2, 2][..], 3, Duration::ZERO, Some(1), "the oldest of the address with most"),
            (&[2, 2, 2, 2], 2, Duration::ZERO, None, "its own address is still shaking hands"),
            (&[2, 2, 2, 2], 2, old, Some(0), "the oldest of its own address"),
            (&[1, 2, 3, 4], 5, Duration::ZERO, None, "all hold one, and are young"),
            (&[1, 2, 3, 4], 5, old, Some(0), "all hold one: the oldest"),
            (&[1, 1, 2, 2], 3, Duration::ZERO, Some(0), "two addresses hold most: the oldest"),
        ] {
            let (mut table, tokens, now) = table(hosts);
            let added = table.add(host(newcomer), now + waited);
            assert_eq!(added.is_some(), gone.is_some(), "{why}");
            assert_eq!(closed(&tokens), Vec::from_iter(gone), "{why}");
        }
    }

    #[test]
    fn request_makes_an_outsider_young_again() {
        let (mut table, tokens, now) = table(&[1, 1, 1, 1]);
        table.on_request(0, now);
        assert!(table.add(host(2), now).is_some());
        assert_eq!(closed(&tokens), [1]);
    }

    #[test]
    fn known_connections_are_never_replaced() {
        let (mut table, tokens, now) = table(&[1, 1, 1, 1]);
        assert!(table.make_known(0, Owner::Bearer("grafana".to_owned())));
        assert!(table.make_known(1, certified("e1", Role::Prober)));
        for _ in 0..10 {
            table.add(host(2), now + IDLE_MAX);
        }
        assert_eq!(closed(&tokens), [2, 3]);
    }

    #[test]
    fn known_connections_are_bounded_by_name_and_in_all() {
        let (mut table, _, now) = table(&[]);
        let mut is_known = |owner: Owner| {
            let (id, _, _) = table.add(host(1), now).expect("there is room");
            let known = table.make_known(id, owner);
            if !known {
                table.remove(id);
            }
            known
        };
        for (owner, known, why) in [
            (certified("e1", Role::Prober), true, "the first"),
            (certified("e1", Role::Prober), true, "the second"),
            (certified("e1", Role::Prober), false, "two of a name"),
            (Owner::Bearer("e1".to_owned()), false, "a token's name counts as well"),
            (certified("e2", Role::Prober), true, "another name"),
            (Owner::Anybody, true, "the last place"),
            (Owner::Anybody, false, "four in all"),
            (certified("c1", Role::Coordinator), true, "members have their own places"),
            (certified("c2", Role::Coordinator), false, "one member"),
        ] {
            assert_eq!(is_known(owner), known, "{why}");
        }
        table.remove(0);
        let (id, _, _) = table.add(host(1), now).expect("there is room");
        assert!(table.make_known(id, certified("e1", Role::Prober)), "a place is free again");
    }

    #[test]
    fn silent_connections_are_closed_after_a_while() {
        let (mut table, tokens, now) = table(&[1, 2, 3, 4]);
        assert!(table.make_known(0, certified("e1", Role::Prober)));
        assert!(table.make_known(1, certified("e2", Role::Prober)));
        table.on_request(1, now);
        table.on_request(2, now);
        assert_eq!(table.close_idle(now), 0);
        assert_eq!(table.close_idle(now + IDLE_MAX - Duration::from_millis(1)), 2);
        assert_eq!(closed(&tokens), [0, 3], "one with a certificate, one without");
        assert_eq!(table.close_idle(now + IDLE_MAX * 10), 1);
        assert_eq!(closed(&tokens), [0, 2, 3], "a prober may be silent after its first request");
    }

    #[test]
    fn descriptor_counts_until_it_is_given_back() {
        let (mut table, _, now) = table(&[1, 1, 1, 1]);
        table.add(host(2), now).expect("the oldest goes");
        assert_eq!((table.len(), table.closing), (5, 1));
        table.remove(0);
        assert_eq!((table.len(), table.closing), (4, 0));
    }

    #[test]
    fn tunnels_leave_room_for_direct_clients_and_members() {
        let limits = ConnectionLimits { outsiders: 4, known: 8, each_name: 8, members: 1 };
        let mut table = Table::new(limits);
        let member = IpAddr::from([10, 0, 0, 2]);
        let now = Instant::now();
        let (own, closed, _) = table.add(member, now).expect("room");
        let mut tunnels = 0;
        for _ in 0..20 {
            let (id, ..) = table.add(member, now).expect("an older tunnel makes room");
            table.on_tunnelled(id);
            tunnels += usize::from(table.make_known(id, Owner::Tunnel));
        }
        assert_eq!(tunnels, 4);
        assert!(!closed.is_cancelled());
        assert!(table.make_known(own, Owner::Bearer("anna".to_owned())));
    }
}
