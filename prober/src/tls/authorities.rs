//! The certificate authorities that a probe trusts: those of the host, and those of its option
//! `ca`.
//!
//! rustls keeps only the name and the key of an authority. This module also keeps the certificate,
//! because its dates count, and because OpenSSL needs it.

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, TrustAnchor};

/// A list of trusted certificates.
#[derive(Debug, Clone)]
pub(super) struct Authorities {
    store: RootCertStore,
    /// The certificate of each entry of `store`, in the same order.
    certificates: Vec<CertificateDer<'static>>,
    /// The SHA-256 hash of the option `ca`. Lists with the same hash have the same certificates.
    pub(super) id: [u8; 32],
}

impl Authorities {
    /// Loads the host's authorities. If there are none, Mozilla's are used.
    pub(super) fn of_host() -> Authorities {
        let mut all =
            Authorities { store: RootCertStore::empty(), certificates: Vec::new(), id: [0; 32] };
        all.add_usable(rustls_native_certs::load_native_certs().certs);
        if all.certificates.is_empty() {
            all.add_usable(webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned());
        }
        all
    }

    fn add_usable(&mut self, certificates: impl IntoIterator<Item = CertificateDer<'static>>) {
        for certificate in certificates {
            if self.store.add(certificate.clone()).is_ok() {
                self.certificates.push(certificate);
            }
        }
    }

    /// Returns these authorities together with those in `pem`.
    pub(super) fn with_pem(&self, pem: &str) -> Result<Authorities, String> {
        let mut all = self.clone();
        add_pem(&mut all.store, pem)?;
        all.certificates.extend(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
        all.id
            .copy_from_slice(ring::digest::digest(&ring::digest::SHA256, pem.as_bytes()).as_ref());
        Ok(all)
    }

    pub(super) fn store(&self) -> &RootCertStore {
        &self.store
    }

    pub(super) fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.certificates.iter().any(|known| known.as_ref() == certificate.as_ref())
    }

    /// Lists each authority as rustls sees it, and its certificate.
    pub(super) fn iter(
        &self,
    ) -> impl Iterator<Item = (&TrustAnchor<'static>, &CertificateDer<'static>)> {
        self.store.roots.iter().zip(&self.certificates)
    }
}

/// Adds authorities in PEM format.
pub(crate) fn add_pem(roots: &mut RootCertStore, pem: &str) -> Result<(), String> {
    for cert in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        roots
            .add(cert.map_err(|e| format!("is not valid PEM: {e}"))?)
            .map_err(|e| e.to_string())?;
    }
    Ok(())
}
