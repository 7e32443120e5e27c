//! The TLS configurations of probes. They are cached for each set of options. Sessions are never
//! resumed, because every run must measure a full handshake.

use std::sync::{Arc, Mutex, PoisonError};

use probity_proto::v1::{Reason, TlsOptions};
use probity_server::host_roots::{self, Roots};
use quick_cache::sync::Cache;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::authorities::Authorities;
use super::choice::Choices;
use super::judge::{Chains, Judge};
use super::settings::{Identity, Settings, Version, unusable_identity};
use super::verifier::{Demand, RecordingVerifier};
use crate::failure::Failure;

/// Limits the cache of TLS configurations. A configuration takes a few kilobytes.
const CONFIGS_MAX: usize = 1_024;
/// Limits the cache of verified certificate chains.
const CHAINS_MAX: usize = 4_096;

/// The options of a probe, the protocols to offer, and the client's certificate and key in PEM.
pub(super) type ConfigKey = (TlsOptions, Vec<Vec<u8>>, String);

/// The configuration of both libraries for one set of options.
#[derive(Debug)]
pub(crate) struct TlsConfig {
    #[cfg_attr(
        not(any(feature = "http3", feature = "openssl")),
        expect(dead_code, reason = "rustls has its own copy")
    )]
    pub(crate) verifier: Arc<RecordingVerifier>,
    pub(crate) settings: Settings,
    /// The error says why rustls cannot be used with these options.
    pub(crate) rustls: Result<Arc<ClientConfig>, Unfit>,
    #[cfg(feature = "openssl")]
    pub(crate) openssl: super::openssl::context::LazyContext,
}

/// Why rustls cannot be used with a probe's options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unfit {
    Version,
    Identity,
}

impl Unfit {
    pub(crate) fn failure(self) -> Failure {
        match self {
            Unfit::Version => Failure::new(Reason::Unsupported, "maxVersion is below TLS 1.2"),
            Unfit::Identity => unusable_identity(
                "contains a certificate and a key that do not match, or that are not supported",
            ),
        }
    }
}

/// The certificate authorities that this host trusts, and what all TLS connections share.
#[derive(Debug)]
pub(crate) struct Tls {
    caches: Mutex<Arc<Caches>>,
    pub(crate) choices: Choices,
}

impl Tls {
    /// Loads the system's authorities. If there are none, Mozilla's are used.
    pub(crate) fn load() -> Tls {
        Tls {
            caches: Mutex::new(Arc::new(Caches::new(host_roots::current()))),
            choices: Choices::new(),
        }
    }

    pub(crate) fn config(&self, key: &ConfigKey) -> Result<Arc<TlsConfig>, Failure> {
        self.config_with(host_roots::current(), key)
    }

    fn config_with(&self, roots: Arc<Roots>, key: &ConfigKey) -> Result<Arc<TlsConfig>, Failure> {
        let mut known = self.caches.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(&known.roots, &roots) {
            *known = Arc::new(Caches::new(roots));
        }
        let caches = Arc::clone(&known);
        drop(known);
        caches.configs.get_or_insert_with(key, || caches.build_config(key).map(Arc::new))
    }
}

/// The configurations and verified chains that hold until the host's roots change.
#[derive(Debug)]
struct Caches {
    roots: Arc<Roots>,
    configs: Cache<ConfigKey, Arc<TlsConfig>>,
    chains: Arc<Chains>,
}

impl Caches {
    fn new(roots: Arc<Roots>) -> Caches {
        Caches { roots, configs: Cache::new(CONFIGS_MAX), chains: Arc::new(Cache::new(CHAINS_MAX)) }
    }

    fn build_config(&self, (options, alpn, identity): &ConfigKey) -> Result<TlsConfig, Failure> {
        let of_host = Authorities::of(self.roots.clone());
        let authorities = match options.ca_pem.as_str() {
            "" => Arc::new(of_host),
            pem => Arc::new(
                of_host
                    .with_pem(pem)
                    .map_err(|e| Failure::new(Reason::Unsupported, format!("tls.ca {e}")))?,
            ),
        };
        let provider = probity_rpc::crypto::provider();
        let algorithms = provider.signature_verification_algorithms;
        let verifier = Arc::new(RecordingVerifier {
            judge: Judge { authorities, algorithms: algorithms.all, chains: self.chains.clone() },
            demand: match (options.skip_verify, options.pins.is_empty()) {
                (false, _) => Demand::Trust,
                (true, false) => Demand::Key,
                (true, true) => Demand::Nothing,
            },
            algorithms,
            recipient: None,
        });
        let settings = Settings {
            versions: Version::range(options)?,
            alpn: alpn.clone(),
            identity: read_identity(identity)?,
        };
        Ok(TlsConfig {
            rustls: rustls_config(&settings, provider, verifier.clone()).map(Arc::new),
            verifier,
            settings,
            #[cfg(feature = "openssl")]
            openssl: Default::default(),
        })
    }
}

fn read_identity(pem: &str) -> Result<Option<Identity>, Failure> {
    if pem.is_empty() {
        return Ok(None);
    }
    let unusable = |why| {
        if pem.contains("BEGIN ENCRYPTED PRIVATE KEY") || pem.contains("Proc-Type: 4,ENCRYPTED") {
            return unusable_identity(
                "has a key with a passphrase: remove that with `openssl pkey -in FILE`",
            );
        }
        unusable_identity(why)
    };
    let chain = CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<Vec<_>, _>>()
        .map_err(|_| unusable("is not valid PEM"))?;
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes())
        .map_err(|_| unusable("contains no private key"))?;
    Ok(Some(Identity { chain, key }))
}

fn rustls_config(
    settings: &Settings,
    provider: CryptoProvider,
    verifier: Arc<RecordingVerifier>,
) -> Result<ClientConfig, Unfit> {
    let versions: Vec<&rustls::SupportedProtocolVersion> =
        [(Version::Tls13, &rustls::version::TLS13), (Version::Tls12, &rustls::version::TLS12)]
            .into_iter()
            .filter_map(|(version, ours)| settings.versions.contains(&version).then_some(ours))
            .collect();
    let builder = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&versions)
        .map_err(|_| Unfit::Version)?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match &settings.identity {
        None => builder.with_no_client_auth(),
        Some(Identity { chain, key }) => builder
            .with_client_auth_cert(chain.clone(), key.clone_key())
            .map_err(|_| Unfit::Identity)?,
    };
    config.alpn_protocols = settings.alpn.clone();
    config.resumption = Resumption::disabled();
    Ok(config)
}

#[cfg(all(test, any(feature = "http3", feature = "openssl")))]
mod tests {
    use super::*;
    use crate::tls::judge::now_s;
    use crate::tls::name::Name;

    #[test]
    fn cached_verdict_ends_when_the_hosts_roots_change() {
        let signed = rcgen::generate_simple_self_signed(["shop.test".to_owned()]).expect("signed");
        let der = signed.cert.der();
        let name = Name::parse("shop.test").expect("a name");
        let tls = Tls::load();
        for (roots, is_trusted) in [(vec![], false), (vec![der.clone()], true), (vec![], false)] {
            let config = tls.config_with(Arc::new(Roots::of(roots)), &ConfigKey::default());

            let config = config.expect("valid options");
            let seen = config.verifier.judge.judge([der.clone()].into(), &name, now_s());
            assert_eq!(seen.expect("a certificate").verified.is_ok(), is_trusted);
        }
    }
}
