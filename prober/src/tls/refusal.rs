//! Why a server's certificate is not accepted.

use std::fmt::Display;

use probity_proto::v1::Reason;

use crate::failure::Failure;

/// What a build without the feature `openssl` adds to a failure that OpenSSL might have avoided.
pub(crate) const NO_OPENSSL: &str =
    "this build has no OpenSSL for old or rare TLS: build it with --features openssl";

/// The failed verification of a certificate.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub(crate) reason: Reason,
    pub(crate) message: String,
}

impl Refusal {
    pub(crate) fn new(reason: Reason, why: impl Display) -> Refusal {
        Refusal { reason, message: format!("invalid peer certificate: {why}") }
    }

    pub(super) fn untrusted(why: impl Display) -> Refusal {
        Refusal::new(Reason::TlsUntrusted, why)
    }

    pub(crate) fn failure(&self) -> Failure {
        Failure::new(self.reason, self.message.clone())
    }
}
