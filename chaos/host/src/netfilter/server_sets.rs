//! Lets the kernel collect the servers that programs connect to, in sets of nftables. No packet
//! waits or leaves the kernel, and even the shortest connection is found.

use std::io;
use std::net::{IpAddr, SocketAddr};

use probity_scenario::host::Way;

use super::hooks::{BEFORE_TRACKING, OUTPUT, hook};
use super::matching::{Rule, UDP, each_with, is, is_from_prober, opens_connection, protocol_is};
use super::netlink::{Attributes, CREATE, Netfilter, Request, attribute, attributes};
use super::nft::{Chain, Comparison, Expression, Family, Header, NEW_SET, PREFIX, Table};
use super::rules::Rules;

const GET_ELEMENT: u16 = 13;
const SET_IS_DYNAMIC: u32 = 0x20;
const SET_SIZE: u32 = 1_024;
/// Linux gives clients the ports from here on.
pub(super) const CLIENT_PORT_MIN: u16 = 32_768;
const SERVERS: &str = "servers";

struct Set {
    name: &'static str,
    is_udp: bool,
    is_ipv4: bool,
}

const SETS: [Set; 4] = [
    Set { name: "tcp4", is_udp: false, is_ipv4: true },
    Set { name: "tcp6", is_udp: false, is_ipv4: false },
    Set { name: "udp4", is_udp: true, is_ipv4: true },
    Set { name: "udp6", is_udp: true, is_ipv4: false },
];

impl Set {
    fn address_bytes(&self) -> u32 {
        if self.is_ipv4 { 4 } else { 16 }
    }

    fn rule(&self) -> Rule {
        let (family, destination_at) = if self.is_ipv4 { (2, 16) } else { (10, 24) };
        let mut rule = protocol_is(if self.is_udp { UDP } else { super::matching::TCP });
        rule.extend([
            Expression::LoadFamily,
            is(&[family]),
            Expression::Load(Header::Network, destination_at, self.address_bytes()),
            Expression::AppendPort(self.address_bytes()),
            Expression::AddTo(self.name),
        ]);
        rule
    }

    fn create(&self, table: &Table, id: u32) -> Request {
        // The types of an address and a port, so that `nft` can print the set.
        let key_type = (if self.is_ipv4 { 7 } else { 8 }) << 6 | 13;
        let attributes = Attributes::default()
            .text(1, &table.name)
            .text(2, self.name)
            .number(3, SET_IS_DYNAMIC)
            .number(4, key_type)
            .number(5, self.address_bytes() + 4)
            .nested(9, Attributes::default().number(1, SET_SIZE))
            .number(10, id);
        table.request(NEW_SET, CREATE, attributes)
    }

    fn server_in(&self, element: &[u8]) -> Option<SocketAddr> {
        let key = attribute(attribute(element, 1)?, 1)?;
        let address = match self.is_ipv4 {
            true => IpAddr::from(*key.first_chunk::<4>()?),
            false => IpAddr::from(*key.first_chunk::<16>()?),
        };
        let port = key.get(self.address_bytes() as usize..)?.first_chunk()?;
        Some(SocketAddr::new(address, u16::from_be_bytes(*port)))
    }
}

/// A datagram has no handshake, so only its ports tell a request from an answer.
fn is_request_datagram() -> Rule {
    let mut rule = protocol_is(UDP);
    rule.extend([
        Expression::Load(Header::Transport, 0, 2),
        Expression::Compare(Comparison::AtLeast, CLIENT_PORT_MIN.to_be_bytes().to_vec()),
        Expression::Load(Header::Transport, 2, 2),
        Expression::Compare(Comparison::AtMost, (CLIENT_PORT_MIN - 1).to_be_bytes().to_vec()),
    ]);
    rule
}

/// Creates the table that collects the servers, with the addresses from before any translation.
pub(crate) fn create(
    netfilter: &mut Netfilter,
    of: &Rules<'_>,
    lease_ms: u64,
) -> io::Result<Table> {
    let mut enter = of.is_in_scope(Way::Out, Family::Inet);
    enter.push(Expression::Goto(SERVERS));
    let mut rules = each_with(vec![is_from_prober()], &[Expression::Return]);
    rules.extend(each_with(vec![opens_connection(), is_request_datagram()], &enter));
    let chains = vec![
        Chain { name: SERVERS, hook: None, rules: SETS.iter().map(Set::rule).collect() },
        Chain { name: "output", hook: Some(hook(OUTPUT, BEFORE_TRACKING)), rules },
    ];
    let table = Table { family: Family::Inet, name: format!("{PREFIX}{}", of.id), chains };
    let mut requests = table.create(lease_ms);
    requests.splice(1..1, SETS.iter().zip(2..).map(|(set, id)| set.create(&table, id)));
    netfilter.change(&requests)?;
    Ok(table)
}

/// Reads the servers, each with whether it got datagrams.
pub(crate) fn read(
    netfilter: &mut Netfilter,
    table: &Table,
) -> io::Result<Vec<(SocketAddr, bool)>> {
    let mut found = Vec::new();
    for set in &SETS {
        let wanted = Attributes::default().text(1, &table.name).text(2, set.name);
        for message in netfilter.list(&table.request(GET_ELEMENT, 0, wanted))? {
            let elements = attributes(attribute(&message, 3).unwrap_or_default());
            let servers = elements.filter_map(|(_, element)| set.server_in(element));
            found.extend(servers.map(|server| (server, set.is_udp)));
        }
    }
    Ok(found)
}
