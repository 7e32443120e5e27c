//! Reads the text of a host as `getaddrinfo` does: as an address, or else as a name.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};

use hickory_resolver::proto::rr::Name;

use crate::error::Error;

/// The wanted address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// Only IPv4.
    V4,
    /// Only IPv6.
    V6,
    /// Both.
    Any,
}

impl Family {
    /// Returns the address if it belongs to this family. `::ffff:10.0.0.1` belongs to IPv4 too.
    pub fn select(self, ip: IpAddr) -> Option<IpAddr> {
        match self {
            Family::V4 => Some(ip.to_canonical()).filter(IpAddr::is_ipv4),
            Family::V6 => Some(ip).filter(IpAddr::is_ipv6),
            Family::Any => Some(ip),
        }
    }
}

/// The host of a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Host<'a> {
    /// An address, and for IPv6 its zone: the name or the number of an interface.
    Address(IpAddr, Option<&'a str>),
    /// A name in ASCII and in lower case. An international name is in punycode.
    Name(Cow<'a, str>),
}

impl<'a> Host<'a> {
    /// Reads a host such as `shop.example`, `münchen.example`, `127.1` or `[fe80::5%eth0]`.
    pub fn parse(text: &'a str) -> Host<'a> {
        let text = text.strip_circumfix('[', ']').unwrap_or(text);
        if let Some((ip, zone)) = parse_address(text) {
            return Host::Address(ip, zone);
        }
        if !text.is_ascii() {
            // An invalid name stays as it is, and the lookup refuses it. Digits of other scripts
            // can turn into an address.
            let name = idna::domain_to_ascii(text).unwrap_or_else(|_| text.to_owned());
            return match parse_v4(&name) {
                Some(ip) => Host::Address(ip.into(), None),
                None => Host::Name(name.into()),
            };
        }
        if text.bytes().any(|b| b.is_ascii_uppercase()) {
            return Host::Name(text.to_ascii_lowercase().into());
        }
        Host::Name(text.into())
    }

    /// The host as a certificate names it: without brackets, and without a zone.
    pub fn into_text(self) -> Cow<'a, str> {
        match self {
            Host::Address(ip, _) => ip.to_string().into(),
            Host::Name(name) => name,
        }
    }

    /// The host with a port, for a request. A zone is left out, because only this host knows it.
    pub fn with_port(&self, port: u16) -> String {
        match self {
            Host::Address(ip, _) => SocketAddr::new(*ip, port).to_string(),
            Host::Name(name) => format!("{name}:{port}"),
        }
    }
}

/// Joins an address and its zone. The port of the result is 0.
pub fn socket_address(ip: IpAddr, zone: Option<&str>) -> Result<SocketAddr, Error> {
    let (IpAddr::V6(v6), Some(zone)) = (ip, zone) else { return Ok(SocketAddr::new(ip, 0)) };
    let index = nix::net::if_::if_nametoindex(zone).ok().or_else(|| zone.parse().ok());
    let index = index.ok_or_else(|| Error::UnknownZone(zone.to_owned()))?;
    Ok(SocketAddrV6::new(v6, 0, 0, index).into())
}

/// Whether a name is `localhost` or lies below it (RFC 6761, section 6.3).
pub fn is_localhost(name: &str) -> bool {
    name.strip_suffix('.').unwrap_or(name).rsplit('.').next() == Some("localhost")
}

/// Reads an IPv4 address, or an IPv6 address with an optional zone.
pub(crate) fn parse_address(text: &str) -> Option<(IpAddr, Option<&str>)> {
    if let Some(v4) = parse_v4(text) {
        return Some((v4.into(), None));
    }
    let (address, zone) = text.split_once('%').map_or((text, None), |(a, zone)| (a, Some(zone)));
    Some((address.parse::<Ipv6Addr>().ok()?.into(), zone))
}

/// Reads an IPv4 address as inet_aton(3) does: one to four numbers, of which the last fills the
/// remaining bytes. A number is hexadecimal after `0x`, and octal after `0`.
fn parse_v4(text: &str) -> Option<Ipv4Addr> {
    let (mut address, mut free_bits) = (0_u64, 32);
    let mut parts = text.split('.').peekable();
    while let Some(part) = parts.next() {
        let (digits, radix) = match part.as_bytes() {
            [b'0', b'x' | b'X', ..] => (&part[2..], 16),
            [b'0', ..] => (part, 8),
            _ => (part, 10),
        };
        let bits = if parts.peek().is_some() { 8 } else { free_bits };
        let number = u64::from_str_radix(digits, radix).ok()?;
        if free_bits == 0 || digits.starts_with('+') || number >> bits != 0 {
            return None;
        }
        free_bits -= bits;
        address |= number << free_bits;
    }
    u32::try_from(address).ok().map(Ipv4Addr::from)
}

/// Converts a name for a query. Unlike hickory's parser, this allows `_` and `-` in every place,
/// except that a name cannot start with `-`. The C library has the same rule.
pub(crate) fn query_name(name: &str) -> Result<Name, Error> {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.*".contains(&b);
    if name.starts_with('-') || !name.bytes().all(is_allowed) {
        return Err(Error::InvalidName);
    }
    let labels = name.strip_suffix('.').unwrap_or(name).split('.').map(str::as_bytes);
    Name::from_labels(labels).map_err(|_| Error::InvalidName)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_has_one_spelling_in_certificates_and_requests() {
        for (text, in_certificate, in_request) in [
            ("Shop_1.Example", "shop_1.example", "shop_1.example:1"),
            ("MÜNCHEN.example", "xn--mnchen-3ya.example", "xn--mnchen-3ya.example:1"),
            ("straße.example", "xn--strae-oqa.example", "xn--strae-oqa.example:1"),
            ("[fe80::5%eth0]", "fe80::5", "[fe80::5]:1"),
            ("0x7f.1", "127.0.0.1", "127.0.0.1:1"),
            ("１２７。０。０。１", "127.0.0.1", "127.0.0.1:1"),
        ] {
            assert_eq!(Host::parse(text).with_port(1), in_request);
            assert_eq!(Host::parse(text).into_text(), in_certificate);
        }
    }
}
