//! Encodes and parses echo messages: ICMP (RFC 792) and ICMPv6 (RFC 4443). This module is pure, and
//! no received bytes can make it panic.
//!
//! Each packet has a random 64-bit token, which is at both the start and the end of the payload.
//! The first copy identifies the packet in ICMP errors, because routers quote only the beginning of
//! a packet. The last copy is needed when the kernel returns a sent packet with its transmit stamp.
//! The kernel puts a link header of unknown length in front, so the token can only be found from
//! the end.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Size of the header before the payload.
pub(crate) const HEADER_BYTES: usize = 8;
const TOKEN_BYTES: usize = 8;
const IPV4_HEADER_MIN: usize = 20;
const IPV6_HEADER: usize = 40;
const PROTOCOL_ICMP: u8 = 1;
const PROTOCOL_ICMPV6: u8 = 58;

/// The fields that identify an echo message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Echo {
    pub(crate) id: u16,
    pub(crate) sequence: u16,
    pub(crate) token: u64,
}

impl Echo {
    /// Replaces the last 16 bits of the token, so that the fields add up to zero in the checksum of
    /// a payload of even length.
    pub(crate) fn without_effect_on_checksum(self) -> Echo {
        const MODULUS: u64 = 0xffff;
        // The token is in the packet twice, and multiplying by this number halves.
        const HALF: u64 = 0x8000;
        let rest = self.token & !MODULUS;
        let sum = (u64::from(self.id) + u64::from(self.sequence) + 2 * (rest % MODULUS)) % MODULUS;
        Echo { token: rest | ((MODULUS - sum) * HALF % MODULUS), ..self }
    }
}

/// Why a packet was not delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IcmpError {
    /// The destination is unreachable. The text describes the ICMP code, such as "port
    /// unreachable".
    Unreachable(&'static str),
    /// The packet is larger than the MTU of a link. The value is that MTU, or 0 if the router did
    /// not report it.
    TooBig(u32),
    /// The TTL of the packet reached zero.
    TtlExceeded,
    /// A host or router rejected a header field.
    BadHeader,
}

/// A received ICMP message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IcmpMessage {
    /// An echo reply.
    Reply(Echo),
    /// An error about an echo request. `to` is the request's destination. `token` is the random id
    /// in the request's payload. The token is `None` if the error quotes fewer than 16 bytes of the
    /// request.
    Error { icmp_error: IcmpError, to: IpAddr, id: u16, sequence: u16, token: Option<u64> },
}

/// Encodes an echo request. The checksum of ICMPv6 covers the IP addresses, so the kernel fills it
/// in.
pub(crate) fn request(v6: bool, echo: Echo, payload_bytes: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER_BYTES + payload_bytes);
    out.extend_from_slice(&[if v6 { 128 } else { 8 }, 0, 0, 0]);
    out.extend_from_slice(&echo.id.to_be_bytes());
    out.extend_from_slice(&echo.sequence.to_be_bytes());
    out.extend_from_slice(&echo.token.to_be_bytes());
    let filler = payload_bytes.saturating_sub(2 * TOKEN_BYTES);
    out.extend((0..filler).map(|i| i as u8));
    out.extend_from_slice(&echo.token.to_be_bytes());
    if !v6 {
        let sum = checksum(&out).to_be_bytes();
        out[2..4].copy_from_slice(&sum);
    }
    out
}

/// The internet checksum (RFC 1071). The result is 0 for a message that contains its correct
/// checksum.
pub(crate) fn checksum(bytes: &[u8]) -> u16 {
    let mut sum: u64 = 0;
    let (chunks, rest) = bytes.as_chunks();
    for chunk in chunks {
        sum += u64::from(u32::from_be_bytes(*chunk));
    }
    let mut last = [0; 4];
    last[..rest.len()].copy_from_slice(rest);
    sum += u64::from(u32::from_be_bytes(last));
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !(sum as u16)
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

fn token_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.get(at..at + TOKEN_BYTES)?.try_into().ok()?))
}

/// Reads the last 8 bytes of a sent packet, which hold its token (a random id). The kernel reports
/// a packet's send time together with a copy of the packet. That copy starts with a link header of
/// unknown length, so the token is read from the end.
pub(crate) fn token_at_end(bytes: &[u8]) -> Option<u64> {
    token_at(bytes, bytes.len().checked_sub(TOKEN_BYTES)?)
}

