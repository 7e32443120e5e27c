//! Rewrites DNS answers at the packet level: finds the name that an answer is about, and replaces
//! the answer. Packets about other names are not touched.

use std::net::IpAddr;

use probity_scenario::host::{DnsEffect, Names};

use super::local_queries::Exchange;
use super::packet::{Layout, UDP, layout, seal};

const HEADER: usize = 12;
const IPV4: u16 = 1;
const IPV6: u16 = 28;
const ANY: u16 = 255;
const IS_ANSWER: u8 = 0x80;
const NO_ERROR: u8 = 0;
const SERVER_FAILURE: u8 = 2;
const NO_SUCH_NAME: u8 = 3;
/// The maximum number of labels in a DNS name. For example, `example.com` has two labels. A name
/// has at most 255 bytes, and each label takes at least two bytes.
const LABELS_MAX: usize = 128;

/// What to do with a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// Let the packet pass unchanged.
    Keep,
    Drop,
    /// The packet is a query, whose time is needed to delay its answer.
    Remember(Exchange),
    Delay(Exchange, u64),
    Replace(Vec<u8>),
}

fn number(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes([*bytes.get(at)?, *bytes.get(at + 1)?]))
}

/// The name and type in the question of a message, and where the question ends.
fn question(dns: &[u8]) -> Option<(String, u16, usize)> {
    if number(dns, 4)? != 1 {
        return None;
    }
    let (mut at, mut labels) = (HEADER, Vec::new());
    while *dns.get(at)? > 0 {
        let length = usize::from(dns[at]);
        let label = dns.get(at + 1..at + 1 + length)?;
        labels.push(String::from_utf8_lossy(label).to_ascii_lowercase());
        at += 1 + length;
        if length > 63 || labels.len() > LABELS_MAX {
            return None;
        }
    }
    Some((labels.join("."), number(dns, at + 1)?, at + 5))
}

/// Builds an answer to the question, with this response code and an optional address.
fn answer(dns: &[u8], question_end: usize, code: u8, address: Option<IpAddr>) -> Vec<u8> {
    let mut message = dns[..question_end].to_vec();
    // Clears the "truncated" flag, so that the client does not ask again over TCP.
    message[2] &= !2;
    message[3] = message[3] & 0xf0 | code;
    message[6..HEADER].fill(0);
    if let Some(address) = address {
        message[7] = 1;
        let (kind, data) = match address {
            IpAddr::V4(address) => (IPV4, address.octets().to_vec()),
            IpAddr::V6(address) => (IPV6, address.octets().to_vec()),
        };
        // The record has the question's name, class IN, and a TTL of 1 s, so caches soon drop it.
        message.extend([0xc0, HEADER as u8]);
        message.extend(kind.to_be_bytes());
        message.extend([0, 1, 0, 0, 0, 1]);
        message.extend((data.len() as u16).to_be_bytes());
        message.extend(data);
    }
    message
}

/// Returns a copy of the packet with `message` as its payload, and updated lengths and checksums.
fn replace(packet: &[u8], layout: &Layout, message: &[u8]) -> Vec<u8> {
    let mut new = [&packet[..layout.payload], message].concat();
    let udp_length = (new.len() - layout.transport) as u16;
    new[layout.transport + 4..layout.transport + 6].copy_from_slice(&udp_length.to_be_bytes());
    seal(&mut new, layout);
    new
}

/// Whether a packet asks for one of these names.
pub(crate) fn asks_for(packet: &[u8], names: &Names) -> bool {
    let asked = layout(packet).and_then(|layout| question(&packet[layout.payload..]));
    asked.is_some_and(|(name, ..)| names.contain(&name))
}

