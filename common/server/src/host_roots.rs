//! The certificate authorities that this host trusts. A host without any, such as a slim container,
//! trusts those of Mozilla.
//!
//! A server runs for years, and sites change their roots, so a thread reloads them every minute.
//! That takes about 10 ms, which must not count towards a probe's handshake. The thread compares
//! contents instead of watching files, because macOS has the roots in its keychain.

use std::sync::{Arc, LazyLock, PoisonError, RwLock};
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_native_certs::{CertificateResult, load_native_certs};

const RELOAD_EVERY: Duration = Duration::from_secs(60);

static HOST: LazyLock<Arc<Source>> = LazyLock::new(|| {
    let mut roots = Roots::of(load_native_certs().certs);
    if roots.store.is_empty() {
        tracing::info!("this host has no certificate authorities; using the built-in ones");
        roots = Roots::of(webpki_root_certs::TLS_SERVER_ROOT_CERTS.to_vec());
    }
    let source = Arc::new(Source(RwLock::new(Arc::new(roots))));
    let followed = source.clone();
    let thread = std::thread::Builder::new().name("host-roots".to_owned());
    if let Err(error) = thread.spawn(move || followed.follow_host()) {
        tracing::error!(%error, "cannot follow changes of the host's certificate authorities");
    }
    source
});

/// A list of trusted certificates.
#[derive(Debug, Clone)]
pub struct Roots {
    /// The names and keys, for rustls.
    pub store: RootCertStore,
    /// The certificate of each entry of `store`, in the same order.
    pub certificates: Vec<CertificateDer<'static>>,
}

impl Roots {
    /// Keeps the usable ones of `certificates`.
    pub fn of(mut certificates: Vec<CertificateDer<'static>>) -> Roots {
        certificates.sort_by(|a, b| a[..].cmp(&b[..]));
        certificates.dedup();
        let mut store = RootCertStore::empty();
        certificates.retain(|certificate| store.add(certificate.clone()).is_ok());
        Roots { store, certificates }
    }
}

/// The present roots of this host. The result is the same allocation until they change.
pub fn current() -> Arc<Roots> {
    HOST.current()
}

/// Verifies servers against `additional`, and the host's roots at the time of each handshake.
pub fn verifier(additional: RootCertStore) -> Arc<dyn ServerCertVerifier> {
    Arc::new(Verifier::new(HOST.clone(), additional))
}

#[derive(Debug)]
struct Source(RwLock<Arc<Roots>>);

impl Source {
    fn current(&self) -> Arc<Roots> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn follow_host(&self) {
        loop {
            std::thread::sleep(RELOAD_EVERY);
            self.update(load_native_certs());
        }
    }

    /// A read that is empty or has errors removes no root: a lack of file descriptors must not fail
    /// all probes and notifications.
    fn update(&self, mut read: CertificateResult) {
        let known = self.current();
        if !read.errors.is_empty() {
            read.certs.extend_from_slice(&known.certificates);
        }
        let roots = Roots::of(read.certs);
        if roots.store.is_empty() || roots.certificates == known.certificates {
            return;
        }
        tracing::info!(count = roots.store.len(), "reloaded the host's certificate authorities");
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(roots);
    }
}

#[derive(Debug)]
struct Verifier {
    source: Arc<Source>,
    additional: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn new(source: Arc<Source>, additional: RootCertStore) -> Verifier {
        let algorithms = probity_rpc::crypto::provider().signature_verification_algorithms;
        Verifier { source, additional, algorithms }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let mut store = self.source.current().store.clone();
        store.roots.extend_from_slice(&self.additional.roots);
        let leaf = ParsedCertificate::try_from(end_entity)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&leaf, &store, intermediates, now, algorithms)?;
        verify_server_name(&leaf, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_verifier_follows_the_hosts_roots() {
        let [old, new] = [(); 2].map(|()| {
            rcgen::generate_simple_self_signed(["shop.test".to_owned()]).expect("signed").cert
        });
        let source = Arc::new(Source(RwLock::new(Arc::new(Roots::of(Vec::new())))));
        let verifier = Verifier::new(source.clone(), RootCertStore::empty());
        let trusts = |certificate: &rcgen::Certificate, name: &'static str| {
            let name = ServerName::try_from(name).expect("a name");
            verifier.verify_server_cert(certificate.der(), &[], &name, &[], UnixTime::now()).is_ok()
        };
        let file = tempfile::NamedTempFile::new().expect("a file");
        for (case, pem, expected) in [
            ("first root", old.pem(), [true, false]),
            ("empty file", String::new(), [true, false]),
            ("half-written file", format!("{}{}", new.pem(), &old.pem()[..99]), [true, true]),
            ("removed root", new.pem(), [false, true]),
        ] {
            std::fs::write(file.path(), pem).expect("written");

            source.update(rustls_native_certs::load_certs_from_paths(Some(file.path()), None));

            assert_eq!([trusts(&old, "shop.test"), trusts(&new, "shop.test")], expected, "{case}");
            assert!(!trusts(&new, "other.test"), "{case}");
        }
    }
}
