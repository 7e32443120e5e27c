//! Configures mutual TLS from three files, and reads the identity of the peer from its certificate.
//!
//! The common name of a certificate is the name of a prober, a member or a person. The
//! certificate's roles are values of the form `probity:ROLE` or `probity:ROLE:NAMESPACE`. They are
//! stored in its organisational units or in its subjectAltName URIs: see [`Grant::of_certificate`].
//! Certificates come from `probity ca init`, from join tokens, or from the user's own authority,
//! which must state names and roles in the same way. The files are read again for new connections,
//! so replacing them needs no restart.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::access::{Grant, Role};
pub use crate::certified::Certified;
use crate::issued_by_probity;
pub use crate::verifiers::fingerprint;
use crate::verifiers::{Authority, Verifier};

/// A directory with `ca.crt`, `tls.crt` and `tls.key`, all PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The directory that contains the three files.
    pub dir: PathBuf,
    /// The names of our own certificate and key. They differ from `tls.crt` and `tls.key` only in
    /// the result of [`TlsFiles::after_renewal`].
    pub(crate) certificate: &'static str,
    pub(crate) key: &'static str,
}

/// The error for a file that is missing, not PEM, or not usable.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The file cannot be read.
    #[error("cannot read {} (`probity ca init` writes it)", path.display())]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The file has no PEM block of the necessary type.
    #[error("{} contains no PEM {what}", path.display())]
    NotPem {
        /// The path of the file.
        path: PathBuf,
        /// The expected type of PEM block: "certificate" or "private key".
        what: &'static str,
    },
    /// The certificate has expired.
    #[error(
        "the certificate of {name:?} in {} has expired at {at}, if the clock of this host is \
         right ({advice})",
        path.display()
    )]
    Expired {
        /// The path of the file.
        path: PathBuf,
        /// The common name (CN) in the certificate.
        name: String,
        /// The end of the certificate.
        at: String,
        /// How its owner gets a new one.
        advice: String,
    },
    /// The certificate is not valid yet.
    #[error(
        "the certificate of {name:?} in {} is not valid before {at}; is the clock right?",
        path.display()
    )]
    NotYet {
        /// The path of the file.
        path: PathBuf,
        /// The common name (CN) in the certificate.
        name: String,
        /// The start of the certificate.
        at: String,
    },
    /// The certificate belongs to another host or person, or is not usable.
    #[error("{}: {message}", path.display())]
    Unfit {
        /// The path of the file.
        path: PathBuf,
        /// What is wrong with the certificate.
        message: String,
    },
}

/// The modification times and sizes of the files. They show whether a file has changed.
pub type Stamp = Vec<Option<(SystemTime, u64)>>;

fn now_s() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| i64::try_from(d.as_secs()).unwrap_or(i64::MAX))
}

/// Formats a time, in seconds since the epoch, for people.
pub fn format_time(at_s: i64) -> String {
    jiff::Timestamp::from_second(at_s).map(|t| t.to_string()).unwrap_or_else(|_| at_s.to_string())
}

/// A token needs a running cluster and an admin, so only the root key helps those two.
fn advice_after_expiry(own: &Certified, dir: &Path) -> String {
    let name = &own.name;
    let dir = dir.display();
    let has = |role| own.grants.contains(&Grant::everywhere(role));
    let issue = |who: String| {
        format!("with the root key, run `probity ca issue --dir DIR {who} --out {dir} --replace`")
    };
    if has(Role::Coordinator) {
        issue(format!("--coordinator {name}={}", own.hosts.join(",")))
    } else if has(Role::Admin) {
        issue(format!("--client {name}=admin"))
    } else if let Some(terms) = own.invitation.as_ref().and_then(|known| known.terms.as_ref()) {
        let zone = terms.labels.get(probity_proto::zone::LABEL).map_or("ZONE", String::as_str);
        format!("join again with the line from `probity invite --zone {zone} --name {name}`")
    } else if has(Role::Prober) {
        format!("start with --token-file, and a new token from `probity ca token --prober {name}`")
    } else {
        format!("run `probity ca enrol --dir {dir}` with a new token from `probity ca token`")
    }
}

