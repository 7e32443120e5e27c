//! Checks the OCSP response that a server staples to its certificate (RFC 6960). The bytes come
//! from outside, so no input may cause a panic.
//!
//! A response is valid if it is about this certificate, is current, and is signed by the
//! certificate's issuer or by a delegate that the issuer certified for OCSP (section 4.2.2.2). The
//! prober never queries an OCSP responder: without a stapled response the status is unknown.
//!
//! This module does not use an OCSP crate. Those crates only decode responses, so the checks, which
//! are most of this module, would still be needed. They would also add a second ASN.1 decoder.

use ring::digest;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{
    ASN1Time, AlgorithmIdentifier, FromDer, SubjectPublicKeyInfo, X509Certificate,
};

use super::certificate::{is_issued_by, is_signed, issuer_of};
use super::der::Der;

/// Allowed difference between the responder's clock and ours, in seconds.
const SKEW_S: i64 = 300;
/// Maximum number of delegate certificates that are checked.
const DELEGATES_MAX: usize = 4;
/// Maximum number of `SingleResponse` entries that are read. A stapled response normally contains
/// one.
const SINGLES_MAX: usize = 64;
const SHA1: &[u8] = &[0x2b, 0x0e, 0x03, 0x02, 0x1a];
const SHA256: &[u8] = &[0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x01];

/// What an OCSP response says about the server's certificate. The variant `Status::None` means that
/// the server sent no OCSP response in the TLS handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    None,
    Good,
    Revoked,
    Unknown,
}

impl Status {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Status::None => "none",
            Status::Good => "good",
            Status::Revoked => "revoked",
            Status::Unknown => "unknown",
        }
    }
}

/// The result of checking a stapled response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stapled {
    pub(crate) status: Status,
    /// Why the response is invalid, or `None` if it is valid.
    pub(crate) invalid_reason: Option<String>,
}

/// Checks the response that was stapled to a chain. The first certificate of the chain is the
/// server's own.
pub(crate) fn check_staple(response: &[u8], chain: &[CertificateDer<'_>], now_s: i64) -> Stapled {
    if response.is_empty() {
        return Stapled { status: Status::None, invalid_reason: None };
    }
    let unusable =
        |why: &str| Stapled { status: Status::Unknown, invalid_reason: Some(why.to_owned()) };
    let Some(basic) = parse_basic(response) else {
        return unusable("it is not a successful OCSP response");
    };
    let leaf =
        chain.first().and_then(|der| X509Certificate::from_der(der).ok()).map(|(_, leaf)| leaf);
    let serial = leaf.as_ref().map_or(&[][..], |l| l.raw_serial());
    let Some(single) = basic.singles.iter().find(|s| s.serial == serial) else {
        // A revoked status of another certificate says nothing about this one.
        return match basic.singles.first().map(|s| s.status) {
            None | Some(Status::Revoked) => unusable("it does not mention this certificate"),
            Some(status) => Stapled {
                status,
                invalid_reason: Some("it is about another certificate".to_owned()),
            },
        };
    };
    let wrong = match &leaf {
        None => Some("the server's certificate cannot be parsed".to_owned()),
        Some(leaf) => check_response(&basic, single, leaf, &chain[1..], now_s).err(),
    };
    Stapled { status: single.status, invalid_reason: wrong }
}

/// A `BasicOCSPResponse` (section 4.2.1).
struct Basic<'b> {
    /// The signed bytes, exactly as received.
    signed: &'b [u8],
    algorithm: &'b [u8],
    signature: &'b [u8],
    delegates: Vec<&'b [u8]>,
    singles: Vec<Single<'b>>,
}

struct Single<'b> {
    hash: &'b [u8],
    name_hash: &'b [u8],
    key_hash: &'b [u8],
    serial: &'b [u8],
    status: Status,
    this_update: &'b [u8],
    next_update: Option<&'b [u8]>,
}

/// Splits off the first element of the DER data. Returns the complete element (tag, length and
/// content) and the remaining data. Returns `None` if the element is malformed or its tag differs
/// from `tag`.
fn whole_element<'b>(der: Der<'b>, tag: u8) -> Option<(&'b [u8], Der<'b>)> {
    let (_, rest) = der.next(tag)?;
    Some((&der.0[..der.0.len() - rest.0.len()], rest))
}

