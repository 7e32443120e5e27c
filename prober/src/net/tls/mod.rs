//! Opens the TLS connections of an attempt, and adds their facts to it. `crate::tls` has the
//! handshakes and verifies the certificates.

mod connect;
#[cfg(feature = "http3")]
pub(crate) mod quic;
mod report;
pub(crate) mod starttls;
mod tries;

pub(crate) use connect::ExtraTls;
