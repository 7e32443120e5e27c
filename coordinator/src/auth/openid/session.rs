//! A session: the claims of a user, signed by the coordinator at which the user has logged in.
//!
//! A browser stores a session instead of an ID token that is long or lacks the groups. Coordinators
//! share no key, so the session has the signer's certificates, and each member verifies them with
//! the cluster's root. That gives a coordinator no additional power, because it can already forward
//! a request in the name of any user. The caller checks the claims, and the signer's revocation.
//!
//! The format is `probity-session.CLAIMS.SIGNATURE.CERTIFICATE[.ISSUER...]`, each part in Base64.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use probity_rpc::access::{Grant, Role};
use probity_rpc::tls::{Certified, TlsError, TlsFiles};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use serde_json::Value;
use webpki::EndEntityCert;

use super::token::TOKEN_BYTES_MAX;

const PREFIX: &str = "probity-session.";
/// Begins the signed message. The key also signs TLS handshakes, in which a peer can choose at most
/// the first 32 bytes. This text is longer, so a handshake cannot yield a session's signature.
const CONTEXT: &str = "Probity signs the following claims as the session of an OpenID user: ";

/// Why a session cannot be signed, or is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionError {
    #[error("the coordinator cannot sign sessions without tls in its configuration")]
    NoKey,
    /// The cause has paths of the server, so only the log shows it.
    #[error("the coordinator cannot use its TLS files: see its log")]
    Files(#[from] TlsError),
    #[error(
        "the session has more than {TOKEN_BYTES_MAX} bytes: name fewer of the user's groups in \
         openid.roles"
    )]
    TooLarge,
    #[error("the session was not signed by a coordinator of this cluster")]
    Forged,
    #[error("the coordinator that signed the session is not trusted: {0}")]
    Signer(String),
    #[error("{0}")]
    Claims(String),
}

/// A session with a valid signature.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) claims: Value,
    pub(crate) signer: Certified,
}

/// Whether a credential has the form of a session.
pub(crate) fn looks_like_session(text: &str) -> bool {
    text.len() <= TOKEN_BYTES_MAX && text.starts_with(PREFIX)
}

fn algorithms() -> Result<WebPkiSupportedAlgorithms, SessionError> {
    let provider = CryptoProvider::get_default().ok_or(SessionError::NoKey)?;
    Ok(provider.signature_verification_algorithms)
}

impl Session {
    /// Signs `claims` with the key in `files`, and returns the session as text.
    pub(crate) fn sign(files: &TlsFiles, claims: &Value) -> Result<String, SessionError> {
        let schemes = algorithms()?.supported_schemes();
        let own = files.client()?.client_auth_cert_resolver.resolve(&[], &schemes);
        let own = own.ok_or(SessionError::NoKey)?;
        let signer = own.key.choose_scheme(&schemes).ok_or(SessionError::NoKey)?;
        let claims = claims.to_string();
        let message = format!("{CONTEXT}{claims}");
        let signature = signer.sign(message.as_bytes()).map_err(|_| SessionError::NoKey)?;
        let mut parts = vec![URL_SAFE_NO_PAD.encode(claims), URL_SAFE_NO_PAD.encode(signature)];
        parts.extend(own.cert.iter().map(|certificate| URL_SAFE_NO_PAD.encode(certificate)));
        let text = format!("{PREFIX}{}", parts.join("."));
        if text.len() > TOKEN_BYTES_MAX {
            return Err(SessionError::TooLarge);
        }
        Ok(text)
    }

    /// Verifies that a coordinator under the root in `files` has signed `text`.
    pub(crate) fn verify(files: &TlsFiles, text: &str) -> Result<Session, SessionError> {
        let (claims, signature, chain) = split(text).ok_or(SessionError::Forged)?;
        let (leaf, issuers) = chain.split_first().ok_or(SessionError::Forged)?;
        let parsed = ParsedCertificate::try_from(leaf).map_err(|_| SessionError::Forged)?;
        let roots = files.roots()?;
        let all = algorithms()?.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots, issuers, UnixTime::now(), all)
            .map_err(|error| SessionError::Signer(error.to_string()))?;
        let key = EndEntityCert::try_from(leaf).map_err(|_| SessionError::Forged)?;
        let message = [CONTEXT.as_bytes(), claims.as_slice()].concat();
        if !all.iter().any(|one| key.verify_signature(*one, &message, &signature).is_ok()) {
            return Err(SessionError::Forged);
        }
        let signer = Certified::of_chain(&chain).map_err(|_| SessionError::Forged)?;
        // Probers have certificates for servers too.
        if !signer.grants.contains(&Grant::everywhere(Role::Coordinator)) {
            return Err(SessionError::Forged);
        }
        let claims = serde_json::from_slice(&claims).map_err(|_| SessionError::Forged)?;
        Ok(Session { claims, signer })
    }
}

