//! The links between hosts, with delays, losses, duplicates and blocked directions. Senders decide
//! whether they send a message again.

use std::collections::BTreeSet;

use crate::report::Counts;
use crate::rng::Rng;

/// A host in the simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Host {
    Member(usize),
    Prober(usize),
    Client(usize),
}

/// The present quality of the network.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LinkQuality {
    pub(crate) delay_us: (u64, u64),
    pub(crate) loss_ppm: u64,
    pub(crate) duplicate_ppm: u64,
    /// The share of messages that take much longer than the others, so later ones overtake them.
    pub(crate) late_ppm: u64,
    pub(crate) late_us: u64,
}

impl LinkQuality {
    pub(crate) const FINE: LinkQuality = LinkQuality {
        delay_us: (200, 2_000),
        loss_ppm: 0,
        duplicate_ppm: 0,
        late_ppm: 0,
        late_us: 0,
    };
}

/// The simulated network.
#[derive(Debug)]
pub(crate) struct Net {
    rng: Rng,
    pub(crate) quality: LinkQuality,
    blocked: BTreeSet<(Host, Host)>,
}

impl Net {
    pub(crate) fn new(rng: Rng) -> Net {
        Net { rng, quality: LinkQuality::FINE, blocked: BTreeSet::new() }
    }

    pub(crate) fn block(&mut self, from: Host, to: Host) {
        self.blocked.insert((from, to));
    }

    pub(crate) fn unblock(&mut self, from: Host, to: Host) {
        self.blocked.remove(&(from, to));
    }

    pub(crate) fn heal(&mut self) {
        self.blocked.clear();
        self.quality = LinkQuality::FINE;
    }

    pub(crate) fn is_blocked(&self, from: Host, to: Host) -> bool {
        self.blocked.contains(&(from, to))
    }

    fn delay(&mut self, counts: &mut Counts) -> u64 {
        let (from, to) = self.quality.delay_us;
        let mut delay = self.rng.between(from, to);
        if self.rng.chance(self.quality.late_ppm) {
            counts.add("message delayed and overtaken");
            delay += self.rng.between(0, self.quality.late_us);
        }
        delay
    }

    /// Decides whether a datagram is lost, delivered or duplicated. Returns one delay for each copy
    /// that arrives.
    pub(crate) fn send(&mut self, from: Host, to: Host, counts: &mut Counts) -> Vec<u64> {
        if self.is_blocked(from, to) {
            counts.add("message cut off by a partition");
            return Vec::new();
        }
        if self.rng.chance(self.quality.loss_ppm) {
            counts.add("message lost");
            return Vec::new();
        }
        let mut copies = vec![self.delay(counts)];
        if self.rng.chance(self.quality.duplicate_ppm) {
            counts.add("message duplicated");
            copies.push(self.delay(counts));
        }
        copies
    }

    /// Returns how long a message takes on a stream. If a packet is lost, it is sent again as in
    /// TCP, so the message just arrives later. Returns `None` if the link is blocked, which breaks
    /// the stream.
    pub(crate) fn stream(&mut self, from: Host, to: Host, counts: &mut Counts) -> Option<u64> {
        // A stream needs both directions, because acknowledgements go the other way.
        if self.is_blocked(from, to) || self.is_blocked(to, from) {
            counts.add("stream cut off by a partition");
            return None;
        }
        let resend_us = if self.rng.chance(self.quality.loss_ppm) { 200_000 } else { 0 };
        Some(self.delay(counts) + resend_us)
    }
}
