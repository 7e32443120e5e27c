//! Resets both ends of an open TCP connection, for `network.reject`.
//!
//! The kernel's own rejection tells only the sender of a packet, and the receiver would wait for
//! ever. So a segment first becomes a reset for its receiver, and its repetition is rejected:
//!
//! | Time | Segment | Decision |
//! |---|---|---|
//! | 0 ms | the server answers a query | the client gets a reset instead |
//! | 200 ms | the server repeats its answer | the kernel rejects it, which resets the server |
//!
//! If the fault ends in between, the client's host answers the repetition with a reset. Both resets
//! take the way of the connection's own packets, so they also work behind NAT.

use std::collections::HashSet;

use super::packet::{Layout, TCP, addresses, layout, seal};

/// Limit for the segments of one generation. A forgotten one is rejected at a later repetition.
const SEGMENTS_MAX: usize = 100_000;
const HEADER_BYTES_MIN: usize = 20;
/// The ports and the sequence number begin the header.
const IDENTITY_BYTES: usize = 8;
const FLAGS_AT: usize = 13;
const FIN: u8 = 1;
const RESET: u8 = 4;
const ACK: u8 = 16;

/// Which end of its connection a segment resets.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reset {
    /// A bare acknowledgement is not repeated, so it could reset only one end.
    Neither,
    /// These bytes pass instead of the segment.
    Receiver(Vec<u8>),
    Sender,
}

/// The segments that have become resets, in two generations. A full one replaces the older one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Resets {
    newer: HashSet<Vec<u8>>,
    older: HashSet<Vec<u8>>,
}

impl Resets {
    pub(crate) fn decide(&mut self, packet: &[u8]) -> Reset {
        let is_segment =
            |at: &Layout| at.protocol == TCP && at.payload >= at.transport + HEADER_BYTES_MIN;
        let Some(layout) = layout(packet).filter(is_segment) else { return Reset::Sender };
        let header = &packet[layout.transport..layout.payload];
        if packet.len() == layout.payload && header[FLAGS_AT] & FIN == 0 {
            return Reset::Neither;
        }
        if self.newer.len() >= SEGMENTS_MAX {
            self.older = std::mem::take(&mut self.newer);
        }
        let identity = [addresses(packet), &header[..IDENTITY_BYTES]].concat();
        if self.older.contains(&identity) || !self.newer.insert(identity) {
            return Reset::Sender;
        }
        let mut reset = packet[..layout.payload].to_vec();
        reset[layout.transport + FLAGS_AT] = RESET | ACK;
        seal(&mut reset, &layout);
        Reset::Receiver(reset)
    }
}
