//! Pings and traces on Linux, with the kernel's time stamps and its queues of errors.

mod engine;
mod queue;
mod socket;
pub(super) mod transport;

pub(super) use engine::{Engine, Session};
use probity_proto::v1::IcmpCheck;
pub(crate) use socket::permission_hint;

pub(super) fn may_ping() -> bool {
    socket::IcmpSocket::open(false, false).is_ok()
}

/// Linux has all options.
pub(super) fn unsupported_option(_check: &IcmpCheck) -> Option<&'static str> {
    None
}
