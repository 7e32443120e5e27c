//! Decides what a fault does to each packet that waits in the kernel's packet queue. A network
//! fault decides from the current time or a random number. A DNS fault decides from the packet's
//! content.

use probity_scenario::host::{DnsEffect, Effect, Names};

use super::dns::{Change, asks_for, change};
use super::local_queries::LocalQueries;
use super::pace::{Delay, Pace, Rate};
use super::packet::corrupt;
use super::resets::{Reset, Resets};

/// What to do with a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The packet passes unchanged.
    Pass,
    /// The packet passes unchanged, and the queue counts it.
    Count,
    /// The packet waits until this time.
    PassAt(u64),
    Drop,
    /// These bytes pass instead of the packet.
    Replace(Vec<u8>),
    /// The packet passes twice.
    Duplicate,
    /// The kernel answers the packet with a reset.
    Reject,
}

/// How a fault disturbs the packets that wait in the kernel's packet queue.
#[derive(Debug, Clone)]
pub(crate) enum Treatment {
    Pace(Pace),
    Dns(Names, DnsEffect, LocalQueries),
    /// Drops all packets. Only a kernel without the egress hook needs a queue for that.
    Drop,
    /// Delays some packets: (delayed packets per million, delay in microseconds).
    Reorder(u32, u64),
    /// Corrupts the payload of random packets. The value is the probability, in parts per million.
    Corrupt(u32),
    /// Delivers random packets twice. The value is the probability, in parts per million.
    Duplicate(u32),
    Reject(Resets),
    /// Counts the queries for these names.
    CountQueries(Names),
}

fn is_chosen(ppm: u32, random: f64) -> bool {
    random * 1e6 < f64::from(ppm)
}

impl Treatment {
    /// Returns the treatment for an effect. A treatment works on packets that wait in a kernel
    /// queue. Returns `None` for effects that never use a queue.
    pub(crate) fn of(effect: &Effect) -> Option<Treatment> {
        match effect {
            Effect::Latency { delay_us, jitter_us } => {
                Some(Treatment::Pace(Pace::Delay(Delay::new(*delay_us, *jitter_us))))
            }
            Effect::Bandwidth { bytes_per_s } => {
                Some(Treatment::Pace(Pace::Rate(Rate::new(*bytes_per_s))))
            }
            Effect::Dns { names, effect } => {
                Some(Treatment::Dns(names.clone(), effect.clone(), LocalQueries::default()))
            }
            Effect::Reorder { ppm, delay_us } => Some(Treatment::Reorder(*ppm, *delay_us)),
            Effect::Corrupt { ppm } => Some(Treatment::Corrupt(*ppm)),
            Effect::Duplicate { ppm } => Some(Treatment::Duplicate(*ppm)),
            Effect::Loss { .. } | Effect::Partition => Some(Treatment::Drop),
            Effect::Reject => Some(Treatment::Reject(Resets::default())),
            Effect::Proxy(_) | Effect::Watch => None,
        }
    }

    /// The treatments of incoming and of outgoing packets.
    pub(crate) fn of_both_ways(self) -> [Treatment; 2] {
        if let Treatment::Dns(names, ..) = &self {
            let outgoing = Treatment::CountQueries(names.clone());
            return [self, outgoing];
        }
        [self.clone(), self]
    }

    /// Returns how many bytes of each packet the kernel must copy to this process. For example,
    /// `network.latency` needs only the first 20 bytes, but corruption needs the whole packet.
    pub(crate) fn needed_bytes(&self) -> u32 {
        match self {
            Treatment::Pace(_) | Treatment::Reorder(..) | Treatment::Drop => 20,
            Treatment::Dns(..) | Treatment::Corrupt(_) | Treatment::Duplicate(_) => 0xffff,
            Treatment::CountQueries(_) => 512,
            // The longest headers, and a byte that shows whether data follow.
            Treatment::Reject(_) => 121,
        }
    }

    /// Whether this treatment can replace or duplicate packets. If so, this process builds new
    /// packets from the originals. The kernel must then split large originals and complete their
    /// checksums before it queues them.
    pub(crate) fn replaces_packets(&self) -> bool {
        match self {
            Treatment::Pace(_)
            | Treatment::Reorder(..)
            | Treatment::Drop
            | Treatment::CountQueries(_) => false,
            Treatment::Dns(..)
            | Treatment::Corrupt(_)
            | Treatment::Duplicate(_)
            | Treatment::Reject(_) => true,
        }
    }

