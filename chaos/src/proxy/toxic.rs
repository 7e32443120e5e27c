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
    /// The direction's name in the API and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Stream::Upstream => "upstream",
            Stream::Downstream => "downstream",
        }
    }
}

/// One disturbance in a fault proxy, such as a delay. A toxic affects traffic in one direction
/// only: to the server or to the client.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Toxic {
    /// Identifies the toxic among those of its proxy. A changed toxic keeps its id, so its byte
    /// counts and timers on open connections are not reset.
    pub id: u64,
    /// The direction that the toxic disturbs.
    pub stream: Stream,
    /// The probability that the toxic applies to a connection, from 0 to 1.
    pub toxicity: f64,
    /// What the toxic does to the data.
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
    /// Delays data. The delay starts when the data arrives at the proxy, and adds to the delays of
    /// other toxics.
    Latency {
        /// The delay.
        delay_us: u64,
        /// The delay is randomly longer or shorter by at most this much.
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
    /// Discards all data, and closes the connection after a time. Removing the toxic also closes
    /// the connection.
    Timeout {
        /// The time until the close, counted from when the toxic was first applied to the
        /// connection. `None`: the toxic never closes it.
        after_us: Option<u64>,
    },
    /// Resets the connection (RST).
    Reset {
        /// The time until the reset.
        after_us: u64,
        /// Whether the countdown to the reset waits for the first data. The end of the stream also
        /// counts as data. If false, the countdown starts when the toxic is first applied to the
        /// connection.
        waits_for_data: bool,
    },
    /// Cuts data into pieces, which are sent one by one.
    Slicer {
        /// The average size of a piece, at least 1.
        size: u64,
        /// A piece is randomly larger or smaller than `size` by at most this many bytes.
        variation: u64,
        /// The pause between two pieces.
        delay_us: u64,
    },
    /// Closes the connection after this many bytes.
    LimitData {
        /// The number of bytes that pass.
        bytes: u64,
    },
    /// Simulates packet loss. On UDP, each datagram is lost with the probability `ppm`.
    ///
    /// On TCP, only a loss of 100 % is allowed, like a network that is cut in one direction. Real
    /// TCP would resend the lost packets until the network works again. So the proxy holds all data
    /// back, and delivers the data when the toxic is removed.
    Loss {
        /// The probability that a datagram is lost, in parts per million.
        ppm: u32,
    },
    /// Sends a datagram twice, with the probability `ppm`. Only for UDP.
    Duplicate {
        /// The probability that a datagram is sent twice, in parts per million.
        ppm: u32,
    },
}

impl Effect {
    /// Returns an error if this effect does not work with `protocol`. For example, a reset works
    /// only with TCP.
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
