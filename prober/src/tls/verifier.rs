//! Lets rustls ask the [`Judge`] about a server's certificates. The verifier records what the
//! server sends, so that a run can report the certificates even if they are not trusted.

use std::cell::RefCell;
use std::sync::{Arc, Mutex, PoisonError};

use probity_proto::v1::Reason;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, PeerMisbehaved, SignatureScheme};

use super::certificate::public_key;
use super::judge::{Judge, Seen};
use super::link::{Key, Link};
use super::name::Name;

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
    pub(super) fn put(&self, seen: Seen) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(seen);
    }

    #[cfg(any(feature = "http3", feature = "openssl"))]
    pub(crate) fn get(&self) -> Option<Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// What a probe demands of a server's identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    /// The certificates must pass verification.
    Trust,
    /// Verification is skipped, but the probe has pins. So the server must own its key.
    Key,
    /// Any server is accepted.
    Nothing,
}

/// Verifies a server's certificates. Also records the certificates and whether they passed, so that
/// the run can report both.
#[derive(Debug, Clone)]
pub(crate) struct RecordingVerifier {
    pub(super) judge: Judge,
    pub(super) demand: Demand,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// Where the verifier stores the server's certificates. This field is set only for QUIC, where
    /// each connection has its own verifier. With `None`, the certificates go to the thread-local
    /// variable `LAST_SEEN`.
    pub(crate) recipient: Option<ServerIdentity>,
}

impl RecordingVerifier {
    /// Checks the server's signature of the handshake with `verify`. Only the key is read from the
    /// certificate, because webpki cannot parse every certificate.
    fn check_signature(
        &self,
        certificate: &CertificateDer<'_>,
        verify: impl FnOnce(&SubjectPublicKeyInfoDer<'_>) -> Verified,
    ) -> Verified {
        let key = public_key(certificate).ok_or(CertificateError::BadEncoding)?;
        let verified = verify(&key.into());
        // Only OpenSSL can check the signature of a short key. If any server is accepted, the
        // signature proves nothing, so a build without OpenSSL omits the check.
        let may_omit = !cfg!(feature = "openssl") && self.demand == Demand::Nothing;
        if verified.is_err() && may_omit && Link::read(certificate).key != Key::Usual {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verified
    }
}

type Verified = Result<HandshakeSignatureValid, rustls::Error>;

impl ServerCertVerifier for RecordingVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let sent = std::iter::once(end_entity).chain(intermediates).map(|c| c.clone().into_owned());
        let name = Name::Usual(server_name.to_owned());
        let seen = self.judge.judge(sent.collect(), &name, now.as_secs() as i64);
        let seen =
            Seen { ocsp: ocsp.to_vec(), ..seen.ok_or(rustls::Error::NoCertificatesPresented)? };
        let refused = seen.verified.as_ref().err().map(|refusal| refusal.reason);
        match &self.recipient {
            Some(shown) => shown.put(seen),
            None => LAST_SEEN.set(Some(seen)),
        }
        // The error only chooses the alert for the server. The run reports the recorded refusal.
        match refused.filter(|_| self.demand == Demand::Trust) {
            None => Ok(ServerCertVerified::assertion()),
            Some(Reason::TlsExpired) => Err(CertificateError::Expired.into()),
            Some(Reason::TlsNameMismatch) => Err(CertificateError::NotValidForName.into()),
            Some(_) => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Verified {
        // In TLS 1.2, a scheme does not name the curve, so it may stand for several algorithms.
        let (_, algorithms) = (self.algorithms.mapping.iter())
            .find(|(scheme, _)| *scheme == dss.scheme)
            .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        self.check_signature(cert, |key| {
            let key = webpki::RawPublicKeyEntity::try_from(key)
                .map_err(|_| CertificateError::BadEncoding)?;
            if algorithms.iter().any(|a| key.verify_signature(*a, message, dss.signature()).is_ok())
            {
                return Ok(HandshakeSignatureValid::assertion());
            }
            Err(CertificateError::BadSignature.into())
        })
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Verified {
        self.check_signature(cert, |key| {
            rustls::crypto::verify_tls13_signature_with_raw_key(message, key, dss, &self.algorithms)
        })
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