/// Decides what to do with a packet from a name server, or with a query to a local one.
pub(crate) fn change(packet: &[u8], names: &Names, effect: &DnsEffect) -> Change {
    let Some(layout) = layout(packet).filter(|layout| layout.protocol == UDP) else {
        return Change::Keep;
    };
    let dns = &packet[layout.payload..];
    let Some((name, kind, end)) = question(dns).filter(|(.., end)| *end <= dns.len()) else {
        return Change::Keep;
    };
    if !names.contain(&name) {
        return Change::Keep;
    }
    let message = match effect {
        DnsEffect::NoAnswer => return Change::Drop,
        DnsEffect::Delay { delay_us } => {
            let exchange = |port_at: usize| Exchange {
                client_port: number(packet, layout.transport + port_at).unwrap_or_default(),
                id: number(dns, 0).unwrap_or_default(),
                name,
            };
            if dns[2] & IS_ANSWER == 0 {
                return Change::Remember(exchange(0));
            }
            return Change::Delay(exchange(2), *delay_us);
        }
        DnsEffect::NoSuchName => answer(dns, end, NO_SUCH_NAME, None),
        DnsEffect::ServerFailure => answer(dns, end, SERVER_FAILURE, None),
        DnsEffect::Address(address) => {
            let own_kind = if address.is_ipv4() { IPV4 } else { IPV6 };
            if ![IPV4, IPV6, ANY].contains(&kind) {
                return Change::Keep;
            }
            let address = (kind != if own_kind == IPV4 { IPV6 } else { IPV4 }).then_some(*address);
            answer(dns, end, NO_ERROR, address)
        }
    };
    Change::Replace(replace(packet, &layout, &message))
}

#[cfg(test)]
mod tests {
    use super::super::packet::{checksum, sum};
    use super::*;

    /// An answer to a question about the IPv4 address of `shop.example`: 10.0.0.1.
    fn packet() -> Vec<u8> {
        let mut dns = vec![0x12, 0x34, 0x83, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
        dns.extend(b"\x04Shop\x07example\x00\x00\x01\x00\x01");
        dns.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 1, 0, 0, 4, 10, 0, 0, 1]);
        let mut packet = vec![0x45, 0, 0, 0, 0, 0, 0, 0, 64, UDP, 0, 0];
        packet.extend([127, 0, 0, 53, 127, 0, 0, 1, 0, 53, 200, 0, 0, 0, 0, 0]);
        replace(&packet, &Layout { protocol: UDP, transport: 20, payload: 28 }, &dns)
    }

    fn names(patterns: &[&str]) -> Names {
        let patterns = patterns.iter().map(|pattern| (*pattern).to_owned()).collect();
        Names { patterns, exempt: vec!["c1.example".to_owned()] }
    }

    #[test]
    fn only_answers_about_the_names_are_changed() {
        for (patterns, is_changed) in [
            (&["shop.example"][..], true),
            (&["*.example"], true),
            (&["*"], true),
            (&["example", "op.example", "*.shop.example"], false),
        ] {
            let change = change(&packet(), &names(patterns), &DnsEffect::NoAnswer);
            assert_eq!(change == Change::Drop, is_changed, "{patterns:?}");
        }
        assert!(!names(&["*.example"]).contain("c1.example"), "a coordinator is exempt");
    }

    #[test]
    fn answers_are_replaced_with_valid_checksums() {
        let address = DnsEffect::Address("10.9.9.9".parse().expect("an address"));
        for (effect, code, answers, end) in [
            (DnsEffect::NoSuchName, NO_SUCH_NAME, 0, &[0, 1, 0, 1][..]),
            (DnsEffect::ServerFailure, SERVER_FAILURE, 0, &[0, 1, 0, 1]),
            (address, NO_ERROR, 1, &[0, 4, 10, 9, 9, 9]),
        ] {
            let Change::Replace(new) = change(&packet(), &names(&["*"]), &effect) else {
                panic!("{effect:?} replaces the answer")
            };
            assert_eq!((new[31] & 15, new[35]), (code, answers), "{effect:?}");
            assert_eq!(new[30] & 2, 0, "{effect:?}: the answer is not truncated");
            assert!(new.ends_with(end), "{effect:?}: {new:?}");
            assert_eq!(checksum(sum(&new[..20])), [0, 0], "{effect:?}: checksum of IP");
            let pseudo = sum(&new[12..20]) + 17 + (new.len() as u32 - 20);
            assert_eq!(checksum(pseudo + sum(&new[20..])), [0, 0], "{effect:?}: checksum of UDP");
        }
    }

    #[test]
    fn damaged_packets_pass() {
        let whole = packet();
        for length in 0..whole.len() - 16 {
            let change = change(&whole[..length], &names(&["*"]), &DnsEffect::NoSuchName);
            assert_eq!(change, Change::Keep, "{length} bytes");
        }
    }
}