fn parse_basic(response: &[u8]) -> Option<Basic<'_>> {
    let (status, after) = Der(response).inside(0x30)?.next(0x0a)?;
    if status != [0] {
        return None;
    }
    let (_, bytes) = after.inside(0xa0)?.inside(0x30)?.next(0x06)?;
    let basic = Der(bytes.next(0x04)?.0).inside(0x30)?;
    let (signed, rest) = whole_element(basic, 0x30)?;
    let mut data = Der(signed).inside(0x30)?;
    // An explicit version and the responder's id may come before the time.
    for _ in 0..3 {
        match data.tag()? {
            0x18 => break,
            tag => data = data.next(tag)?.1,
        }
    }
    let mut list = data.next(0x18)?.1.inside(0x30)?;
    let mut singles = Vec::new();
    while list.tag().is_some() && singles.len() < SINGLES_MAX {
        let (content, next) = list.next(0x30)?;
        singles.push(parse_single(Der(content))?);
        list = next;
    }
    // A response without a signature is parsed too, and fails the later check.
    let (algorithm, signature, certificates) = match whole_element(rest, 0x30) {
        Some((algorithm, rest)) => {
            let (signature, rest) = rest.next(0x03).unwrap_or((&[], Der(&[])));
            (
                algorithm,
                signature,
                rest.inside(0xa0).and_then(|certificates| certificates.inside(0x30)),
            )
        }
        None => (&[][..], &[][..], None),
    };
    let (mut remaining, mut delegates) = (certificates, Vec::new());
    while let Some((certificate, next)) =
        remaining.and_then(|d| whole_element(d, 0x30)).filter(|_| delegates.len() < DELEGATES_MAX)
    {
        delegates.push(certificate);
        remaining = Some(next);
    }
    Some(Basic {
        signed,
        algorithm,
        signature: signature.strip_prefix(&[0]).unwrap_or(&[]),
        delegates,
        singles,
    })
}

