//! The certificate authorities that a probe trusts: those of the host, and those of its option
//! `ca`.
//!
//! rustls keeps only the name and the key of an authority. This module also keeps the certificate,
//! because its dates count, and because OpenSSL needs it.

use std::sync::Arc;

use probity_error::{Context, Error};
use probity_server::host_roots::Roots;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, TrustAnchor};

/// A list of trusted certificates.
#[derive(Debug, Clone)]
pub(super) struct Authorities {
    roots: Arc<Roots>,
    /// The SHA-256 hash of the option `ca`. It identifies a list until the host's roots change.
    pub(super) id: [u8; 32],
}

impl Authorities {
    pub(super) fn of(roots: Arc<Roots>) -> Authorities {
        Authorities { roots, id: [0; 32] }
    }

    /// Returns these authorities together with those in `pem`.
    pub(super) fn with_pem(&self, pem: &str) -> Result<Authorities, Error> {
        let mut all = self.clone();
        let roots = Arc::make_mut(&mut all.roots);
        add_pem(&mut roots.store, pem)?;
        roots.certificates.extend(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
        all.id
            .copy_from_slice(ring::digest::digest(&ring::digest::SHA256, pem.as_bytes()).as_ref());
        Ok(all)
    }

    pub(super) fn store(&self) -> &RootCertStore {
        &self.roots.store
    }

    pub(super) fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.roots.certificates.iter().any(|known| known.as_ref() == certificate.as_ref())
    }

    /// Lists each authority as rustls sees it, and its certificate.
    pub(super) fn iter(
        &self,
    ) -> impl Iterator<Item = (&TrustAnchor<'static>, &CertificateDer<'static>)> {
        self.store().roots.iter().zip(&self.roots.certificates)
    }
}

/// Adds authorities in PEM format.
pub(crate) fn add_pem(roots: &mut RootCertStore, pem: &str) -> Result<(), Error> {
    for cert in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        roots.add(cert.context("is not valid PEM")?).map_err(Error::from_source)?;
    }
    Ok(())
}
