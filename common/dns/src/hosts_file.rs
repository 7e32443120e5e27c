//! Reads `/etc/hosts` as the C library does (hosts(5)). It skips the lines that it cannot read.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::host::Family;

/// Limits the addresses of one name, and so the connections that one run tries.
const ADDRESSES_MAX: usize = 256;

/// The addresses of each name and alias, in the order of the file.
#[derive(Debug, Default)]
pub(crate) struct HostsFile(HashMap<String, Vec<IpAddr>>);

impl HostsFile {
    pub(crate) fn parse(text: &str) -> HostsFile {
        let mut names: HashMap<String, Vec<IpAddr>> = HashMap::new();
        for line in text.lines() {
            let mut words = line.split('#').next().unwrap_or_default().split_ascii_whitespace();
            let Some(Ok(ip)) = words.next().map(str::parse) else { continue };
            for name in words {
                let addresses = names.entry(name.to_ascii_lowercase()).or_default();
                if addresses.len() < ADDRESSES_MAX && !addresses.contains(&ip) {
                    addresses.push(ip);
                }
            }
        }
        HostsFile(names)
    }

    /// The addresses of a name in lower case, or `None` if it has none of this family.
    pub(crate) fn addresses(&self, name: &str, family: Family) -> Option<Vec<IpAddr>> {
        let select = |ip: &IpAddr| match family {
            // The C library reads `::1` as 127.0.0.1 for a caller that wants only IPv4.
            Family::V4 if *ip == Ipv6Addr::LOCALHOST => Some(Ipv4Addr::LOCALHOST.into()),
            Family::V4 | Family::V6 | Family::Any => family.select(*ip),
        };
        let found: Vec<IpAddr> = self.0.get(name)?.iter().filter_map(select).collect();
        Some(found).filter(|found| !found.is_empty())
    }
}
