//! Says how long before its end a certificate should have been replaced.
//!
//! Automatic renewal happens when a half or a third of the lifetime is left. So a certificate of
//! six days is healthy with two days left, while one of a year is not.

/// The default of `minDays` in a `tls` probe. It leaves a person time to renew the certificate.
pub const DEFAULT_DAYS: u32 = 14;

/// The remaining validity below which a certificate needs attention: [`DEFAULT_DAYS`], or a quarter
/// of the lifetime if that is less.
pub fn margin_s(lifetime_s: i64) -> i64 {
    (lifetime_s / 4).clamp(0, i64::from(DEFAULT_DAYS) * 86_400)
}
