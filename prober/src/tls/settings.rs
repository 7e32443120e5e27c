//! The TLS options of a probe, and the outcome of a handshake, in a form that does not depend on
//! the library.

use std::ops::RangeInclusive;

use probity_proto::v1::{Reason, TlsOptions};
use probity_resources::oddity::Oddity;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::failure::Failure;

/// What the prober offers to a server.
#[derive(Debug)]
pub(crate) struct Settings {
    pub(super) versions: RangeInclusive<Version>,
    pub(crate) alpn: Vec<Vec<u8>>,
    pub(crate) identity: Option<Identity>,
}

impl Settings {
    /// Whether the probe allows TLS 1.0 or 1.1, and with it the weak algorithms of that time.
    pub(super) fn allows_old(&self) -> bool {
        *self.versions.start() < Version::Tls12
    }
}

/// A client certificate, its issuers, and its key.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
}

pub(super) fn unusable_identity(why: &str) -> Failure {
    Failure::new(Reason::SecretMissing, format!("the client certificate's secret {why}"))
}

/// A version of TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Version {
    Tls10,
    Tls11,
    Tls12,
    Tls13,
}

impl Version {
    pub(super) const ALL: [Version; 4] =
        [Version::Tls10, Version::Tls11, Version::Tls12, Version::Tls13];

    pub(crate) fn label(self) -> &'static str {
        match self {
            Version::Tls10 => "1.0",
            Version::Tls11 => "1.1",
            Version::Tls12 => "1.2",
            Version::Tls13 => "1.3",
        }
    }

    /// The versions that a probe allows.
    pub(super) fn range(options: &TlsOptions) -> Result<RangeInclusive<Version>, Failure> {
        let named = |label: &str| Version::ALL.into_iter().find(|v| v.label() == label);
        let min = named(&options.min_version).unwrap_or(Version::Tls12);
        let max = named(&options.max_version).unwrap_or(Version::Tls13);
        if max < min {
            let (min, max) = (min.label(), max.label());
            let message = format!("the highest TLS version, {max}, is below the lowest, {min}");
            return Err(Failure::new(Reason::Unsupported, message));
        }
        Ok(min..=max)
    }
}

/// What the prober and a server agreed on in a handshake.
#[derive(Debug)]
pub(crate) struct Agreed {
    pub(crate) version: Version,
    pub(crate) cipher: String,
    pub(crate) oddities: Vec<Oddity>,
}
