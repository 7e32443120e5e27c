//! Says how long before its end a certificate should have been replaced.
//!
//! Automatic renewal happens when a half or a third of the lifetime is left. So a certificate of
//! six days is healthy with two days left, while one of a year is not.

use crate::v1::{CertificateOwner, SeenCertificate};

/// The most certificates that [`most_urgent`] returns.
pub const URGENT_MAX: usize = 3;

/// The default of `minDays` in a `tls` probe. It leaves a person time to renew the certificate.
pub const DEFAULT_DAYS: u32 = 14;

/// The remaining validity below which a certificate needs attention: [`DEFAULT_DAYS`], or a quarter
/// of the lifetime if that is less.
pub fn margin_s(lifetime_s: i64) -> i64 {
    (lifetime_s / 4).clamp(0, i64::from(DEFAULT_DAYS) * 86_400)
}

impl SeenCertificate {
    /// When the certificate should have been replaced. An unknown lifetime counts as a long one.
    pub fn due_s(&self) -> i64 {
        let lifetime_s = if self.lifetime_s > 0 { self.lifetime_s } else { i64::MAX };
        self.expires_s.saturating_sub(margin_s(lifetime_s))
    }
}

/// The certificates that an alert can be about: the server's that expires first, and the one of
/// each owner that is due first.
pub fn most_urgent(all: &[SeenCertificate]) -> Vec<SeenCertificate> {
    let of = |owner| all.iter().filter(move |one| one.owner() == owner);
    let urgent = [
        of(CertificateOwner::Server).min_by_key(|one| one.expires_s),
        of(CertificateOwner::Server).min_by_key(|one| one.due_s()),
        of(CertificateOwner::Client).min_by_key(|one| one.due_s()),
    ];
    let mut urgent = Vec::from_iter(urgent.into_iter().flatten().cloned());
    urgent.dedup();
    urgent
}

/// When the first certificate of a server expires.
pub fn first_expiry_s(all: &[SeenCertificate]) -> Option<i64> {
    let of_servers = all.iter().filter(|one| one.owner() == CertificateOwner::Server);
    of_servers.map(|one| one.expires_s).min()
}