/// Decodes the claims, the signature and the certificates.
fn split(text: &str) -> Option<(Vec<u8>, Vec<u8>, Vec<CertificateDer<'static>>)> {
    let mut parts = text.strip_prefix(PREFIX)?.split('.').map(|p| URL_SAFE_NO_PAD.decode(p).ok());
    let claims = parts.next()??;
    let signature = parts.next()??;
    let chain = parts.map(|part| part.map(CertificateDer::from)).collect::<Option<_>>()?;
    Some((claims, signature, chain))
}

#[cfg(test)]
mod tests {
    use probity_rpc::pki::{self, Authority, Checked, LIFETIME_MAX, Subject};
    use serde_json::json;

    use super::*;

    /// Creates an authority, and the files of one certificate for each role.
    fn issue<const N: usize>(dir: &std::path::Path, roles: [Role; N]) -> [TlsFiles; N] {
        probity_rpc::crypto::install();
        let (root_pem, root_key) = Authority::root(LIFETIME_MAX).expect("a root");
        let root = Authority::load(&root_pem, &root_key).expect("the root");
        roles.map(|role| {
            let keys = pki::request("a").expect("a request");
            let subject = Subject {
                name: "a".to_owned(),
                grants: vec![Grant::everywhere(role)],
                hosts: Vec::new(),
                lifetime: std::time::Duration::from_secs(3_600),
                after_s: 0,
                valid_from_s: i64::MAX,
                invitation: None,
                revocation_id: 0,
            };
            let request = Checked::read(&keys.csr_pem).expect("a request");
            let issued = root.issue(request, &subject, &pki::new_serial()).expect("issued");
            let files = TlsFiles::new(dir.join(&issued.serial));
            std::fs::create_dir(&files.dir).expect("a directory");
            for (name, text) in
                [("ca.crt", &root_pem), ("tls.crt", &issued.chain_pem), ("tls.key", &keys.key_pem)]
            {
                std::fs::write(files.path(name), text).expect("a file");
            }
            files
        })
    }

    #[test]
    fn only_a_coordinator_of_the_cluster_signs_sessions() {
        let dir = tempfile::tempdir().expect("a directory");
        let [c1, c2, prober, admin] =
            issue(dir.path(), [Role::Coordinator, Role::Coordinator, Role::Prober, Role::Admin]);
        let [stranger] = issue(dir.path(), [Role::Coordinator]);
        let claims = json!({"sub": "anna"});
        let sign = |files| Session::sign(files, &claims).expect("a session");
        let good = sign(&c1);
        let encode = |claims: Value| URL_SAFE_NO_PAD.encode(claims.to_string());
        let with_chain_of_c1 = |other: String| {
            let (signed, _) = other.rsplit_once('.').expect("a certificate");
            format!("{signed}.{}", good.rsplit('.').next().expect("a certificate"))
        };

        assert_eq!(Session::verify(&c2, &good).expect("valid").claims, claims);
        for (case, text) in [
            ("a prober", sign(&prober)),
            ("an admin", sign(&admin)),
            ("another cluster", sign(&stranger)),
            ("another key", with_chain_of_c1(sign(&prober))),
            ("other claims", good.replace(&encode(claims.clone()), &encode(json!({"sub": "bob"})))),
            ("no certificate", good.rsplit_once('.').expect("parts").0.to_owned()),
            ("no parts", PREFIX.to_owned()),
        ] {
            assert!(Session::verify(&c2, &text).is_err(), "{case}");
        }
    }

    #[test]
    fn session_must_fit_into_the_cookies() {
        let dir = tempfile::tempdir().expect("a directory");
        let [c1] = issue(dir.path(), [Role::Coordinator]);

        let signed = Session::sign(&c1, &json!("x".repeat(TOKEN_BYTES_MAX)));

        assert!(matches!(signed, Err(SessionError::TooLarge)), "{signed:?}");
    }
}
