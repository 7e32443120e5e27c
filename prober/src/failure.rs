//! Why a run failed, and how I/O errors become reasons.

use std::io;

use probity_proto::names::LABELS_MAX;
use probity_proto::v1::Reason;
use probity_server::panics::Panicked;

/// The error message for an HTTP/3 probe in a build without the feature `http3`, which is off by
/// default.
pub(crate) const NO_HTTP3: &str = "this build has no HTTP/3: build it with --features http3";

/// The reason why an attempt failed.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) reason: Reason,
    pub(crate) message: String,
    /// The unexpected HTTP status, or 0.
    pub(crate) http_status: u16,
    /// The start of the body that came with an error status. It can still contain secrets.
    pub(crate) body_start: String,
}

impl Failure {
    /// The failure of an attempt whose kind is unknown, or has no attempts.
    pub(crate) fn unsupported_kind() -> Failure {
        Failure::new(Reason::Unsupported, "this prober does not support this kind of probe")
    }

    pub(crate) fn new(reason: Reason, message: impl Into<String>) -> Failure {
        Failure { reason, message: message.into(), http_status: 0, body_start: String::new() }
    }

    /// The target sent the HTTP status `status` instead of `wanted`.
    pub(crate) fn wrong_status(status: u16, wanted: &str) -> Failure {
        let message = format!("status {status}, want {wanted}");
        Failure { http_status: status, ..Failure::new(Reason::StatusMismatch, message) }
    }
}

/// A bug says nothing about the target, so the run is missed.
impl From<Panicked> for Failure {
    fn from(panicked: Panicked) -> Failure {
        Failure::new(Reason::ProberError, panicked.to_string())
    }
}

/// Formats an error with its causes, because many libraries put the details into the causes.
pub(crate) fn error_with_causes(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(e) = cause {
        text = format!("{text}: {e}");
        cause = e.source();
    }
    text
}

/// Converts an I/O error to a failure reason. If this host has run out of ports, memory or file
/// descriptors, the reason blames the prober and not the target.
pub(crate) fn io_reason(error: &io::Error, otherwise: Reason) -> Reason {
    use io::ErrorKind::*;

    use nix::libc::{EADDRINUSE, EADDRNOTAVAIL, EAGAIN, EMFILE, ENFILE, ENOBUFS, ENODEV, ENOMEM};
    // ENODEV: no such interface. EAGAIN: bind and connect found no free port.
    if let Some(EMFILE | ENFILE | ENOBUFS | ENOMEM | EADDRINUSE | EADDRNOTAVAIL | ENODEV | EAGAIN) =
        error.raw_os_error()
    {
        return Reason::ProberError;
    }
    match error.kind() {
        ConnectionRefused => Reason::ConnectRefused,
        ConnectionReset | BrokenPipe | ConnectionAborted => Reason::ConnectionReset,
        UnexpectedEof => Reason::ConnectionClosed,
        HostUnreachable | NetworkUnreachable | NetworkDown => Reason::ConnectUnreachable,
        TimedOut => Reason::ConnectTimeout,
        PermissionDenied => Reason::NoPermission,
        // The prober creates this error when its memory budget for bodies is exhausted. The
        // system's ENOMEM was handled above.
        OutOfMemory => Reason::Overloaded,
        _ => otherwise,
    }
}

/// Checks the number of headers that a probe sets. The coordinators enforce the same limit when a
/// probe is applied, but an older stored probe may exceed it. `HeaderMap` panics above about 24,000
/// names.
pub(crate) fn check_header_count(count: usize) -> Result<(), Failure> {
    if count <= LABELS_MAX {
        return Ok(());
    }
    let message = format!("the probe has {count} headers: at most {LABELS_MAX} are allowed");
    Err(Failure::new(Reason::Unsupported, message))
}
