//! Counts who talks to the peers of a fault: a prober on this host, or any other program. A
//! prober's own traffic does not prove that the fault has met a service.
//!
//! Only an outgoing packet has the tag of its socket. So an answer counts for neither side, and
//! its request stands for it. These chains disturb nothing, and come before those that do.

use probity_scenario::host::{Effect, Way};

use super::hooks::{AFTER_NAT, BEFORE_TRACKING, FORWARD, OUTPUT, PREROUTING, hook};
use super::matching::{
    End, Rule, TCP, UDP, each_with, echo_requests, interface_is, is_from_prober, opens_connection,
    protocol_is, resets_connection,
};
use super::nft::{Chain, Comparison, Expression, Family, Header, PREFIX, Table};
use super::rules::Rules;
use super::server_sets::CLIENT_PORT_MIN;

/// The chain that counts the packets of probers.
pub(crate) const PROBERS: &str = "of_probers";
/// The chain that counts the packets of other programs. A DNS fault hands their queries to its
/// outgoing queue instead, because only the worker can read the names.
pub(crate) const OTHERS: &str = "of_others";
const PEERS: [&str; 2] = ["senders_in", "senders_out"];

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
    sorting.push(vec![Expression::Goto(OTHERS)]);
    let count = if is_dns { of.hand_over(Way::Out) } else { vec![Expression::Count] };
    let mut chains = vec![
        Chain { name: OTHERS, hook: None, rules: vec![count] },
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
    }
    chains
}
