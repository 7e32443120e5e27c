//! Toxics: the disturbances that a fault proxy can add to its connections. Scenarios and the API of
//! Toxiproxy both describe their faults with these types.

use super::address::Protocol;

/// A direction of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// From the client to the upstream.
    Upstream,
    /// From the upstream to the client.
    Downstream,
}

impl Stream {
    /// The name in the API and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Stream::Upstream => "upstream",
            Stream::Downstream => "downstream",
        }
    }
}

/// One disturbance of one direction.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Toxic {
    /// Identifies the toxic among those of its proxy. A changed toxic keeps its id, so its byte
    /// counts and timers on open connections are not reset.
    pub id: u64,
    /// The direction that it disturbs.
    pub stream: Stream,
    /// The probability that it applies to a connection, from 0 to 1.
    pub toxicity: f64,
    /// What it does.
    pub effect: Effect,
}

impl Toxic {
    /// A toxic that applies to every connection.
    pub fn always(id: u64, stream: Stream, effect: Effect) -> Toxic {
        Toxic { id, stream, toxicity: 1.0, effect }
    }
}

/// A probability of 1, in parts per million.
pub(crate) const ALL_PPM: u32 = 1_000_000;

/// What a toxic does to the data of its direction. All times are in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Nothing.
    Noop,
    /// Delays data, counted from its arrival.
    Latency {
        /// The delay.
        delay_us: u64,
        /// The delay varies by at most this much in either direction.
        jitter_us: u64,
    },
    /// Limits the rate. Zero stops all data.
    Bandwidth {
        /// Bytes per second.
        rate: u64,
    },
    /// Delays the end of the connection.
    SlowClose {
        /// The delay.
        delay_us: u64,
    },
    /// Discards all data, and closes the connection after a time. Its removal also closes the
    /// connection.
    Timeout {
        /// The time until the close, counted from when the toxic was first applied to the
        /// connection. `None`: the toxic never closes it.
        after_us: Option<u64>,
    },
    /// Resets the connection (RST).
    Reset {
        /// The time until the reset.
        after_us: u64,
        /// Whether the time starts with the first data. Otherwise it starts when the toxic is first
        /// applied to the connection.
        waits_for_data: bool,
    },
    /// Cuts data into pieces, which are sent one by one.
    Slicer {
        /// The average size of a piece, at least 1.
        size: u64,
        /// The size varies by at most this much in either direction.
        variation: u64,
        /// The pause between two pieces.
        delay_us: u64,
    },
    /// Closes the connection after this many bytes.
    LimitData {
        /// The number of bytes that pass.
        bytes: u64,
    },
    /// Simulates packet loss. TCP would retransmit lost packets, so TCP data is held back until the
    /// toxic is removed, as in a network that is cut in one direction. On UDP, each datagram is
    /// lost with the probability `ppm`.
    Loss {
        /// Parts per million.
        ppm: u32,
    },
    /// Sends a datagram twice with this probability. Only for UDP.
    Duplicate {
        /// Parts per million.
        ppm: u32,
    },
}

impl Effect {
    /// Refuses an effect that proxies for this protocol cannot have.
    pub(crate) fn check(self, protocol: Protocol) -> Result<(), &'static str> {
        match (protocol, self) {
            (Protocol::Tcp, Effect::Duplicate { .. }) => {
                Err("duplicate works only for UDP, because TCP removes duplicates")
            }
            (Protocol::Tcp, Effect::Loss { ppm }) if ppm < ALL_PPM => {
                Err("TCP retransmits lost packets, so percent must be 100, which holds all data \
                     back; use toxicity to affect only some connections")
            }
            (Protocol::Tcp, _)
            | (
                Protocol::Udp,
                Effect::Noop
                | Effect::Latency { .. }
                | Effect::Loss { .. }
                | Effect::Duplicate { .. },
            ) => Ok(()),
            (
                Protocol::Udp,
                Effect::Bandwidth { .. }
                | Effect::SlowClose { .. }
                | Effect::Timeout { .. }
                | Effect::Reset { .. }
                | Effect::Slicer { .. }
                | Effect::LimitData { .. },
            ) => Err("this type works only for TCP; UDP has latency, loss, duplicate and noop"),
        }
    }
}
