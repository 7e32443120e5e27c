//! Parses IP packets that carry TCP or UDP, and corrupts payloads without invalidating checksums.

use std::net::IpAddr;

/// The protocol number of UDP in the IP header.
pub(crate) const UDP: u8 = 17;
pub(crate) const TCP: u8 = 6;
const UDP_HEADER: usize = 8;

/// Where the parts of a packet begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) protocol: u8,
    /// The offset of the TCP or UDP header.
    pub(crate) transport: usize,
    /// The offset of the application data.
    pub(crate) payload: usize,
}

/// Finds where the headers end and the payload begins in an IP packet. Returns `None` if the packet
/// is damaged, or carries neither TCP nor UDP.
pub(crate) fn layout(packet: &[u8]) -> Option<Layout> {
    let (transport, protocol) = match packet.first()? >> 4 {
        4 => (usize::from(packet[0] & 15) * 4, *packet.get(9)?),
        6 => (40, *packet.get(6)?),
        _ => return None,
    };
    let header = match protocol {
        UDP => UDP_HEADER,
        TCP => usize::from(packet.get(transport + 12)? >> 4) * 4,
        _ => return None,
    };
    let payload = transport + header;
    (payload <= packet.len()).then_some(Layout { protocol, transport, payload })
}

/// The address to which a packet goes.
pub(crate) fn destination(packet: &[u8]) -> Option<IpAddr> {
    match packet.first()? >> 4 {
        4 => Some(IpAddr::from(*packet.get(16..)?.first_chunk::<4>()?)),
        6 => Some(IpAddr::from(*packet.get(24..)?.first_chunk::<16>()?)),
        _ => None,
    }
}

/// The source address, followed by the destination address, of a packet that has a layout.
pub(crate) fn addresses(packet: &[u8]) -> &[u8] {
    packet.get(if packet[0] >> 4 == 4 { 12..20 } else { 8..40 }).unwrap_or_default()
}

/// Adds up 16-bit words for the internet checksum (RFC 1071), without folding the carries.
pub(super) fn sum(bytes: &[u8]) -> u32 {
    let pair = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0));
    bytes.chunks(2).map(pair).sum()
}

pub(super) fn checksum(mut sum: u32) -> [u8; 2] {
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    (!(sum as u16)).to_be_bytes()
}

/// Writes the IP length and the checksums of a changed packet.
pub(crate) fn seal(packet: &mut [u8], layout: &Layout) {
    let length = (packet.len() - layout.transport) as u16;
    if packet[0] >> 4 == 4 {
        let whole = (packet.len() as u16).to_be_bytes();
        packet[2..4].copy_from_slice(&whole);
        packet[10..12].fill(0);
        let header = checksum(sum(&packet[..layout.transport]));
        packet[10..12].copy_from_slice(&header);
    } else {
        packet[4..6].copy_from_slice(&length.to_be_bytes());
    }
    let at = layout.transport + if layout.protocol == UDP { 6 } else { 16 };
    packet[at..at + 2].fill(0);
    let pseudo = sum(addresses(packet)) + u32::from(layout.protocol) + u32::from(length);
    let transport = match checksum(pseudo + sum(&packet[layout.transport..])) {
        // 0 would mean that a datagram has no checksum.
        [0, 0] if layout.protocol == UDP => [0xff, 0xff],
        other => other,
    };
    packet[at..at + 2].copy_from_slice(&transport);
}

/// Returns a copy of the packet with a corrupted payload. The function splits the payload into
/// pairs of 16-bit words, and swaps the words of one pair. The checksum is a sum of the words, so
/// it stays valid.
///
/// Returns `None` if the packet is not valid TCP or UDP, or if swapping would not change any pair.
pub(crate) fn corrupt(packet: &[u8], random: f64) -> Option<Vec<u8>> {
    let layout = layout(packet)?;
    let pairs = (packet.len() - layout.payload) / 4;
    let first = (random * pairs as f64) as usize;
    // Begins at a random place, and takes the next pair of different words.
    let places = (0..pairs).map(|n| layout.payload + (first + n) % pairs * 4);
    let differs = |at: &usize| packet[*at..at + 2] != packet[at + 2..at + 4];
    let at = places.into_iter().find(differs)?;
    let mut new = packet.to_vec();
    new[at..at + 4].rotate_left(2);
    Some(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A UDP packet over IPv4 with this data.
    fn packet(data: &[u8]) -> Vec<u8> {
        let mut packet = vec![0; 28];
        (packet[0], packet[9]) = (0x45, UDP);
        packet.extend(data);
        packet
    }

    #[test]
    fn corrupted_data_differ_but_have_the_same_sum() {
        let whole = packet(b"aaaaaaaabbcc");
        let sum = |bytes: &[u8]| -> u32 {
            bytes.chunks(2).map(|pair| u32::from(pair[0]) << 8 | u32::from(pair[1])).sum()
        };
        for random in [0.0, 0.4, 0.99] {
            let new = corrupt(&whole, random).expect("two words differ");
            assert_eq!(&new[28..], b"aaaaaaaaccbb");
            assert_eq!(sum(&new), sum(&whole));
        }
        assert_eq!(corrupt(&packet(b"aaaaaaaa"), 0.5), None);
        assert_eq!(corrupt(&packet(b"abc"), 0.5), None);
    }

    #[test]
    fn damaged_packets_have_no_layout() {
        assert_eq!(layout(&packet(b"")).map(|layout| layout.payload), Some(28));
        for length in 0..28 {
            assert_eq!(layout(&packet(b"")[..length]), None, "{length} bytes");
        }
    }
}
