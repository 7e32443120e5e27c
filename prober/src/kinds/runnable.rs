//! The questions that each kind of probe answers for the prober. No method has a default, so the
//! compiler asks a new kind all of them. `proto/src/probe_kind/` has what needs no prober.

use probity_proto::v1::{DrillMode, TlsOptions};

use crate::run::Procedure;
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

/// How a prober runs, traces and drills a kind of probe. The message with its options implements
/// it. Its [`Procedure`] is the work of one attempt.
pub(crate) trait Runnable: Procedure {
    /// What the probe may change on its target.
    fn effects(&self) -> Effects;

    /// Whether the probe uses plain UDP. HTTP/3 does not count, because it has connections.
    ///
    /// The prober needs this to decide what a response time-out means. UDP has no connection, so a
    /// target that does not respond counts as unreachable. This matters for probes with the
    /// `invert` option, which are good only if the target is unreachable.
    fn uses_datagrams(&self) -> bool;

    /// What OpenTelemetry's semantic conventions define for the root span of a run.
    fn span(&self) -> KindSpan;

    /// What the stand-in of a drill must speak.
    fn stand_in_protocol(&self) -> Protocol;

    /// Adapts a copy of the check to a stand-in, as `copies/scene.rs` explains. Returns the copy's
    /// TLS options, if the kind has any.
    fn adapt_copy(&mut self, mode: DrillMode) -> Option<&mut Option<Box<TlsOptions>>>;
}

/// A protocol that a stand-in speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// HTTP/1.1, unless the TLS handshake chooses HTTP/2.
    Http,
    /// HTTP/2, even without TLS.
    Http2,
    Grpc,
    WebSocket,
    DnsOverUdp,
    /// With or without TLS.
    DnsOverTcp,
    DnsOverHttps,
    /// One line of text on a connection.
    Line,
    /// One line of text in a datagram.
    Datagram,
    /// The stand-in accepts connections and TLS handshakes, and says nothing.
    Silence,
    /// The kernel answers.
    Ping,
}
