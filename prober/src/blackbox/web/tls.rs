//! Turns `tls_server_config` into the TLS configuration of the exporter's server. The server speaks
//! only TLS 1.2 and 1.3 with modern ciphers; the file can narrow that, but not widen it.

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use probity_error::{Context, Error};
use probity_server::listen::TlsSource;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig,
    SignatureScheme, SupportedCipherSuite,
};
use x509_parser::extensions::GeneralName;

use super::file::{ClientAuth, Curve, TlsSection, Version, WebFile};

/// Limit for a file with certificates or a key.
const PEM_BYTES_MAX: u64 = 4 << 20;

/// The server's TLS configuration. It follows the files, and outlasts a change that breaks them.
pub(super) struct Certificates {
    file: Arc<WebFile>,
    last: Mutex<(Result<TlsSection, Error>, Arc<ServerConfig>)>,
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Certificates").field(&self.file).finish()
    }
}

impl Certificates {
    /// Returns `None` if the file does not ask for TLS.
    pub(super) fn new(file: Arc<WebFile>) -> Result<Option<Certificates>, Error> {
        let section = read_section(&file)?;
        let texts = [&section.cert, &section.key, &section.client_ca];
        if texts.iter().all(|text| text.is_none()) && section.client_auth_type.is_none() {
            return Ok(None);
        }
        let config = server_config(&section)
            .map_err(|e| format!("{}: tls_server_config: {e}", file.path().display()))?;
        Ok(Some(Certificates { file, last: Mutex::new((Ok(section), config)) }))
    }
}

impl TlsSource for Certificates {
    fn current(&self) -> Arc<ServerConfig> {
        let section = read_section(&self.file);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if section != last.0 {
            match section.clone().and_then(|section| server_config(&section)) {
                Ok(config) => last.1 = config,
                Err(error) => {
                    tracing::warn!(
                        error = error.to_string(),
                        "cannot use the changed TLS files; keeping the old ones"
                    )
                }
            }
            last.0 = section;
        }
        last.1.clone()
    }
}

/// Returns the section, with the content of each file in place of the text that it stands for.
fn read_section(file: &WebFile) -> Result<TlsSection, Error> {
    let mut section = file.current()?.tls_server_config.clone().unwrap_or_default();
    for (text, path) in [
        (&mut section.cert, &section.cert_file),
        (&mut section.key, &section.key_file),
        (&mut section.client_ca, &section.client_ca_file),
    ] {
        text.take_if(|text| text.is_empty());
        if let Some(path) = path.as_ref().filter(|path| !path.is_empty()) {
            let path = file.path().with_file_name("").join(path);
            let read = probity_input::text::read_file(&path, PEM_BYTES_MAX);
            *text = Some(read.context(format_args!("cannot read {}", path.display()))?);
        }
    }
    Ok(section)
}

fn certificates(pem: &str, key: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    found.ok().filter(|all| !all.is_empty()).ok_or_else(|| format!("{key} has no PEM certificate"))
}

fn server_config(section: &TlsSection) -> Result<Arc<ServerConfig>, Error> {
    let chain = certificates(section.cert.as_ref().ok_or("cert_file is missing")?, "cert_file")?;
    let key = section.key.as_ref().ok_or("key_file is missing")?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).or(Err("key_file has no PEM key"))?;
    let allowed = section.min_version.unwrap_or(Version::Tls12)
        ..=section.max_version.unwrap_or(Version::Tls13);
    let versions =
        [(Version::Tls12, &rustls::version::TLS12), (Version::Tls13, &rustls::version::TLS13)];
    let versions: Vec<_> =
        versions.iter().filter(|v| allowed.contains(&v.0)).map(|v| v.1).collect();
    if versions.is_empty() {
        return Err("min_version and max_version allow neither TLS12 nor TLS13".into());
    }
    let provider = Arc::new(provider(section));
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&versions)
        .context("cipher_suites or curve_preferences")?
        .with_client_cert_verifier(client_verifier(section, provider)?)
        .with_single_cert(chain, key)
        .context("cannot use cert_file with key_file")?;
    config.ignore_client_order = section.prefer_server_cipher_suites.unwrap_or(true);
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// The ciphers and curves that the section allows. As in Go, the list leaves TLS 1.3 unchanged.
fn provider(section: &TlsSection) -> CryptoProvider {
    let mut provider = probity_rpc::crypto::provider();
    if let Some(names) = section.cipher_suites.as_ref().filter(|names| !names.is_empty()) {
        provider.cipher_suites.retain(|suite| {
            matches!(suite, SupportedCipherSuite::Tls13(_))
                || names.iter().any(|name| suite.suite().as_str() == Some(name))
        });
    }
    if let Some(curves) = section.curve_preferences.as_ref().filter(|curves| !curves.is_empty()) {
        let group = |curve: &Curve| match curve {
            Curve::P256 => Some(ring::kx_group::SECP256R1),
            Curve::P384 => Some(ring::kx_group::SECP384R1),
            Curve::X25519 => Some(ring::kx_group::X25519),
            Curve::P521 => None,
        };
        provider.kx_groups = curves.iter().filter_map(group).collect();
    }
    provider
}

fn client_verifier(
    section: &TlsSection,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, Error> {
    let algorithms = provider.signature_verification_algorithms;
    let demand = section.client_auth_type.unwrap_or(ClientAuth::None);
    let chain = match demand {
        ClientAuth::None if section.client_ca.is_some() => {
            return Err("client_ca_file needs a client_auth_type".into());
        }
        ClientAuth::None if section.client_allowed_sans.is_some() => {
            return Err("client_allowed_sans needs a client_auth_type".into());
        }
        ClientAuth::None => return Ok(WebPkiClientVerifier::no_client_auth()),
        ClientAuth::Request | ClientAuth::RequireAny => None,
        ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify => {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(match &section.client_ca {
                Some(pem) => certificates(pem, "client_ca_file")?,
                None => rustls_native_certs::load_native_certs().certs,
            });
            let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
            Some(builder.build().context("client_ca_file")?)
        }
    };
    let names = section.client_allowed_sans.clone();
    let is_required =
        names.is_some() || matches!(demand, ClientAuth::RequireAny | ClientAuth::RequireAndVerify);
    Ok(Arc::new(Clients { is_required, chain, names, algorithms }))
}

/// Checks the certificates of clients.
#[derive(Debug)]
struct Clients {
    is_required: bool,
    /// `None`: any issuer is accepted.
    chain: Option<Arc<dyn ClientCertVerifier>>,
    /// A certificate needs one of these alternative names.
    names: Option<Vec<String>>,
    algorithms: WebPkiSupportedAlgorithms,
}

fn has_name(certificate: &[u8], allowed: &[String]) -> bool {
    let Ok((_, parsed)) = x509_parser::parse_x509_certificate(certificate) else { return false };
    let Ok(Some(extension)) = parsed.subject_alternative_name() else { return false };
    let text = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(text) | GeneralName::RFC822Name(text) | GeneralName::URI(text) => {
            Some(text.to_owned())
        }
        GeneralName::IPAddress(bytes) => <[u8; 4]>::try_from(bytes)
            .map(IpAddr::from)
            .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
            .map(|address| address.to_string())
            .ok(),
        _ => None,
    };
    extension.value.general_names.iter().filter_map(text).any(|name| allowed.contains(&name))
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.as_ref().map_or(&[], |chain| chain.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        if let Some(chain) = &self.chain {
            chain.verify_client_cert(leaf, intermediates, now)?;
        }
        if self.names.as_ref().is_some_and(|names| !has_name(leaf, names)) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
