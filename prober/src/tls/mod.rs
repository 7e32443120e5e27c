//! The TLS connections of probes.
//!
//! A probe must see what its users' clients see, so it accepts what curl and Go accept, and notes
//! what is weak. Connections use rustls. OpenSSL takes over if rustls cannot talk to a server
//! (`net::tls`). The certificates are judged in one place for both libraries (`judge`), so the
//! change of library never changes a verdict.

mod authorities;
mod certificate;
mod chain;
#[cfg_attr(not(feature = "openssl"), expect(dead_code, reason = "OpenSSL is never chosen"))]
pub(crate) mod choice;
pub(crate) mod config;
pub(crate) mod der;
pub(crate) mod fallback;
pub(crate) mod handshake;
pub(crate) mod judge;
pub(crate) mod link;
pub(crate) mod name;
pub(crate) mod ocsp;
#[cfg(feature = "openssl")]
pub(crate) mod openssl;
mod records;
pub(crate) mod refusal;
pub(crate) mod settings;
pub(crate) mod stream;
mod trust;
pub(crate) mod verifier;

pub(crate) use authorities::add_pem;
pub(crate) use config::Tls;
pub(crate) use fallback::Fallback;
pub(crate) use refusal::NO_OPENSSL;
pub(crate) use stream::{Effects, TlsStream, is_tls_error};
