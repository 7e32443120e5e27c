//! Decides whether a server's certificates lead to a trusted authority, and by which path.
//!
//! The decision is the same for every TLS library and for QUIC. webpki, the verifier of rustls,
//! searches the path. OpenSSL is asked only if webpki meets something that it does not support,
//! such as a P-521 key. Every path must then pass [`check_path`], which includes the root.

use std::cell::RefCell;
use std::time::Duration;

use probity_proto::v1::Reason;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage, VerifiedPath};

use super::authorities::Authorities;
use super::link::{Key, Link};
use super::refusal::Refusal;

/// The shortest RSA key of a certificate that is trusted itself. Go refuses shorter ones.
const OWN_KEY_BITS_MIN: usize = 1_024;
/// The shortest RSA key in a longer chain. curl rounds its strength up to that of 2048 bits.
const KEY_BITS_MIN: usize = 1_963;

/// The signature algorithms that webpki may use.
pub(super) type Algorithms = &'static [&'static dyn SignatureVerificationAlgorithm];

/// The result of verifying a chain. The server's name is checked separately.
#[derive(Debug)]
pub(crate) struct Trust {
    /// The certificates from the server's own to the root. Empty if there is no such path.
    pub(super) path: Vec<Link>,
    pub(super) verdict: Result<(), Refusal>,
    /// Whether only OpenSSL could find the path.
    pub(super) is_rare: bool,
}

impl Trust {
    fn of(path: Vec<Link>, now_s: i64) -> Trust {
        Trust { verdict: check_path(&path, now_s), path, is_rare: false }
    }

    fn refused(refusal: Refusal) -> Trust {
        Trust { path: Vec::new(), verdict: Err(refusal), is_rare: false }
    }

    /// The earliest expiry on the path.
    pub(crate) fn not_after_s(&self) -> Option<i64> {
        self.path.iter().map(|link| link.not_after_s).min()
    }
}

/// Verifies the certificates that a server sent. `leaf` is the server's own, and the first of
/// `sent`.
pub(super) fn verify(
    authorities: &Authorities,
    algorithms: Algorithms,
    leaf: &Link,
    sent: &[CertificateDer<'_>],
    now_s: i64,
) -> Trust {
    if authorities.contains(&leaf.der) {
        return Trust::of(vec![leaf.clone()], now_s);
    }
    let error = match search_path(authorities, algorithms, leaf, sent, now_s) {
        Ok(trust) => return trust,
        Err(error) => error,
    };
    if let Err(refusal) = check_dates(leaf, now_s) {
        return Trust::refused(refusal);
    }
    if is_final(&error) {
        return Trust::refused(refusal(&error));
    }
    ask_openssl(authorities, sent, &error, now_s)
}

/// Returns the valid path that lasts longest, or else a path that [`check_path`] refuses.
fn search_path(
    authorities: &Authorities,
    algorithms: Algorithms,
    leaf: &Link,
    sent: &[CertificateDer<'_>],
    now_s: i64,
) -> Result<Trust, Error> {
    let end_entity = EndEntityCert::try_from(&leaf.der)?;
    let intermediates: Vec<CertificateDer<'_>> =
        sent.iter().skip(1).filter(|c| !authorities.contains(c)).cloned().collect();
    let best: RefCell<Option<Trust>> = RefCell::new(None);
    let consider = |found: &VerifiedPath<'_>| {
        let root = authorities.iter().find(|(anchor, _)| std::ptr::eq(*anchor, found.anchor()));
        let (_, root) = root.ok_or(Error::UnknownIssuer)?;
        let mut path = vec![leaf.clone()];
        path.extend(found.intermediate_certificates().map(|c| Link::read(&c.der())));
        path.push(Link::read(root));
        let trust = Trust::of(path, now_s);
        let rank = |trust: &Trust| (trust.verdict.is_ok(), trust.not_after_s());
        let cannot_be_improved = rank(&trust) == (true, Some(leaf.not_after_s));
        let mut best = best.borrow_mut();
        if best.as_ref().is_none_or(|best| rank(best) < rank(&trust)) {
            *best = Some(trust);
        }
        // After an error, webpki looks for another path.
        if cannot_be_improved { Ok(()) } else { Err(Error::UnknownIssuer) }
    };
    let searched = end_entity.verify_for_usage(
        algorithms,
        &authorities.store().roots,
        &intermediates,
        UnixTime::since_unix_epoch(Duration::from_secs(now_s.max(0) as u64)),
        KeyUsage::server_auth(),
        None,
        Some(&consider),
    );
    let error = searched.err().unwrap_or(Error::UnknownIssuer);
    best.into_inner().ok_or(error)
}

/// Whether webpki has understood the chain and refused it. Otherwise, the error may come from
/// something that webpki does not support. For example, it reports a 1024-bit key as a bad
/// signature, and an unused expired certificate hides any other error.
fn is_final(error: &Error) -> bool {
    matches!(
        error,
        Error::UnknownIssuer
            | Error::CertDistrusted
            | Error::CertRevoked
            | Error::EmptyEkuExtension
            | Error::EndEntityUsedAsCa
            | Error::InvalidCertValidity
            | Error::MaximumNameConstraintComparisonsExceeded
            | Error::MaximumPathBuildCallsExceeded
            | Error::MaximumSignatureChecksExceeded
            | Error::PathLenConstraintViolated
            | Error::RequiredEkuNotFoundContext(_)
    )
}

fn refusal(error: &Error) -> Refusal {
    match error {
        Error::CertExpired { not_after, .. } => Refusal::new(
            Reason::TlsExpired,
            format!("certificate expired: an issuer, at {}", time(not_after.as_secs() as i64)),
        ),
        Error::InvalidCertValidity => Refusal::new(Reason::TlsExpired, "it ends before it begins"),
        Error::InvalidSignatureForPublicKey => Refusal::untrusted("BadSignature"),
        Error::RequiredEkuNotFoundContext(_) => {
            Refusal::untrusted("its extended key usage does not allow TLS servers")
        }
        Error::UnsupportedSignatureAlgorithmContext(_)
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            Refusal::untrusted("UnsupportedSignatureAlgorithm")
        }
        other => Refusal::untrusted(other),
    }
}