/// The ICMP message in an IPv4 packet, and the packet's TTL.
pub(crate) fn inside_v4(packet: &[u8]) -> Option<(&[u8], u8)> {
    let first = *packet.first()?;
    let header = usize::from(first & 0xf) * 4;
    if first >> 4 != 4 || header < IPV4_HEADER_MIN || *packet.get(9)? != PROTOCOL_ICMP {
        return None;
    }
    Some((packet.get(header..)?, *packet.get(8)?))
}

/// Parses an ICMP message. Set `check` to verify the checksum if the kernel has not done so.
pub(crate) fn parse_v4(message: &[u8], check: bool) -> Option<IcmpMessage> {
    let (kind, code) = (*message.first()?, *message.get(1)?);
    if check && checksum(message) != 0 {
        return None;
    }
    if kind == 0 && code == 0 {
        return reply(message).map(IcmpMessage::Reply);
    }
    let icmp_error = icmp_error_v4(kind, code, u16_at(message, 6)?.into())?;
    let quoted = message.get(HEADER_BYTES..)?;
    let (inner, _) = inside_v4(quoted)?;
    let to = Ipv4Addr::from(u32_at(quoted, 16)?);
    error(icmp_error, to.into(), 8, inner)
}

/// Parses an ICMPv6 message. The kernel has already verified its checksum.
pub(crate) fn parse_v6(message: &[u8]) -> Option<IcmpMessage> {
    let (kind, code) = (*message.first()?, *message.get(1)?);
    if kind == 129 && code == 0 {
        return reply(message).map(IcmpMessage::Reply);
    }
    let icmp_error = icmp_error_v6(kind, code, u32_at(message, 4)?)?;
    let quoted = message.get(HEADER_BYTES..)?;
    // Our own requests have no extension headers, so other packets are ignored.
    if quoted.first()? >> 4 != 6 || *quoted.get(6)? != PROTOCOL_ICMPV6 {
        return None;
    }
    let to: [u8; 16] = quoted.get(24..IPV6_HEADER)?.try_into().ok()?;
    error(icmp_error, Ipv6Addr::from(to).into(), 128, quoted.get(IPV6_HEADER..)?)
}

fn reply(message: &[u8]) -> Option<Echo> {
    Some(Echo {
        id: u16_at(message, 4)?,
        sequence: u16_at(message, 6)?,
        token: token_at(message, HEADER_BYTES)?,
    })
}

/// Converts a received ICMP error to an `IcmpMessage`. An ICMP error quotes the start of the packet
/// that caused it. `inner` is that quote without its IP header. Returns `None` unless `inner`
/// begins with the complete header of an echo request. The payload may be missing.
pub(crate) fn error(
    icmp_error: IcmpError,
    to: IpAddr,
    request_type: u8,
    inner: &[u8],
) -> Option<IcmpMessage> {
    if *inner.first()? != request_type {
        return None;
    }
    Some(IcmpMessage::Error {
        icmp_error,
        to,
        id: u16_at(inner, 4)?,
        sequence: u16_at(inner, 6)?,
        token: token_at(inner, HEADER_BYTES),
    })
}

/// The meaning of an ICMP error (RFC 792, RFC 1122 section 3.2.2.1, RFC 1191).
pub(crate) fn icmp_error_v4(kind: u8, code: u8, mtu: u32) -> Option<IcmpError> {
    match (kind, code) {
        (3, 4) => Some(IcmpError::TooBig(mtu)),
        (3, code) => Some(IcmpError::Unreachable(match code {
            0 => "network unreachable",
            1 => "host unreachable",
            2 => "protocol unreachable",
            3 => "port unreachable",
            5 => "source route failed",
            6 => "network unknown",
            7 => "host unknown",
            9 | 10 | 13 => "administratively prohibited",
            11 | 12 => "unreachable for this type of service",
            _ => "unreachable",
        })),
        (11, _) => Some(IcmpError::TtlExceeded),
        (12, _) => Some(IcmpError::BadHeader),
        _ => None,
    }
}

