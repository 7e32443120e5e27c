//! The peers whose traffic a fault disturbs. A peer is a host or a network, with an optional port.
//! This module parses peers from text, and resolves host names.

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

/// An address or network, and perhaps a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The peer's IP address. If the peer is a whole network, this can be any address in that
    /// network.
    pub address: IpAddr,
    /// The prefix length: the number of leading bits that all addresses of the network share.
    pub prefix: u8,
    /// The peer's port. `None` means all ports.
    pub port: Option<u16>,
}

/// The loopback networks.
pub const LOOPBACK: [Peer; 2] = [
    Peer { address: IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), prefix: 8, port: None },
    Peer { address: IpAddr::V6(Ipv6Addr::LOCALHOST), prefix: 128, port: None },
];

fn bytes(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

impl Peer {
    /// A single address.
    pub fn host(address: IpAddr, port: Option<u16>) -> Peer {
        Peer { address, prefix: if address.is_ipv4() { 32 } else { 128 }, port }
    }

    /// Whether the peer is a single address.
    pub fn is_host(&self) -> bool {
        *self == Peer::host(self.address, self.port)
    }

    /// The mask of the network, as bytes.
    pub fn mask(&self) -> Vec<u8> {
        let bits = |byte: usize| usize::from(self.prefix).saturating_sub(byte * 8).min(8);
        let length = bytes(self.address).len();
        (0..length).map(|byte| (0xff00u16 >> bits(byte)) as u8).collect()
    }

    /// The network address as bytes: the address with its host bits cleared.
    pub fn network(&self) -> Vec<u8> {
        bytes(self.address).iter().zip(self.mask()).map(|(byte, mask)| byte & mask).collect()
    }

    /// Whether an address belongs to this network.
    pub fn contains(&self, address: IpAddr) -> bool {
        let other = Peer { address, ..*self };
        self.address.is_ipv4() == address.is_ipv4() && other.network() == self.network()
    }

    /// Whether this peer's addresses and ports include all those of `other`. For example,
    /// `10.0.0.0/8` covers `10.0.0.7:5432`.
    pub fn covers(&self, other: &Peer) -> bool {
        let has_port = self.port.is_none() || self.port == other.port;
        has_port && self.prefix <= other.prefix && self.contains(other.address)
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = self.address.to_string();
        if !self.is_host() {
            text = format!("{text}/{}", self.prefix);
        }
        match self.port {
            None => write!(f, "{text}"),
            Some(port) if self.address.is_ipv4() => write!(f, "{text}:{port}"),
            Some(port) => write!(f, "[{text}]:{port}"),
        }
    }
}

const EXPECTED: &str = "expected HOST, HOST:PORT, NETWORK/BITS or NETWORK/BITS:PORT, for example \
                        10.0.0.7:5432, 10.0.0.0/8 or [fd00::7]:443";

/// Splits `text` into a host and an optional port. An IPv6 address with a port needs brackets:
/// `[::1]:80`.
fn split_port(text: &str) -> Result<(&str, Option<u16>), String> {
    let parse = |port: &str| match port.parse::<u16>() {
        Ok(port) if port > 0 => Ok(Some(port)),
        _ => Err(format!("invalid port {port:?} in {text:?}: expected a number from 1 to 65535")),
    };
    if let Some(rest) = text.strip_prefix('[') {
        let (host, port) =
            rest.split_once(']').ok_or_else(|| format!("invalid peer {text:?}: {EXPECTED}"))?;
        return match port.strip_prefix(':') {
            Some(port) => Ok((host, parse(port)?)),
            None if port.is_empty() => Ok((host, None)),
            None => Err(format!("invalid peer {text:?}: {EXPECTED}")),
        };
    }
    match text.split_once(':') {
        Some((host, port)) if !port.contains(':') => Ok((host, parse(port)?)),
        _ => Ok((text, None)),
    }
}

/// Whether a resolver could know this text, which is not an IP address.
fn may_be_name(host: &str) -> bool {
    if let Some((address, _interface)) = host.split_once('%') {
        return address.parse::<Ipv6Addr>().is_ok();
    }
    let labels = Vec::from_iter(host.strip_suffix('.').unwrap_or(host).split('.'));
    let is_label = |label: &&str| {
        !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || "-_".contains(c))
    };
    let is_wrong_address = labels.len() >= 4 && labels.iter().all(|l| l.parse::<u32>().is_ok());
    labels.iter().all(is_label) && !is_wrong_address
}

/// Parses text such as `10.0.0.0/8` or `db:5432` into peers. For a host name, `resolve` looks up
/// the IP addresses, and the result has one peer per address.
pub fn parse_peer(
    text: &str,
    resolve: impl Fn(&str) -> io::Result<Vec<IpAddr>>,
) -> Result<Vec<Peer>, String> {
    let (host, port) = split_port(text.trim())?;
    if let Some((network, bits)) = host.split_once('/') {
        let invalid = || format!("invalid network {host:?}: {EXPECTED}");
        let address: IpAddr = network.parse().map_err(|_| invalid())?;
        let bits_max = if address.is_ipv4() { 32 } else { 128 };
        let prefix = bits.parse().ok().filter(|bits| *bits <= bits_max).ok_or_else(invalid)?;
        return Ok(vec![Peer { address, prefix, port }]);
    }
    let addresses = match host.parse::<IpAddr>() {
        Ok(address) => vec![address],
        Err(_) if !may_be_name(host) => return Err(format!("invalid peer {text:?}: {EXPECTED}")),
        Err(_) => resolve(host).map_err(|error| format!("cannot resolve {host:?}: {error}"))?,
    };
    Ok(addresses.iter().map(|address| Peer::host(*address, port)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, String> {
        let resolve = |name: &str| match name {
            "db" => Ok(vec!["10.0.0.7".parse().expect("v4"), "fd00::7".parse().expect("v6")]),
            _ => Err(io::Error::other("no such name")),
        };
        let peers = parse_peer(text, resolve)?;
        Ok(peers.iter().map(Peer::to_string).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn peers_are_hosts_networks_and_ports() {
        for (text, expected) in [
            ("10.0.0.7", "10.0.0.7"),
            ("10.0.0.7:5432", "10.0.0.7:5432"),
            ("10.0.0.0/8:5432", "10.0.0.0/8:5432"),
            ("fd00::7", "fd00::7"),
            ("[fd00::7]:443", "[fd00::7]:443"),
            ("[fd00::/64]:443", "[fd00::/64]:443"),
            ("db:5432", "10.0.0.7:5432 [fd00::7]:5432"),
        ] {
            assert_eq!(parse(text), Ok(expected.to_owned()), "{text}");
        }
        for wrong in ["", ":80", "10.0.0.7:0", "10.0.0.7:x", "10.0.0.0/33", "[fd00::7", "nowhere"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn network_contains_its_addresses_only() {
        let network =
            Peer { address: "10.1.128.0".parse().expect("an address"), prefix: 17, port: None };
        assert_eq!(network.mask(), [255, 255, 128, 0]);
        for (address, expected) in
            [("10.1.129.3", true), ("10.1.127.3", false), ("::ffff:10.1.129.3", false)]
        {
            assert_eq!(network.contains(address.parse().expect(address)), expected, "{address}");
        }
    }
}