    /// Whether the waiting packets pass in the order of their arrival.
    pub(crate) fn keeps_order(&self) -> bool {
        !matches!(self, Treatment::Dns(..))
    }

    /// Decides what to do with a new packet of `length` bytes. `random` is between 0 and 1.
    pub(crate) fn decide(
        &mut self,
        now_us: u64,
        packet: &[u8],
        length: u64,
        random: f64,
    ) -> Decision {
        // A truncated packet cannot be changed or copied. Only loopback has such large packets.
        let needs_data = self.replaces_packets() && !matches!(self, Treatment::Reject(_));
        if needs_data && packet.len() as u64 != length {
            return Decision::Pass;
        }
        match self {
            Treatment::Pace(pace) => match pace.pass_at(now_us, length, random) {
                Some(pass_at_us) => Decision::PassAt(pass_at_us),
                None => Decision::Drop,
            },
            Treatment::Reorder(ppm, delay_us) if is_chosen(*ppm, random) => {
                Decision::PassAt(now_us + *delay_us)
            }
            Treatment::Corrupt(ppm) if is_chosen(*ppm, random) => {
                let place = random * 1e6 / f64::from(*ppm);
                corrupt(packet, place).map_or(Decision::Pass, Decision::Replace)
            }
            Treatment::Duplicate(ppm) if is_chosen(*ppm, random) => Decision::Duplicate,
            Treatment::Reorder(..) | Treatment::Corrupt(_) | Treatment::Duplicate(_) => {
                Decision::Pass
            }
            Treatment::CountQueries(names) if asks_for(packet, names) => Decision::Count,
            Treatment::CountQueries(_) => Decision::Pass,
            Treatment::Drop => Decision::Drop,
            Treatment::Reject(resets) => match resets.decide(packet) {
                Reset::Neither => Decision::Pass,
                Reset::Receiver(reset) => Decision::Replace(reset),
                Reset::Sender => Decision::Reject,
            },
            Treatment::Dns(names, effect, queries) => match change(packet, names, effect) {
                Change::Keep => Decision::Pass,
                Change::Drop => Decision::Drop,
                Change::Remember(exchange) => {
                    queries.record(exchange, now_us);
                    Decision::Pass
                }
                Change::Delay(exchange, delay_us) => {
                    let pass_at_us = queries.take(&exchange).unwrap_or(now_us) + delay_us;
                    if pass_at_us > now_us { Decision::PassAt(pass_at_us) } else { Decision::Pass }
                }
                Change::Replace(packet) => Decision::Replace(packet),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A DNS message about the name `a`, between these ports.
    fn message(from: u8, to: u8) -> Vec<u8> {
        let mut packet = vec![0; 40];
        let flags = if from == 53 { 0x80 } else { 0 };
        for (at, byte) in [(0, 0x45), (9, 17), (21, from), (23, to), (30, flags), (33, 1)] {
            packet[at] = byte;
        }
        packet.extend([1, b'a', 0, 0, 1, 0, 1]);
        packet
    }

    #[test]
    fn lookup_through_a_local_resolver_waits_once() {
        let names = Names { patterns: vec!["a".to_owned()], exempt: Vec::new() };
        let effect = Effect::Dns { names, effect: DnsEffect::Delay { delay_us: 300 } };
        let mut treatment = Treatment::of(&effect).expect("it needs a queue");
        for (event, now_us, packet, expected) in [
            ("a program asks", 0, message(1, 53), Decision::Pass),
            ("the resolver gets an answer", 10, message(53, 9), Decision::PassAt(310)),
            ("the program asks again", 100, message(1, 53), Decision::Pass),
            ("a second program asks", 200, message(2, 53), Decision::Pass),
            ("the first gets its answer", 311, message(53, 1), Decision::Pass),
            ("the second gets its answer", 312, message(53, 2), Decision::PassAt(500)),
            ("the first asks later", 600, message(1, 53), Decision::Pass),
            ("the cache answers", 601, message(53, 1), Decision::PassAt(900)),
        ] {
            let decision = treatment.decide(now_us, &packet, packet.len() as u64, 0.5);
            assert_eq!(decision, expected, "{event}");
        }
    }
}