/// The meaning of an ICMPv6 error (RFC 4443, section 3).
pub(crate) fn icmp_error_v6(kind: u8, code: u8, mtu: u32) -> Option<IcmpError> {
    match kind {
        1 => Some(IcmpError::Unreachable(match code {
            0 => "no route",
            1 => "administratively prohibited",
            2 => "beyond the scope of the source address",
            3 => "address unreachable",
            4 => "port unreachable",
            5 => "source address failed policy",
            6 => "route rejected",
            _ => "unreachable",
        })),
        2 => Some(IcmpError::TooBig(mtu)),
        3 => Some(IcmpError::TtlExceeded),
        4 => Some(IcmpError::BadHeader),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ECHO: Echo = Echo { id: 0x1234, sequence: 7, token: 0x0102_0304_0506_0708 };

    fn v4(inner: &[u8], to: [u8; 4]) -> Vec<u8> {
        let mut packet = vec![0x45, 0, 0, 0, 0, 0, 0, 0, 63, 1, 0, 0, 10, 0, 0, 1];
        packet.extend_from_slice(&to);
        packet.extend_from_slice(inner);
        packet
    }

    fn error_v4(kind: u8, code: u8, mtu: u16, quoted: &[u8]) -> Vec<u8> {
        let mut message = vec![kind, code, 0, 0, 0, 0];
        message.extend_from_slice(&mtu.to_be_bytes());
        message.extend_from_slice(quoted);
        let sum = checksum(&message).to_be_bytes();
        message[2..4].copy_from_slice(&sum);
        message
    }

    #[test]
    fn packets_of_one_flow_have_one_checksum() {
        let checksum_of = |id, sequence, token| {
            let echo = Echo { id, sequence, token }.without_effect_on_checksum();
            request(false, echo, 32)[2..4].to_vec()
        };

        for (id, sequence, token) in [(7, 1, u64::MAX), (0xffff, 0xfffe, 0x1234_5678_9abc_def0)] {
            assert_eq!(checksum_of(id, sequence, token), checksum_of(0, 0, 0), "{token:x}");
        }
    }

    #[test]
    fn replies_are_parsed_and_their_checksum_is_verified() {
        let mut message = request(false, ECHO, 56);
        assert_eq!((message.len(), checksum(&message)), (64, 0));
        message[0] = 0;
        assert_eq!(parse_v4(&message, true), None, "the checksum is still that of the request");
        assert_eq!(parse_v4(&message, false), Some(IcmpMessage::Reply(ECHO)));
        assert_eq!(token_at_end(&message), Some(ECHO.token));
        let mut message = request(true, ECHO, 16);
        message[0] = 129;
        assert_eq!(parse_v6(&message), Some(IcmpMessage::Reply(ECHO)));
    }

    #[test]
    fn errors_identify_the_quoted_request() {
        let quoted = v4(&request(false, ECHO, 56), [192, 0, 2, 1]);
        let to: IpAddr = [192, 0, 2, 1].into();
        for (kind, code, mtu, icmp_error) in [
            (3, 1, 0, IcmpError::Unreachable("host unreachable")),
            (3, 4, 1_400, IcmpError::TooBig(1_400)),
            (11, 0, 0, IcmpError::TtlExceeded),
            (12, 0, 0, IcmpError::BadHeader),
        ] {
            let whole = error_v4(kind, code, mtu, &quoted);
            assert_eq!(
                parse_v4(&whole, true),
                Some(IcmpMessage::Error {
                    icmp_error,
                    to,
                    id: ECHO.id,
                    sequence: ECHO.sequence,
                    token: Some(ECHO.token)
                })
            );
            let short = error_v4(kind, code, mtu, &quoted[..28]);
            assert_eq!(
                parse_v4(&short, true),
                Some(IcmpMessage::Error {
                    icmp_error,
                    to,
                    id: ECHO.id,
                    sequence: ECHO.sequence,
                    token: None
                })
            );
        }
        // Ignored: an error about another program's UDP packet, and our own request, which the
        // loopback interface returns.
        let mut udp = quoted.clone();
        udp[9] = 17;
        assert_eq!(parse_v4(&error_v4(3, 3, 0, &udp), true), None);
        assert_eq!(parse_v4(&request(false, ECHO, 56), true), None);
    }

    proptest! {
        #[test]
        fn no_input_causes_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..128)) {
            let _ = parse_v4(&bytes, false);
            let _ = parse_v6(&bytes);
            let _ = inside_v4(&bytes);
            let _ = token_at_end(&bytes);
            let _ = parse_v4(&error_v4(11, 0, 0, &bytes), true);
        }

        #[test]
        fn checksum_detects_any_flipped_bit(
            token in any::<u64>(),
            size in 16usize..200,
            bit in any::<prop::sample::Index>()
        ) {
            let mut message = request(false, Echo { token, ..ECHO }, size);
            let bit = bit.index(message.len() * 8);
            message[bit / 8] ^= 1 << (bit % 8);
            prop_assert_ne!(checksum(&message), 0);
        }
    }
}
