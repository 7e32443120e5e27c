//! Signs webhook requests, so that the receiver can verify the sender. The format is that of
//! Standard Webhooks (<https://www.standardwebhooks.com>).
//!
//! The signature covers the id, the time and the body, so an attacker cannot replay a request much
//! later. A signature of only the body (`X-Hub-Signature-256`) does not prevent that. Most
//! languages have a library that verifies Standard Webhooks signatures.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::hmac;

/// The lengths of keys that Standard Webhooks allows.
const KEY_BYTES: std::ops::RangeInclusive<usize> = 24..=64;

/// The keys that sign a request. During a key rotation, there are two.
#[derive(Debug, Clone, Default)]
pub(super) struct SigningKeys(Vec<hmac::Key>);

impl SigningKeys {
    /// Reads a secret, which has one key on each line. The error does not contain the secret.
    pub(super) fn parse(secret: &str) -> Result<SigningKeys, String> {
        let key = |line: &str| {
            let bytes = STANDARD.decode(line.trim().trim_start_matches("whsec_")).ok()?;
            KEY_BYTES.contains(&bytes.len()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
        };
        let lines = secret.lines().filter(|line| !line.trim().is_empty());
        match lines.map(key).collect::<Option<Vec<_>>>() {
            Some(keys) if !keys.is_empty() => Ok(SigningKeys(keys)),
            Some(_) | None => {
                Err("the secret of hmac is not a key: expected whsec_ and then 24 to \
                                   64 bytes in base64, as from `openssl rand -base64 32`"
                    .to_owned())
            }
        }
    }

    /// Returns the headers for a request that is sent at `time`, in seconds since 1970. Without
    /// keys, there are none.
    pub(super) fn headers(&self, id: &str, time: u64, body: &str) -> Vec<(&'static str, String)> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let signed = format!("{id}.{time}.{body}");
        let sign = |key| format!("v1,{}", STANDARD.encode(hmac::sign(key, signed.as_bytes())));
        vec![
            ("webhook-id", id.to_owned()),
            ("webhook-timestamp", time.to_string()),
            ("webhook-signature", self.0.iter().map(sign).collect::<Vec<_>>().join(" ")),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_is_that_of_the_specification() {
        // The example of the specification.
        let keys = SigningKeys::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").expect("a key");
        let headers =
            keys.headers("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(headers[2].1, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn secret_that_is_not_a_key_is_refused() {
        for secret in ["", "hunter2", "whsec_c2hvcnQ=", "not base64 but long enough for a key!"] {
            let error = SigningKeys::parse(secret).expect_err(secret);
            assert!(error.contains("openssl rand") && !error.contains("hunter2"), "{error}");
        }
    }
}
