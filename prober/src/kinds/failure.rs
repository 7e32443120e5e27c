//! Why a run failed, and how I/O errors become reasons.

use std::io;

use probity_proto::names::LABELS_MAX;
use probity_proto::v1::Reason;

/// The reason why the default build does not run a probe over HTTP/3.
pub(crate) const NO_HTTP3: &str = "this build has no HTTP/3: build it with --features http3";

/// The reason why an attempt failed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(super) reason: Reason,
    pub(super) message: String,
}

impl Failure {
    pub(crate) fn new(reason: Reason, message: impl Into<String>) -> Failure {
        Failure { reason, message: message.into() }
    }
}

/// Formats an error with its causes, because many libraries have the details there.
pub(crate) fn error_with_causes(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(e) = cause {
        text = format!("{text}: {e}");
        cause = e.source();
    }
    text
}

/// The reason for an I/O error. If this host has no free ports, memory or descriptors, that is not
/// the target's failure.
pub(crate) fn io_reason(error: &io::Error, otherwise: Reason) -> Reason {
    use io::ErrorKind::*;
    // EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL, ENODEV (no such interface), EAGAIN (bind and
    // connect found no free port)
    if let Some(24 | 23 | 105 | 12 | 99 | 19 | 11) = error.raw_os_error() {
        return Reason::ProberError;
    }
    match error.kind() {
        ConnectionRefused => Reason::ConnectRefused,
        ConnectionReset | BrokenPipe | ConnectionAborted => Reason::ConnectionReset,
        UnexpectedEof => Reason::ConnectionClosed,
        HostUnreachable | NetworkUnreachable | NetworkDown => Reason::ConnectUnreachable,
        TimedOut => Reason::ConnectTimeout,
        PermissionDenied => Reason::NoPermission,
        // This error comes from the prober. Errors of the system have a number and were handled
        // above.
        OutOfMemory => Reason::Overloaded,
        _ => otherwise,
    }
}

/// Checks the number of a probe's own headers. Applying a probe enforces the same limit, but a
/// probe can come from an older state, and the header map panics above about 24,000 names.
pub(super) fn check_header_count(count: usize) -> Result<(), Failure> {
    if count <= LABELS_MAX {
        return Ok(());
    }
    let message = format!("the probe has {count} headers: at most {LABELS_MAX} are allowed");
    Err(Failure::new(Reason::Unsupported, message))
}
