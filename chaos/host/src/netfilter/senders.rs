//! Counts who talks to the peers of a fault: a prober on this host, or any other program. A
//! prober's own traffic does not prove that the fault has met a service.
//!
//! Only an outgoing packet has the tag of its socket. So an answer counts for neither side, and
//! its request stands for it. These chains disturb nothing, and come before those that do.
//!
//! A resolver on this host forwards a prober's DNS queries without their tag. So untagged queries
//! are counted separately, together with the clients of that resolver.

use std::io;

use probity_scenario::host::{Effect, Way};

use super::hooks::{AFTER_NAT, BEFORE_TRACKING, FORWARD, INPUT, OUTPUT, PREROUTING, hook};
use super::matching::{
    End, Rule, TCP, UDP, each_with, echo_requests, interface_is, is_from_prober, opens_connection,
    port_is, protocol_is, resets_connection,
};
use super::nft::{Chain, Comparison, Expression, Family, Header, PREFIX, Table};
use super::rules::Rules;
use super::server_sets::CLIENT_PORT_MIN;

/// The chain that counts the packets of probers.
const PROBERS: &str = "of_probers";
/// The chain that counts the packets of other programs. A DNS fault hands their queries to its
/// outgoing queue instead, because only the worker can read the names.
const OTHERS: &str = "of_others";
/// The chain that counts the untagged DNS queries from this host to the peers.
const QUERIES: &str = "untagged_queries";
/// The chains that count the queries to a resolver on this host.
const PROBER_LOOKUPS: &str = "lookups_of_probers";
const OTHER_LOOKUPS: &str = "lookups_of_others";
const PEERS: [&str; 2] = ["senders_in", "senders_out"];
const DNS_PORT: u16 = 53;

/// The packets to the peers of a fault, by their sender.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) probers: u64,
    pub(crate) others: u64,
}

impl Counts {
    /// Reads the counters; `count` returns that of a chain.
    pub(crate) fn read(mut count: impl FnMut(&str) -> io::Result<u64>) -> io::Result<Counts> {
        // A lookup precedes the query that it causes, so the lookups are read later.
        let queries = count(QUERIES)?;
        let mut counts = Counts { others: count(OTHERS)?, probers: count(PROBERS)? };
        if count(PROBER_LOOKUPS)? > 0 && count(OTHER_LOOKUPS)? == 0 {
            counts.probers += queries;
        } else {
            counts.others += queries;
        }
        Ok(counts)
    }
}

/// Builds the tables of a fault, with the chains that count senders.
pub(crate) fn tables(of: &Rules<'_>) -> Vec<Table> {
    let mut tables = of.tables();
    // Such a fault names the service, so each of its packets meets the service.
    if of.traffic.cgroup.is_some() || !of.traffic.ports.is_empty() {
        return tables;
    }
    let chains = chains(of);
    match tables.iter_mut().find(|table| table.family == Family::Inet) {
        Some(table) => table.chains.extend(chains),
        None => {
            tables.push(Table { family: Family::Inet, name: format!("{PREFIX}{}", of.id), chains })
        }
    }
    tables
}

fn goes_to_server(protocol: u8) -> Rule {
    let port_max = (CLIENT_PORT_MIN - 1).to_be_bytes().to_vec();
    let load = Expression::Load(Header::Transport, 2, 2);
    [protocol_is(protocol), vec![load, Expression::Compare(Comparison::AtMost, port_max)]].concat()
}