#[cfg(feature = "openssl")]
fn ask_openssl(
    authorities: &Authorities,
    sent: &[CertificateDer<'_>],
    _error: &Error,
    now_s: i64,
) -> Trust {
    let (path, verdict) = super::openssl::path::search(authorities, sent);
    let trust = Trust::of(path.iter().map(Link::read).collect(), now_s);
    Trust { verdict: trust.verdict.and(verdict), is_rare: true, ..trust }
}

#[cfg(not(feature = "openssl"))]
fn ask_openssl(_: &Authorities, _: &[CertificateDer<'_>], error: &Error, _: i64) -> Trust {
    let mut refusal = refusal(error);
    if !matches!(error, Error::CertExpired { .. } | Error::CertNotValidYet { .. }) {
        refusal.message = format!("{} ({})", refusal.message, super::refusal::NO_OPENSSL);
    }
    Trust::refused(refusal)
}

/// Checks the dates and the permissions of each certificate on a path, whose signatures are valid.
fn check_path(path: &[Link], now_s: i64) -> Result<(), Refusal> {
    let bits_min = if path.len() == 1 { OWN_KEY_BITS_MIN } else { KEY_BITS_MIN };
    for (depth, link) in path.iter().enumerate() {
        check_dates(link, now_s)?;
        let refuse = |why: &str| Err(Refusal::untrusted(format!("{:?} {why}", link.subject)));
        if matches!(link.key, Key::Short(bits) if bits < bits_min) {
            return refuse(&format!("has an RSA key of less than {bits_min} bits"));
        }
        if !link.allows_servers {
            return refuse("has an extended key usage that does not allow TLS servers");
        }
        if depth == 0 && path.len() > 1 && !link.may_shake_hands {
            return refuse("has a key usage that does not allow a TLS handshake");
        }
        if depth > 0 && !link.may_issue {
            return refuse("is not allowed to issue certificates");
        }
        // The verifying library has checked this limit for all certificates but the root.
        let is_root = depth > 0 && depth == path.len() - 1;
        if is_root && link.intermediates_max.is_some_and(|max| depth - 1 > max as usize) {
            return refuse("does not allow so many intermediate certificates");
        }
    }
    Ok(())
}

fn check_dates(link: &Link, now_s: i64) -> Result<(), Refusal> {
    let subject = &link.subject;
    if now_s > link.not_after_s {
        let why = format!("certificate expired: {subject:?}, at {}", time(link.not_after_s));
        return Err(Refusal::new(Reason::TlsExpired, why));
    }
    if now_s < link.not_before_s {
        let from = time(link.not_before_s);
        return Err(Refusal::untrusted(format!(
            "certificate not valid yet: {subject:?}, before {from}"
        )));
    }
    Ok(())
}

fn time(unix_s: i64) -> String {
    jiff::Timestamp::from_second(unix_s).map_or_else(|_| unix_s.to_string(), |t| t.to_string())
}
