//! Links with delay and bandwidth between members. Each lane is a TCP connection: it keeps its
//! order, and a lost packet holds up all that follows. Nothing is compressed.

use std::collections::BTreeMap;

use probity_replica::Lane;

use crate::rng::Rng;

const PACKET_BYTES: u64 = 1_400;
const LOSS_PPM: u64 = 10_000;
/// How long a packet of one lane waits in a router that the other lane fills.
const ROUTER_QUEUE_US: u64 = 100_000;

#[derive(Debug)]
pub(crate) struct Links {
    rng: Rng,
    pub(crate) round_trip_us: u64,
    bytes_per_s: u64,
    /// When each connection has sent all that it was given.
    free_at: BTreeMap<(usize, usize, Lane), u64>,
}

impl Links {
    /// Even seeds have 250 ms and 2 Mbit/s, and the others something better.
    pub(crate) fn new(seed: u64) -> Links {
        let mut rng = Rng::new(seed, "wide links");
        let (round_trip_us, bytes_per_s) = match seed % 2 {
            0 => (250_000, 250_000),
            _ => (rng.between(150_000, 250_000), rng.skewed(250_000, 2_500_000)),
        };
        Links { rng, round_trip_us, bytes_per_s, free_at: BTreeMap::new() }
    }

    /// Returns when a message arrives that is sent `now`.
    pub(crate) fn send(&mut self, from: usize, to: usize, lane: Lane, bytes: u64, now: u64) -> u64 {
        let is_full = self.free_at.get(&(from, to, Lane::Data)).is_some_and(|at| *at > now);
        let mut start = now + if is_full { ROUTER_QUEUE_US } else { 0 };
        let mut sending_us = 1 + bytes * 1_000_000 / self.bytes_per_s;
        for _ in 0..bytes.div_ceil(PACKET_BYTES) {
            let mut repeat_us = self.round_trip_us;
            while self.rng.chance(LOSS_PPM) {
                sending_us += repeat_us;
                repeat_us *= 2;
            }
        }
        let free_at = self.free_at.entry((from, to, lane)).or_default();
        start = start.max(*free_at);
        *free_at = start + sending_us;
        *free_at + self.round_trip_us / 2
    }
}