fn parse_single(der: Der<'_>) -> Option<Single<'_>> {
    let (id, rest) = der.next(0x30)?;
    let (algorithm, id) = field_of(Der(id), 0x30);
    let (name_hash, id) = field_of(id, 0x04);
    let (key_hash, id) = field_of(id, 0x04);
    let (serial, _) = field_of(id, 0x02);
    let tag = rest.tag()?;
    let status = match tag {
        0x80 => Status::Good,
        0xa1 => Status::Revoked,
        _ => Status::Unknown,
    };
    let rest = rest.next(tag)?.1;
    let (this_update, rest) = whole_element(rest, 0x18).unwrap_or((&[], Der(&[])));
    let next_update =
        rest.inside(0xa0).and_then(|next| whole_element(next, 0x18)).map(|(next, _)| next);
    Some(Single {
        hash: field_of(Der(algorithm), 0x06).0,
        name_hash,
        key_hash,
        serial,
        status,
        this_update,
        next_update,
    })
}

/// Splits off the first element of the DER data. Returns a pair: the element's content, and the
/// remaining data. Both parts are empty if the element's tag differs from `tag`.
fn field_of(der: Der<'_>, tag: u8) -> (&[u8], Der<'_>) {
    der.next(tag).unwrap_or((&[], Der(&[])))
}

fn check_response(
    basic: &Basic<'_>,
    single: &Single<'_>,
    leaf: &X509Certificate<'_>,
    others: &[CertificateDer<'_>],
    now_s: i64,
) -> Result<(), String> {
    let parsed =
        others.iter().filter_map(|der| X509Certificate::from_der(der).ok()).map(|(_, c)| c);
    let sent: Vec<X509Certificate<'_>> = parsed.chain([leaf.clone()]).collect();
    let issuer =
        issuer_of(leaf, &sent).ok_or("the server did not send its issuer's certificate")?;
    let hash = match single.hash {
        SHA1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
        SHA256 => &digest::SHA256,
        _ => return Err("it identifies the certificate with an unknown hash algorithm".to_owned()),
    };
    let matches_hash = |bytes: &[u8], found: &[u8]| digest::digest(hash, bytes).as_ref() == found;
    if !matches_hash(leaf.issuer().as_raw(), single.name_hash)
        || !matches_hash(&issuer.public_key().subject_public_key.data, single.key_hash)
    {
        return Err("it is about a certificate of another issuer".to_owned());
    }
    let timestamp = |time: &[u8]| {
        ASN1Time::from_der(time)
            .map(|(_, t)| t.timestamp())
            .map_err(|_| "it contains an invalid time".to_owned())
    };
    if timestamp(single.this_update)? > now_s + SKEW_S {
        return Err("it is not valid yet".to_owned());
    }
    if let Some(next) = single.next_update
        && timestamp(next)? < now_s - SKEW_S
    {
        return Err("it has expired".to_owned());
    }
    let delegates = basic
        .delegates
        .iter()
        .filter_map(|der| X509Certificate::from_der(der).ok())
        .map(|(_, c)| c);
    let signers = delegates.filter(|c| may_sign(c, issuer, now_s)).collect::<Vec<_>>();
    let signed =
        std::iter::once(issuer).chain(&signers).any(|signer| signed_by(basic, signer.public_key()));
    if signed { Ok(()) } else { Err("it is not signed by the certificate's issuer".to_owned()) }
}

/// Whether the certificate `delegate` may sign OCSP responses on behalf of `issuer` (RFC 6960,
/// section 4.2.2.2). The certificate must be signed by `issuer`, be valid now, and be marked for
/// OCSP signing.
fn may_sign(delegate: &X509Certificate<'_>, issuer: &X509Certificate<'_>, now_s: i64) -> bool {
    let for_ocsp = delegate
        .extended_key_usage()
        .is_ok_and(|usage| usage.is_some_and(|u| u.value.ocsp_signing));
    let validity = delegate.validity();
    let valid = validity.not_before.timestamp() <= now_s + SKEW_S
        && now_s - SKEW_S <= validity.not_after.timestamp();
    for_ocsp
        && valid
        && delegate.issuer().as_raw() == issuer.subject().as_raw()
        && is_issued_by(delegate, issuer)
}

fn signed_by(basic: &Basic<'_>, key: &SubjectPublicKeyInfo<'_>) -> bool {
    let Ok((_, algorithm)) = AlgorithmIdentifier::from_der(basic.algorithm) else { return false };
    let signature = x509_parser::asn1_rs::BitString::new(0, basic.signature);
    is_signed(key, &algorithm, &signature, basic.signed)
}

/// Entry point for tests/fuzz.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8], certificate: &[u8]) {
    let chain = [CertificateDer::from(certificate), CertificateDer::from(certificate)];
    let _ = check_staple(bytes, &chain, 1_780_000_000).status.label();
    let _ = Der(bytes).next(0x30).and_then(|(_, rest)| rest.inside(0x78)?.next(0x0a));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn der(tag: u8, parts: &[Vec<u8>]) -> Vec<u8> {
        let content = parts.concat();
        let mut out = vec![tag];
        match u8::try_from(content.len()) {
            Ok(n) if n < 0x80 => out.push(n),
            _ => out.extend([0x82, (content.len() >> 8) as u8, content.len() as u8]),
        }
        out.extend(content);
        out
    }

    /// A response as in RFC 6960, but without a signature.
    fn response(status: Vec<u8>, version: bool) -> Vec<u8> {
        let time = || der(0x18, &[b"20260101000000Z".to_vec()]);
        let single = der(0x30, &[der(0x30, &[der(0x04, &[vec![7; 200]])]), status, time()]);
        let mut data = if version { vec![der(0xa0, &[der(0x02, &[vec![0]])])] } else { Vec::new() };
        data.extend([der(0xa2, &[der(0x04, &[vec![1; 20]])]), time(), der(0x30, &[single])]);
        let basic = der(0x30, &[der(0x30, &data)]);
        let oid = der(0x06, &[vec![0x2b, 6, 1, 5, 5, 7, 48, 1, 1]]);
        der(0x30, &[der(0x0a, &[vec![0]]), der(0xa0, &[der(0x30, &[oid, der(0x04, &[basic])])])])
    }

    fn status(response: &[u8]) -> Status {
        check_staple(response, &[], 0).status
    }

    #[test]
    fn status_is_read_from_the_response() {
        for version in [false, true] {
            assert_eq!(status(&response(der(0x80, &[]), version)), Status::Good);
            assert_eq!(
                status(&response(der(0xa1, &[der(0x18, &[b"20260101000000Z".to_vec()])]), version)),
                Status::Revoked
            );
            assert_eq!(status(&response(der(0x82, &[]), version)), Status::Unknown);
        }
        assert_eq!(
            check_staple(&[], &[], 0),
            Stapled { status: Status::None, invalid_reason: None }
        );
        // The response status `tryLater`.
        assert_eq!(status(&der(0x30, &[der(0x0a, &[vec![3]])])), Status::Unknown);
        assert!(
            check_staple(&response(der(0x80, &[]), true), &[], 0).invalid_reason.is_some(),
            "a response without a certificate to check must be invalid"
        );
    }

    #[test]
    fn damaged_responses_cause_no_panic() {
        let whole = response(der(0x80, &[]), true);
        for i in 0..whole.len() {
            let _ = status(&whole[..i]);
            for flip in [0x01, 0x80, 0xff] {
                let mut bytes = whole.clone();
                bytes[i] ^= flip;
                let _ = status(&bytes);
            }
        }
    }
}
