//! Verifies a server if the client lacks the root certificate, or the server's name.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use crate::access::{Grant, Role};
use crate::certified::Certified;

/// SHA-256 of a certificate, hexadecimal.
pub fn fingerprint(certificate: &[u8]) -> String {
    HEXLOWER.encode(ring::digest::digest(&ring::digest::SHA256, certificate).as_ref())
}

/// The authority that must have signed the server's certificate.
#[derive(Debug)]
pub(crate) enum Authority {
    Known(Arc<RootCertStore>),
    /// The fingerprint of a root, which the server must send.
    Pinned(String),
}

impl Authority {
    fn verify<'a>(
        &self,
        own: &'a CertificateDer<'a>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ParsedCertificate<'a>, Error> {
        let roots = match self {
            Authority::Known(roots) => roots.clone(),
            Authority::Pinned(wanted) => {
                let root = others.iter().find(|c| fingerprint(c).eq_ignore_ascii_case(wanted));
                let mut roots = RootCertStore::empty();
                roots.add(root.ok_or(CertificateError::UnknownIssuer)?.clone())?;
                Arc::new(roots)
            }
        };
        let own = ParsedCertificate::try_from(own)?;
        verify_server_cert_signed_by_trust_anchor(&own, &roots, others, now, algorithms().all)?;
        Ok(own)
    }
}

/// What the server must prove.
#[derive(Debug)]
pub(crate) enum Verifier {
    /// It has the name that the client dialled.
    Named(Authority),
    /// It is a coordinator. Probers have certificates for servers too, so the role decides.
    Coordinator(Authority),
    /// Nothing: it only carries a tunnel, gets no secret, and is trusted no more than a router. So
    /// a self-signed nginx and a proxy that inspects TLS need no set-up.
    Carrier,
}

impl Verifier {
    /// The configuration of a client without a certificate, which offers `protocol` by ALPN.
    pub(crate) fn into_client(self, protocol: &str) -> ClientConfig {
        let mut config = crate::crypto::client_config()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self))
            .with_no_client_auth();
        config.alpn_protocols = vec![protocol.into()];
        config
    }
}

fn algorithms() -> rustls::crypto::WebPkiSupportedAlgorithms {
    crate::crypto::provider().signature_verification_algorithms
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
        match self {
            Verifier::Named(authority) => {
                let own = authority.verify(end_entity, intermediates, now)?;
                verify_server_name(&own, server_name)?;
            }
            Verifier::Coordinator(authority) => {
                authority.verify(end_entity, intermediates, now)?;
                let chain = [std::slice::from_ref(end_entity), intermediates].concat();
                let wanted = Grant::everywhere(Role::Coordinator);
                if !Certified::of_chain(&chain).is_ok_and(|own| own.grants.contains(&wanted)) {
                    return Err(CertificateError::ApplicationVerificationFailure.into());
                }
            }
            Verifier::Carrier => {}
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        rustls::crypto::verify_tls12_signature(message, cert, dss, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        rustls::crypto::verify_tls13_signature(message, cert, dss, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}
