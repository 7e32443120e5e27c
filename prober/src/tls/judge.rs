//! Judges the certificates of a server for one probe, with any TLS library.
//!
//! A server sends the same chain in every run. So the judge caches what it has read and verified,
//! until a certificate begins or ends. Only the name is checked in each handshake.

use std::sync::Arc;

use probity_resources::oddity::Oddity;
use quick_cache::sync::Cache;
use rustls::pki_types::CertificateDer;

use super::authorities::Authorities;
use super::certificate::Chain;
use super::link::{Key, Link};
use super::name::{Name, NameSource};
use super::refusal::Refusal;
use super::trust::{self, Algorithms, Trust};

/// A chain is verified again after this time. A root that no path has used may have become valid.
const VERDICT_S_MAX: i64 = 3_600;

type Sent = Arc<[CertificateDer<'static>]>;

/// The verified chains, by the id of the authorities and the certificates that the server sent.
pub(super) type Chains = Cache<([u8; 32], Sent), Arc<Examined>>;

/// Verifies certificates against a list of authorities.
#[derive(Debug, Clone)]
pub(super) struct Judge {
    pub(super) authorities: Arc<Authorities>,
    pub(super) algorithms: Algorithms,
    pub(super) chains: Arc<Chains>,
}

/// Everything that the prober knows about a chain.
#[derive(Debug)]
pub(crate) struct Examined {
    pub(crate) sent: Sent,
    pub(crate) leaf: Link,
    pub(crate) chain: Chain,
    pub(super) trust: Trust,
    oddities: Vec<Oddity>,
    /// The time in which `trust` and `oddities` stay true.
    current_s: std::ops::Range<i64>,
}

/// What a server showed in one handshake.
#[derive(Debug, Clone)]
pub(crate) struct Seen {
    pub(crate) examined: Arc<Examined>,
    /// The stapled OCSP response.
    pub(crate) ocsp: Vec<u8>,
    /// Whether the chain is trusted, and is valid for the server's name.
    pub(crate) verified: Result<NameSource, Refusal>,
}

impl Seen {
    pub(crate) fn oddities(&self) -> impl Iterator<Item = Oddity> {
        let by_common_name = matches!(self.verified, Ok(NameSource::CommonName));
        let of_chain = self.examined.oddities.iter().copied();
        of_chain.chain(by_common_name.then_some(Oddity::TlsCommonName))
    }
}

impl Judge {
    /// Judges the certificates that a server sent, its own first. Returns `None` if there are none.
    pub(super) fn judge(&self, sent: Sent, name: &Name, now_s: i64) -> Option<Seen> {
        let key = (self.authorities.id, sent);
        let examined = match self.chains.get(&key).filter(|e| e.current_s.contains(&now_s)) {
            Some(examined) => examined,
            None => {
                let examined = Arc::new(self.examine(key.1.clone(), now_s)?);
                self.chains.insert(key, examined.clone());
                examined
            }
        };
        let Examined { leaf, trust, .. } = &*examined;
        // Go and browsers ignore the common name. But a certificate that is trusted itself has no
        // issuer that could have been careless about its subject.
        let common_name_counts = trust.path.len() == 1;
        let verified =
            trust.verdict.clone().and_then(|()| name.check(&leaf.der, common_name_counts));
        Some(Seen { examined, ocsp: Vec::new(), verified })
    }

    fn examine(&self, sent: Sent, now_s: i64) -> Option<Examined> {
        let links: Vec<Link> = sent.iter().map(Link::read).collect();
        let leaf = links.first()?.clone();
        let trust = trust::verify(&self.authorities, self.algorithms, &leaf, &sent, now_s);
        let changes_s = links
            .iter()
            .chain(&trust.path)
            .flat_map(|link| [link.not_before_s, link.not_after_s.saturating_add(1)]);
        let until_s = changes_s.filter(|at| *at > now_s).fold(now_s + VERDICT_S_MAX, i64::min);
        Some(Examined {
            chain: Chain::read(&sent),
            oddities: oddities(&links, &trust, now_s),
            sent,
            leaf,
            trust,
            current_s: now_s..until_s,
        })
    }
}

impl Examined {
    /// The earliest expiry on the verified path, with the root. Without such a path, the earliest
    /// expiry among the certificates that the server sent.
    pub(crate) fn not_after_s(&self) -> Option<i64> {
        self.trust.not_after_s().or(self.chain.not_after_s).filter(|s| *s != i64::MAX)
    }

    /// When each of the certificates that count for [`Examined::not_after_s`] begins and ends.
    pub(crate) fn validities(&self) -> Vec<(i64, i64)> {
        if self.trust.path.is_empty() {
            return self.sent.iter().map(|der| Link::read(der).validity()).collect();
        }
        self.trust.path.iter().map(Link::validity).collect()
    }

    /// Whether the server's key, or the key of one of its issuers, has this hash.
    pub(crate) fn has_pin(&self, pin: &String) -> bool {
        self.chain.pins.contains(pin) || self.trust.path.iter().any(|l| l.pin.as_ref() == Some(pin))
    }
}

fn oddities(sent: &[Link], trust: &Trust, now_s: i64) -> Vec<Oddity> {
    let used = if trust.path.is_empty() { &sent[..1] } else { &trust.path[..] };
    // Nothing depends on the signature of a root.
    let signed = if trust.path.is_empty() { used } else { &used[..used.len() - 1] };
    let is_trusted = trust.verdict.is_ok();
    let mut found: Vec<Oddity> = [
        (Oddity::TlsShortKey, used.iter().any(|link| matches!(link.key, Key::Short(_)))),
        (Oddity::TlsWeakSignature, signed.iter().any(|link| link.has_weak_signature)),
        (Oddity::TlsVersion1Certificate, used[0].is_version_1),
    ]
    .into_iter()
    .filter_map(|(oddity, applies)| applies.then_some(oddity))
    .collect();
    if found.is_empty() && is_trusted && trust.is_rare {
        found.push(Oddity::TlsRare);
    }
    if is_trusted && sent.iter().any(|link| link.not_after_s < now_s) {
        found.push(Oddity::TlsUnusedExpiredCertificate);
    }
    found
}

/// The current time, in Unix seconds.
pub(crate) fn now_s() -> i64 {
    jiff::Timestamp::now().as_second()
}

/// Entry point for tests/fuzz: judges the bytes as a server's certificate and as its issuer.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    static AUTHORITIES: std::sync::LazyLock<Arc<Authorities>> = std::sync::LazyLock::new(|| {
        Arc::new(Authorities::of(probity_server::host_roots::current()))
    });
    let judge = Judge {
        authorities: AUTHORITIES.clone(),
        algorithms: probity_rpc::crypto::provider().signature_verification_algorithms.all,
        chains: Arc::new(Cache::new(1)),
    };
    let der = CertificateDer::from(bytes.to_vec());
    let name = Name::Rare("shop.test".to_owned());
    let _ = name.check(&der, true);
    let _ = super::certificate::public_key(&der);
    if let Some(seen) = judge.judge([der.clone(), der].into(), &name, 1_780_000_000) {
        let _ = seen.examined.chain.facts();
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::Reason;

    use super::*;

    #[test]
    fn cached_verdict_ends_when_a_certificate_expires() {
        let mut params = rcgen::CertificateParams::new(["shop.test".to_owned()]).expect("a name");
        params.not_after = rcgen::date_time_ymd(2030, 1, 1);
        let end_s = params.not_after.unix_timestamp();
        let key = rcgen::KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("a certificate");
        let authorities = Authorities::of(probity_server::host_roots::current())
            .with_pem(&certificate.pem())
            .expect("valid PEM");
        let judge = Judge {
            authorities: Arc::new(authorities),
            algorithms: &[],
            chains: Arc::new(Cache::new(4)),
        };
        let name = Name::parse("shop.test").expect("a name");
        let reason_at = |now_s| {
            let seen = judge.judge([certificate.der().clone()].into(), &name, now_s);
            seen.expect("a certificate").verified.map_or_else(|r| r.reason, |_| Reason::Good)
        };
        assert_eq!(reason_at(end_s - 10), Reason::Good);
        assert_eq!(reason_at(end_s), Reason::Good);
        assert_eq!(reason_at(end_s + 1), Reason::TlsExpired);
    }
}
