//! The TLS connections of probes.
//!
//! A probe must see what its users' clients see, so it accepts what curl and Go accept, and notes
//! what is weak. Connections use rustls. OpenSSL takes over if rustls cannot talk to a server
//! (`tries`). The certificates are judged in one place for both libraries (`judge`), so the
//! change of library never changes a verdict.

mod authorities;
mod certificate;
mod chain;
#[cfg_attr(not(feature = "openssl"), expect(dead_code, reason = "OpenSSL is never chosen"))]
mod choice;
mod config;
mod connect;
mod der;
mod fallback;
mod handshake;
pub(crate) mod judge;
mod link;
mod name;
pub(crate) mod ocsp;
#[cfg(feature = "openssl")]
mod openssl;
#[cfg(feature = "http3")]
pub(crate) mod quic;
mod records;
mod refusal;
mod report;
mod settings;
pub(crate) mod starttls;
mod stream;
mod tries;
mod trust;
mod verifier;

pub(crate) use authorities::add_pem;
pub(crate) use config::Tls;
pub(crate) use connect::ExtraTls;
pub(crate) use fallback::Fallback;
pub(crate) use refusal::NO_OPENSSL;
pub(crate) use stream::{Effects, TlsStream, is_tls_error};
