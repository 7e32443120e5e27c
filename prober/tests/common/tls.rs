//! A certificate authority for tests, and TLS servers with its certificates.

use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::TlsAcceptor;

pub(crate) struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

/// A certificate and its key.
pub(crate) struct Identity {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) pem: String,
}

impl Identity {
    /// Signs bytes with ECDSA on P-256 and SHA-256.
    pub(crate) fn sign(&self, bytes: &[u8]) -> Vec<u8> {
        let key = KeyPair::try_from(self.key.secret_der()).expect("a key");
        rcgen::SigningKey::sign(&key, bytes).expect("a signature")
    }
}

impl Authority {
    pub(crate) fn new() -> Authority {
        probity_rpc::crypto::install();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.distinguished_name.push(DnType::CommonName, "test authority");
        let issuer = CertifiedIssuer::self_signed(
            params,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key"),
        )
        .expect("a certificate");
        Authority { issuer }
    }

    /// The authority's certificate.
    pub(crate) fn pem(&self) -> String {
        self.issuer.pem().replace("\r\n", "\n")
    }

    /// Signs bytes with ECDSA on P-256 and SHA-256.
    pub(crate) fn sign(&self, bytes: &[u8]) -> Vec<u8> {
        rcgen::SigningKey::sign(self.issuer.key(), bytes).expect("a signature")
    }

    pub(crate) fn issue(&self, name: &str) -> Identity {
        self.issue_with(name, |_| {})
    }

    pub(crate) fn issue_with(
        &self,
        name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Identity {
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        change(&mut params);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");
        let pem = format!("{}{}", certificate.pem(), key.serialize_pem());
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
        Identity { chain: vec![certificate.der().clone(), self.issuer.der().clone()], key, pem }
    }

    /// Accepts TLS connections with a new certificate for this name.
    pub(crate) fn acceptor(&self, name: &str, alpn: &[&[u8]]) -> TlsAcceptor {
        let identity = self.issue(name);
        acceptor(identity, alpn)
    }
}

pub(crate) fn acceptor(identity: Identity, alpn: &[&[u8]]) -> TlsAcceptor {
    let mut config = probity_rpc::crypto::server_config()
        .with_no_client_auth()
        .with_single_cert(identity.chain, identity.key)
        .expect("a configuration");
    config.alpn_protocols = alpn.iter().map(|p| p.to_vec()).collect();
    TlsAcceptor::from(Arc::new(config))
}