impl TlsFiles {
    /// The files in `dir`.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        TlsFiles { dir: dir.into(), certificate: "tls.crt", key: "tls.key" }
    }

    /// The files that will be in use once an interrupted renewal is completed. Changes nothing.
    pub fn after_renewal(&self) -> TlsFiles {
        let renewed = |key| TlsFiles { dir: self.dir.clone(), certificate: "tls.crt.new", key };
        let found = ["tls.key.new", "tls.key"].map(renewed).into_iter().find(TlsFiles::fit);
        found.unwrap_or_else(|| self.clone())
    }

    /// The path of one of the files.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, TlsError> {
        let path = self.path(name);
        std::fs::read(&path).map_err(|source| TlsError::Read { path, source })
    }

    fn certificates(&self, name: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.read(name)?).collect();
        found
            .ok()
            .filter(|c| !c.is_empty())
            .ok_or_else(|| TlsError::NotPem { path: self.path(name), what: "certificate" })
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        PrivateKeyDer::from_pem_slice(&self.read(self.key)?)
            .map_err(|_| TlsError::NotPem { path: self.path(self.key), what: "private key" })
    }

    /// Whether our private key matches our certificate.
    fn fit(&self) -> bool {
        let (Ok(chain), Ok(key)) = (self.certificates(self.certificate), self.key()) else {
            return false;
        };
        rustls::sign::CertifiedKey::from_der(chain, key, &crate::crypto::provider())
            .is_ok_and(|pair| pair.keys_match().is_ok())
    }

    /// The trusted certificate authorities.
    pub fn roots(&self) -> Result<Arc<RootCertStore>, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates("ca.crt")? {
            roots.add(certificate).map_err(|e| TlsError::Unfit {
                path: self.path("ca.crt"),
                message: format!("is not a CA certificate: {e}"),
            })?;
        }
        Ok(Arc::new(roots))
    }

    /// Our own identity, from our certificate. Fails unless the certificate is valid now.
    pub fn own(&self) -> Result<Certified, TlsError> {
        let path = self.path(self.certificate);
        let chain = self.certificates(self.certificate)?;
        let own = Certified::of_chain(&chain)
            .map_err(|message| TlsError::Unfit { path: path.clone(), message })?;
        let now = now_s();
        if now > own.not_after_s {
            let advice = advice_after_expiry(&own, &self.dir);
            let at = format_time(own.not_after_s);
            return Err(TlsError::Expired { path, name: own.name, at, advice });
        }
        if now < own.not_before_s {
            let at = format_time(own.not_before_s);
            return Err(TlsError::NotYet { path, name: own.name, at });
        }
        Ok(own)
    }

    /// Whether a token should be used: there is no certificate, or it has expired.
    pub fn needs_enrolment(&self) -> bool {
        !self.has_own() || matches!(self.own(), Err(TlsError::Expired { .. }))
    }

    /// Returns the end of each certificate in a file, in seconds since the epoch.
    pub fn ends_s(&self, name: &str) -> Vec<i64> {
        let all = self.certificates(name).unwrap_or_default();
        let parsed = all.iter().filter_map(|der| x509_parser::parse_x509_certificate(der).ok());
        parsed.map(|(_, certificate)| certificate.validity().not_after.timestamp()).collect()
    }

    /// Returns our own identity from our certificate, like [`TlsFiles::own`]. Fails unless the
    /// certificate is valid now, is issued to `name`, and grants `role` in all namespaces.
    pub fn own_as(&self, role: Role, name: &str) -> Result<Certified, TlsError> {
        let own = self.own()?;
        if own.name != name || !own.grants.contains(&Grant::everywhere(role)) {
            let hint = if own.grants.is_empty() {
                let unit = Grant::everywhere(role).in_certificate();
                format!(" (an organisational unit {unit:?} would grant this role)")
            } else {
                String::new()
            };
            let message = format!(
                "the certificate is for {}, not for {} {name:?}{hint}",
                own.described(),
                role.as_str()
            );
            return Err(TlsError::Unfit { path: self.path(self.certificate), message });
        }
        Ok(own)
    }

    /// Whether Probity issued our own certificate, and not another authority.
    pub fn is_issued_by_probity(&self) -> bool {
        self.certificates(self.certificate).is_ok_and(|chain| {
            x509_parser::parse_x509_certificate(&chain[0])
                .is_ok_and(|(_, own)| issued_by_probity::recognize(&own))
        })
    }

    /// Whether there is a certificate of our own. Users with a token do not need one.
    pub fn has_own(&self) -> bool {
        self.path(self.certificate).exists()
    }

    /// Builds the TLS configuration for a server. The handshake does not require a client
    /// certificate, because a client may use a token instead. The server checks the client's
    /// permissions later, on each request.
    pub fn server(&self, protocols: &[&str]) -> Result<ServerConfig, TlsError> {
        self.own()?;
        let verifier = WebPkiClientVerifier::builder_with_provider(
            self.roots()?,
            crate::crypto::provider().into(),
        )
        .allow_unauthenticated()
        .build()
        .map_err(|e| TlsError::Unfit { path: self.path("ca.crt"), message: e.to_string() })?;
        let mut chain = self.certificates(self.certificate)?;
        // The root is sent too, because a host that enrols only knows its fingerprint.
        for root in self.certificates("ca.crt")? {
            if !chain.contains(&root) {
                chain.push(root);
            }
        }
        let mut config = crate::crypto::server_config()
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, self.key()?)
            .map_err(|e| TlsError::Unfit {
                path: self.path(self.key),
                message: format!("does not match tls.crt: {e}"),
            })?;
        config.alpn_protocols = protocols.iter().map(|p| p.as_bytes().to_vec()).collect();
        // Disable session resumption: a resumed session would skip the check of the client's
        // certificate.
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }

    /// The configuration of a client. The certificate of the server must come from our authority,
    /// and contain the name or address to which the client connects.
    pub fn client(&self) -> Result<ClientConfig, TlsError> {
        let builder = crate::crypto::client_config().with_root_certificates(self.roots()?);
        let mut config = if self.has_own() {
            self.own()?;
            builder
                .with_client_auth_cert(self.certificates(self.certificate)?, self.key()?)
                .map_err(|e| TlsError::Unfit {
                    path: self.path(self.key),
                    message: format!("does not match tls.crt: {e}"),
                })?
        } else {
            builder.with_no_client_auth()
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(config)
    }

    /// A value that changes whenever one of the files changes.
    pub fn stamp(&self) -> Stamp {
        ["ca.crt", "tls.crt", "tls.key"]
            .iter()
            .map(|name| {
                std::fs::metadata(self.path(name))
                    .ok()
                    .and_then(|m| Some((m.modified().ok()?, m.len())))
            })
            .collect()
    }

    /// The SHA-256 of the first certificate in `ca.crt`, in hexadecimal.
    pub fn root_fingerprint(&self) -> Result<String, TlsError> {
        Ok(fingerprint(&self.certificates("ca.crt")?[0]))
    }
}

/// The TLS configuration of a client that knows only the fingerprint of the root certificate. The
/// server must send that root certificate, and a chain from its own certificate to the root.
pub fn pinned_client(root_fingerprint: &str) -> ClientConfig {
    Verifier::Named(Authority::Pinned(root_fingerprint.to_owned())).into_client("h2")
}

/// Whether `address` (host:port) can only be reached from this host. Connections without TLS are
/// allowed only on such addresses.
pub fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Gives the path of the directory, unchanged, for use in messages.
impl AsRef<Path> for TlsFiles {
    fn as_ref(&self) -> &Path {
        &self.dir
    }
}
