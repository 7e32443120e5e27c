//! Sends a UDP datagram and waits for a matching answer. Without an answer the run is bad, because
//! UDP itself does not confirm that a datagram arrived.

use std::time::Duration;

use futures_util::future::BoxFuture;
use probity_proto::v1::{DrillMode, Reason, TlsOptions, UdpCheck};
use tokio::time::timeout_at;

use super::runnable::{Protocol, Runnable};
use super::span_attributes;
use crate::net;
use crate::run::capture::Captures;
use crate::run::{Attempt, Failure, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

/// Maximum size of a datagram.
const DATAGRAM_BYTES_MAX: usize = 65_535;
/// A UDP run stops reading answers this long before its time-out. The run then still has time to
/// report a more precise failure than "timed out", such as "no answer matched".
const TIMEOUT_MARGIN: Duration = Duration::from_millis(5);

impl Procedure for UdpCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(run(attempt, self))
    }
}

impl Runnable for UdpCheck {
    fn effects(&self) -> Effects {
        Effects::None
    }

    fn uses_datagrams(&self) -> bool {
        true
    }

    fn span(&self) -> KindSpan {
        KindSpan { name: None, attributes: span_attributes::socket("udp", &self.address) }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Datagram
    }

    fn adapt_copy(&mut self, mode: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        if !mode.changes_answer() {
            self.expect.clear();
        }
        None
    }
}

async fn run(attempt: &mut Attempt<'_>, check: &UdpCheck) -> Result<(), Failure> {
    let (host, port) = net::host_port(&check.address)?;
    let datagram = attempt.fill_bytes(&check.send, &Captures::default(), host).await?;
    let peer = attempt.one_address(host, port).await?;
    let expected = attempt.context.patterns.regex(&check.expect)?;
    attempt.phases.begin("first_byte");
    let datagrams = attempt.udp(peer).await?;
    let socket = &datagrams.socket;
    // A host on which the port is closed reports that by ICMP. Then sending or receiving fails with
    // "connection refused".
    let io = |e: std::io::Error| {
        Failure::new(net::io_reason(&e, Reason::ConnectError), format!("{peer}: {e}"))
    };
    socket.send(&datagram).await.map_err(io)?;
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    let mut mismatches = 0u32;
    let until = attempt.deadline.checked_sub(TIMEOUT_MARGIN).unwrap_or(attempt.deadline);
    let answered = timeout_at(until, async {
        loop {
            let n = socket.recv(&mut buffer).await.map_err(io)?;
            if expected.is_match(&buffer[..n]) {
                return Ok(n);
            }
            mismatches = mismatches.saturating_add(1);
        }
    });
    let answered = answered.await;
    if answered.is_err()
        && let Some(failure) = datagrams.overload_failure(attempt.context, mismatches)
    {
        return Err(failure);
    }
    match answered {
        Ok(Ok(n)) => {
            attempt.fact("udp.answer_bytes", n.to_string());
            Ok(())
        }
        Ok(Err(failure)) => Err(failure),
        Err(_) if mismatches > 0 => Err(Failure::new(
            Reason::ExpectMismatch,
            format!("{mismatches} responses, none of which matches {:?}", check.expect),
        )),
        // Let the attempt time out, because its error message states how long it waited.
        Err(_) => std::future::pending().await,
    }
}