fn chains(of: &Rules<'_>) -> Vec<Chain> {
    let is_dns = matches!(of.effect, Effect::Dns { .. });
    let is_proxied = matches!(of.effect, Effect::Proxy(_));
    let before = if of.surroundings.has_nat && !is_proxied { AFTER_NAT } else { BEFORE_TRACKING };
    let entrance = |name, number, way: Way, packets| {
        let mut enter = of.is_in_scope(way, Family::Inet);
        enter.push(Expression::Goto(PEERS[way as usize]));
        // The kernel sends resets without a socket.
        let mut rules = each_with(vec![resets_connection()], &[Expression::Return]);
        rules.extend(each_with(packets, &enter));
        Chain { name, hook: Some(hook(number, before - 1)), rules }
    };
    let select = |way: Way, next| {
        let matcher = of.matcher(Family::Inet);
        let peers = matcher.peers(&of.traffic.peers, of.traffic.protocol, End::of_peer(way));
        let mut rules = of.exempt(way, Family::Inet);
        rules.extend(each_with(peers, &[Expression::Goto(next)]));
        Chain { name: PEERS[way as usize], hook: None, rules }
    };
    let mut sorting = each_with(vec![is_from_prober()], &[Expression::Count, Expression::Return]);
    if !is_dns && !is_proxied {
        sorting.push([interface_is(Way::Out, "lo"), vec![Expression::Goto(OTHERS)]].concat());
        // Only a packet of this host's programs has a user; one from a container has none.
        sorting
            .extend(each_with(dns_queries(), &[Expression::LoadUser, Expression::Goto(QUERIES)]));
    }
    sorting.push(vec![Expression::Goto(OTHERS)]);
    let count = if is_dns { of.hand_over(Way::Out) } else { vec![Expression::Count] };
    let mut chains = vec![
        Chain { name: OTHERS, hook: None, rules: vec![count] },
        counter(QUERIES),
        Chain { name: PROBERS, hook: None, rules: sorting },
        select(Way::Out, PROBERS),
    ];
    if is_proxied {
        chains.push(entrance("sent", OUTPUT, Way::Out, vec![opens_connection()]));
        return chains;
    }
    let sent = [vec![protocol_is(TCP), protocol_is(UDP)], echo_requests()].concat();
    // A local resolver passes on the queries of all its clients, so only those to it have a sender.
    let own = match of.surroundings.has_local_resolver {
        true => each_with(sent.clone(), &interface_is(Way::Out, "lo")),
        false => sent.clone(),
    };
    // The last packets of a closed connection have lost their socket, and with it the tag.
    let own = [each_with(own, &[Expression::LoadUser]), vec![is_from_prober()]].concat();
    chains.push(entrance("sent", OUTPUT, Way::Out, own));
    chains.push(entrance("passed_on", FORWARD, Way::Out, sent));
    if !is_dns {
        let requests = vec![opens_connection(), goes_to_server(TCP), goes_to_server(UDP)];
        chains.push(select(Way::In, OTHERS));
        chains.push(entrance("asked", PREROUTING, Way::In, requests));
        chains.extend(lookup_chains());
    }
    chains
}

fn counter(name: &'static str) -> Chain {
    Chain { name, hook: None, rules: vec![vec![Expression::Count]] }
}

fn dns_queries() -> Vec<Rule> {
    Vec::from([UDP, TCP].map(|protocol| port_is(protocol, End::Destination, DNS_PORT)))
}

/// Counts the clients of a resolver on this host: its probers, other programs, and other hosts.
fn lookup_chains() -> [Chain; 4] {
    let over_loopback = each_with(dns_queries(), &interface_is(Way::Out, "lo"));
    let of_probers = [is_from_prober(), vec![Expression::Goto(PROBER_LOOKUPS)]].concat();
    let of_others = [Expression::LoadUser, Expression::Goto(OTHER_LOOKUPS)];
    let mut local = each_with(over_loopback.clone(), &of_probers);
    local.extend(each_with(over_loopback, &of_others));
    let mut remote = each_with(vec![interface_is(Way::In, "lo")], &[Expression::Return]);
    remote.extend(each_with(dns_queries(), &[Expression::Goto(OTHER_LOOKUPS)]));
    [
        counter(PROBER_LOOKUPS),
        counter(OTHER_LOOKUPS),
        Chain { name: "local_lookups", hook: Some(hook(OUTPUT, BEFORE_TRACKING)), rules: local },
        Chain { name: "remote_lookups", hook: Some(hook(INPUT, BEFORE_TRACKING)), rules: remote },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_are_the_probers_if_only_probers_use_the_local_resolver() {
        for (prober_lookups, other_lookups, expected) in [
            (0, 0, Counts { probers: 0, others: 7 }),
            (3, 0, Counts { probers: 7, others: 0 }),
            (3, 1, Counts { probers: 0, others: 7 }),
        ] {
            let count = |chain: &str| match chain {
                QUERIES => Ok(7),
                PROBER_LOOKUPS => Ok(prober_lookups),
                OTHER_LOOKUPS => Ok(other_lookups),
                _ => Ok(0),
            };

            assert_eq!(Counts::read(count).expect("counts"), expected);
        }
    }
}
