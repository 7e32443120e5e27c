//! Decides what a fault does to each packet that waits in the kernel's packet queue. A network
//! fault decides from the current time or a random number. A DNS fault decides from the packet's
//! content.

use probity_scenario::host::{DnsEffect, Effect, Names};

use super::dns::{Change, change};
use super::pace::{Delay, Pace, Rate};
use super::packet::corrupt;

/// What to do with a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The packet passes unchanged.
    Pass,
    /// The packet waits until this time.
    PassAt(u64),
    Drop,
    /// These bytes pass instead of the packet.
    Replace(Vec<u8>),
    /// The packet passes twice.
    Duplicate,
}

/// How a fault disturbs the packets that wait in the kernel's packet queue.
#[derive(Debug, Clone)]
pub(crate) enum Treatment {
    Pace(Pace),
    Dns(Names, DnsEffect),
    /// Delays some packets: (delayed packets per million, delay in microseconds).
    Reorder(u32, u64),
    /// Corrupts the payload of random packets. The value is the probability, in parts per million.
    Corrupt(u32),
    /// Delivers random packets twice. The value is the probability, in parts per million.
    Duplicate(u32),
}

fn is_chosen(ppm: u32, random: f64) -> bool {
    random * 1e6 < f64::from(ppm)
}

impl Treatment {
    /// Returns the treatment for an effect. A treatment works on packets that wait in a kernel
    /// queue. Returns `None` for effects that need no queue, such as packet loss.
    pub(crate) fn of(effect: &Effect) -> Option<Treatment> {
        match effect {
            Effect::Latency { delay_us, jitter_us } => {
                Some(Treatment::Pace(Pace::Delay(Delay::new(*delay_us, *jitter_us))))
            }
            Effect::Bandwidth { bytes_per_s } => {
                Some(Treatment::Pace(Pace::Rate(Rate::new(*bytes_per_s))))
            }
            Effect::Dns { names, effect } => Some(Treatment::Dns(names.clone(), effect.clone())),
            Effect::Reorder { ppm, delay_us } => Some(Treatment::Reorder(*ppm, *delay_us)),
            Effect::Corrupt { ppm } => Some(Treatment::Corrupt(*ppm)),
            Effect::Duplicate { ppm } => Some(Treatment::Duplicate(*ppm)),
            Effect::Loss { .. } | Effect::Partition | Effect::Reject | Effect::Proxy(_) => None,
        }
    }

    /// Returns how many bytes of each packet the kernel must copy to this process. For example,
    /// `network.latency` needs only the first 20 bytes, but corruption needs the whole packet.
    pub(crate) fn needed_bytes(&self) -> u32 {
        match self {
            Treatment::Pace(_) | Treatment::Reorder(..) => 20,
            Treatment::Dns(..) | Treatment::Corrupt(_) | Treatment::Duplicate(_) => 0xffff,
        }
    }

    /// Whether this treatment can replace or duplicate packets. If so, this process builds new
    /// packets from the originals. The kernel must then split large originals and complete their
    /// checksums before it queues them.
    pub(crate) fn replaces_packets(&self) -> bool {
        match self {
            Treatment::Pace(_) | Treatment::Reorder(..) => false,
            Treatment::Dns(..) | Treatment::Corrupt(_) | Treatment::Duplicate(_) => true,
        }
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
        if self.replaces_packets() && packet.len() as u64 != length {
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
            Treatment::Dns(names, effect) => match change(packet, names, effect) {
                Change::Keep => Decision::Pass,
                Change::Drop => Decision::Drop,
                Change::Delay(delay_us) => Decision::PassAt(now_us + delay_us),
                Change::Replace(packet) => Decision::Replace(packet),
            },
        }
    }
}
