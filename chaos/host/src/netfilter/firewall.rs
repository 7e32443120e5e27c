//! Finds out whether other programs filter or translate the packets of this network namespace.
//! It looks at nftables and at legacy iptables, and changes nothing.

use std::fs;
use std::io;

use super::netlink::{Attributes, NFTABLES, Netfilter, Request};
use super::nft::{PREFIX, text_of};

const GET_CHAIN: u16 = 4;
const CHAIN_TABLE: u16 = 1;
/// Only a chain with a hook has this attribute.
const CHAIN_TYPE: u16 = 7;

/// What other programs do with packets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Firewall {
    /// No other program has rules.
    #[default]
    Absent,
    /// There are rules, but none can translate addresses.
    Filters,
    /// There are rules that can translate addresses.
    Translates,
}

impl Firewall {
    /// A process that may not read the rules finds none. It cannot inject a network fault either.
    pub(crate) fn look() -> Firewall {
        let mut kinds = chain_types().unwrap_or_default();
        for file in ["ip_tables_names", "ip6_tables_names"] {
            let tables = fs::read_to_string(format!("/proc/thread-self/net/{file}"));
            kinds.extend(tables.unwrap_or_default().lines().map(str::to_owned));
        }
        if kinds.iter().any(|kind| kind == "nat") {
            return Firewall::Translates;
        }
        if kinds.is_empty() { Firewall::Absent } else { Firewall::Filters }
    }
}

fn chain_types() -> io::Result<Vec<String>> {
    let chains = Netfilter::open()?.list(&Request {
        subsystem: NFTABLES,
        message: GET_CHAIN,
        flags: 0,
        family: 0,
        resource: 0,
        attributes: Attributes::default(),
    })?;
    let is_foreign = |chain: &&Vec<u8>| {
        text_of(chain, CHAIN_TABLE).is_some_and(|table| !table.starts_with(PREFIX))
    };
    Ok(chains.iter().filter(is_foreign).filter_map(|chain| text_of(chain, CHAIN_TYPE)).collect())
}
