//! Compares the secret that a receiver's webhook shows with the right one.

use ring::hmac;

/// Compares two texts in constant time, so that the timing does not reveal where they differ.
pub(super) fn are_equal(shown: &str, right: &str) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA256, right.as_bytes());
    hmac::verify(&key, shown.as_bytes(), hmac::sign(&key, right.as_bytes()).as_ref()).is_ok()
}
