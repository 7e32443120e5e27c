//! Verifies certificates and signatures with OpenSSL, where webpki and ring lack an algorithm or
//! cannot parse a certificate.

use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::pkey::PKey;
use openssl::sign::Verifier;
use openssl::stack::Stack;
use openssl::x509::store::{X509Store, X509StoreBuilder};
use openssl::x509::verify::{X509VerifyFlags, X509VerifyParam};
use openssl::x509::{X509, X509PurposeId, X509StoreContext};
use probity_proto::v1::Reason;
use rustls::pki_types::CertificateDer;

use crate::tls::authorities::Authorities;
use crate::tls::der::Der;
use crate::tls::refusal::Refusal;

/// `X509_V_ERR_CERT_HAS_EXPIRED`
const HAS_EXPIRED: i32 = 10;
/// OpenSSL's level 1 refuses signatures with SHA-1 or MD5, and RSA keys below 1024 bits. Both curl
/// and Go refuse those.
const SECURITY_LEVEL: i32 = 1;
/// The most certificates of a server that are read. Each costs OpenSSL about 0.1 ms.
const SENT_MAX: usize = 16;

/// A path from the server's certificate to a root, and the verdict on it.
type Found = (Vec<CertificateDer<'static>>, Result<(), Refusal>);

/// Searches a path for the certificates that a server sent. After a refusal, the path is empty,
/// unless a certificate on it has expired.
pub(in crate::tls) fn search(authorities: &Authorities, sent: &[CertificateDer<'_>]) -> Found {
    try_search(authorities, sent).unwrap_or_else(|stack| {
        let why = stack.errors().first().and_then(|e| e.reason()).unwrap_or("unknown error");
        (Vec::new(), Err(Refusal::untrusted(format!("it cannot be read: {why}"))))
    })
}

fn try_search(authorities: &Authorities, sent: &[CertificateDer<'_>]) -> Result<Found, ErrorStack> {
    let leaf = X509::from_der(sent.first().map_or(&[], |der| der))?;
    let mut others = Stack::new()?;
    let mut issuers = vec![leaf.issuer_name().to_der()?];
    for other in sent.iter().take(SENT_MAX).skip(1).filter_map(|der| X509::from_der(der).ok()) {
        issuers.push(other.issuer_name().to_der()?);
        others.push(other)?;
    }
    let store = store(authorities, &issuers)?;
    X509StoreContext::new()?.init(&store, &leaf, &others, |context| {
        let is_valid = context.verify_cert()?;
        let error = context.error();
        if !is_valid && error.as_raw() != HAS_EXPIRED {
            return Ok((Vec::new(), Err(Refusal::untrusted(error.error_string()))));
        }
        let path = context.chain().into_iter().flatten().map(|c| c.to_der().map(Into::into));
        let expired = Refusal::new(Reason::TlsExpired, "certificate expired");
        Ok((path.collect::<Result<_, _>>()?, if is_valid { Ok(()) } else { Err(expired) }))
    })
}

/// Builds a store of the authorities that have one of these names. Loading all authorities of a
/// host would take many milliseconds.
fn store(authorities: &Authorities, names: &[Vec<u8>]) -> Result<X509Store, ErrorStack> {
    let names: Vec<&[u8]> = names.iter().filter_map(|name| Some(Der(name).next(0x30)?.0)).collect();
    let mut store = X509StoreBuilder::new()?;
    for (_, der) in authorities.iter().filter(|(anchor, _)| names.contains(&&*anchor.subject)) {
        if let Ok(certificate) = X509::from_der(der) {
            store.add_cert(certificate)?;
        }
    }
    let mut parameters = X509VerifyParam::new()?;
    // As in curl and Go, an authority need not be self-signed.
    parameters.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
    parameters.set_auth_level(SECURITY_LEVEL);
    parameters.set_purpose(X509PurposeId::SSL_SERVER)?;
    store.set_param(&parameters)?;
    Ok(store.build())
}

/// Whether `signature` is a signature of `data` by the public key `spki`. `algorithm` is the
/// identifier of the signature algorithm, in dotted form.
pub(in crate::tls) fn is_signed(
    spki: &[u8],
    algorithm: &str,
    signature: &[u8],
    data: &[u8],
) -> bool {
    let check = || {
        let nid = openssl::asn1::Asn1Object::from_str(algorithm).ok()?.nid();
        let digest = nid.signature_algorithms()?.digest;
        let digest = MessageDigest::from_nid(digest).filter(|d| d.size() > 20)?;
        let key = PKey::public_key_from_der(spki).ok()?;
        Verifier::new(digest, &key).ok()?.verify_oneshot(signature, data).ok()
    };
    check().unwrap_or(false)
}
