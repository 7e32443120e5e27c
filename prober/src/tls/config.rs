//! The TLS configurations of probes. They are cached for each set of options. Sessions are never
//! resumed, because every run must measure a full handshake.
//!
//! The verifier records what the server sends, so that a run can report the certificates even if
//! they are not trusted.

use std::cell::RefCell;
use std::sync::{Arc, Mutex, PoisonError};

use probity_proto::v1::{Reason, TlsOptions};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::certificate;
use crate::cache::Cache;
use crate::run::Failure;

/// Limits the cache of TLS configurations. The cache holds up to this many recently used
/// configurations, plus as many older ones. A configuration takes a few kilobytes.
const CONFIGS_MAX: usize = 512;
/// Limits the cache of parsed certificate chains. The cache holds up to this many recently used
/// chains, plus as many older ones.
const CHAINS_MAX: usize = 2_048;

pub(super) type ConfigKey = (TlsOptions, Vec<Vec<u8>>, String);

/// A rustls configuration and its verifier. The verifier is stored separately, because rustls has
/// no way to get it from the configuration.
#[derive(Debug, Clone)]
pub(super) struct TlsConfig {
    pub(super) config: Arc<ClientConfig>,
    #[cfg_attr(not(feature = "http3"), expect(dead_code, reason = "only QUIC needs it"))]
    pub(super) verifier: Arc<RecordingVerifier>,
}

/// The certificate authorities that this host trusts, and the caches of TLS configurations and
/// parsed certificate chains.
#[derive(Debug)]
pub(crate) struct Tls {
    pub(super) roots: RootCertStore,
    pub(super) configs: Cache<ConfigKey, TlsConfig>,
    pub(super) chains: Cache<Vec<CertificateDer<'static>>, Arc<certificate::Chain>>,
}

impl Tls {
    /// Loads the system's authorities. If there are none, Mozilla's are used.
    pub(crate) fn load() -> Tls {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        }
        Tls { roots, configs: Cache::new(CONFIGS_MAX), chains: Cache::new(CHAINS_MAX) }
    }

    pub(crate) fn roots(&self) -> &RootCertStore {
        &self.roots
    }

    pub(super) fn build_config(
        &self,
        (options, alpn, identity): &ConfigKey,
    ) -> Result<TlsConfig, Failure> {
        let failed = |message: String| Failure::new(Reason::Unsupported, message);
        let mut roots = self.roots.clone();
        add_pem(&mut roots, &options.ca_pem).map_err(|e| failed(format!("tls.ca {e}")))?;
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let inner = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone())
            .build()
            .map_err(|e| failed(e.to_string()))?;
        let tls13 = options.max_version != "1.2";
        let tls12 = options.min_version != "1.3";
        let versions: Vec<&rustls::SupportedProtocolVersion> =
            [(tls13, &rustls::version::TLS13), (tls12, &rustls::version::TLS12)]
                .into_iter()
                .filter_map(|(wanted, v)| wanted.then_some(v))
                .collect();
        let verifier =
            Arc::new(RecordingVerifier { inner, skip: options.skip_verify, recipient: None });
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(|e| failed(e.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let mut config = if identity.is_empty() {
            builder.with_no_client_auth()
        } else {
            let unusable = |what: &str| {
                Failure::new(
                    Reason::SecretMissing,
                    format!("the client certificate's secret {what}"),
                )
            };
            let chain = CertificateDer::pem_slice_iter(identity.as_bytes())
                .collect::<Result<Vec<_>, _>>()
                .map_err(|_| unusable("is not valid PEM"))?;
            let key = PrivateKeyDer::from_pem_slice(identity.as_bytes())
                .map_err(|_| unusable("contains no private key"))?;
            builder
                .with_client_auth_cert(chain, key)
                .map_err(|_| unusable("contains a certificate and a key that do not match"))?
        };
        config.alpn_protocols = alpn.clone();
        config.resumption = Resumption::disabled();
        Ok(TlsConfig { config: Arc::new(config), verifier })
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

/// The certificates and the OCSP response that a server sent in a TLS handshake. Also says whether
/// the certificates passed verification.
#[derive(Debug)]
pub(super) struct Seen {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) ocsp: Vec<u8>,
    pub(super) verified: Result<(), rustls::Error>,
}

thread_local! {
    /// The server certificates that were last verified on this thread. The certificate verifier
    /// stores them here, and the code that polls the TLS handshake takes them out.
    ///
    /// The verifier cannot keep the certificates in a field, because many handshakes share one
    /// verifier.
    pub(super) static LAST_SEEN: RefCell<Option<Seen>> = const { RefCell::new(None) };
}

/// Holds the certificates that a server sent on one connection. Any thread can read them. QUIC
/// needs this, because its handshake may happen on a different thread from the run.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServerIdentity(Arc<Mutex<Option<Seen>>>);

impl ServerIdentity {
    fn put(&self, seen: Seen) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(seen);
    }

    #[cfg(feature = "http3")]
    pub(super) fn take(&self) -> Option<Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

/// Verifies a server's certificates. Also records the certificates and whether they passed, so that
/// the run can report both. If `skip` is set, the handshake continues even after a failed
/// verification.
#[derive(Debug, Clone)]
pub(super) struct RecordingVerifier {
    pub(super) inner: Arc<WebPkiServerVerifier>,
    pub(super) skip: bool,
    /// Where the verifier stores the server's certificates. This field is set only for QUIC, where
    /// each connection has its own verifier. With `None`, the certificates go to the thread-local
    /// variable `LAST_SEEN`.
    pub(super) recipient: Option<ServerIdentity>,
}

impl ServerCertVerifier for RecordingVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified =
            self.inner.verify_server_cert(end_entity, intermediates, server_name, ocsp, now);
        let chain = std::iter::once(end_entity)
            .chain(intermediates)
            .map(|c| c.clone().into_owned())
            .collect();
        let seen = Seen {
            chain,
            ocsp: ocsp.to_vec(),
            verified: verified.as_ref().map(drop).map_err(Clone::clone),
        };
        match &self.recipient {
            Some(shown) => shown.put(seen),
            None => LAST_SEEN.set(Some(seen)),
        }
        if self.skip { Ok(ServerCertVerified::assertion()) } else { verified }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
