//! One login at the identity provider: the authorization code flow with PKCE (RFC 7636).
//!
//! The browser keeps one random secret, the verifier, in a cookie. The `state` parameter, the nonce
//! and the challenge are different hashes of the verifier. So the coordinator stores nothing, and
//! any member can finish a login.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::Url;
use ring::digest::{SHA256, digest};

/// A login that a browser has begun.
pub(crate) struct Attempt {
    pub(crate) verifier: String,
    /// Where the provider sends the browser afterwards.
    pub(crate) callback_url: String,
}

impl Attempt {
    pub(crate) fn new(callback_url: String) -> Attempt {
        Attempt { verifier: URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>()), callback_url }
    }

    fn hash(&self, purpose: &str) -> String {
        URL_SAFE_NO_PAD.encode(digest(&SHA256, format!("{purpose}{}", self.verifier).as_bytes()))
    }

    /// The `state` parameter, which the provider's answer must repeat.
    pub(crate) fn state(&self) -> String {
        self.hash("state ")
    }

    /// The nonce, which the ID token must repeat.
    pub(super) fn nonce(&self) -> String {
        self.hash("nonce ")
    }

    /// The address at which the person logs in.
    pub(super) fn authorization_url(&self, mut endpoint: Url, client: &str, scope: &str) -> String {
        endpoint.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", client),
            ("redirect_uri", &self.callback_url),
            ("scope", scope),
            ("state", &self.state()),
            ("nonce", &self.nonce()),
            ("code_challenge", &self.hash("")),
            ("code_challenge_method", "S256"),
        ]);
        endpoint.into()
    }

    /// The body of the request that exchanges the code for a token. Only a client without a secret
    /// names itself here: Okta counts an id beside Basic authentication as a second credential.
    pub(super) fn token_request(&self, public_client: Option<&str>, code: &str) -> String {
        let fields = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &self.callback_url),
            ("code_verifier", &self.verifier),
        ];
        let fields = fields.into_iter().chain(public_client.map(|id| ("client_id", id)));
        let pairs = fields.map(|(name, value)| format!("{name}={}", crate::egress::encode(value)));
        pairs.collect::<Vec<_>>().join("&")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn challenge_is_that_of_the_example_in_rfc_7636() {
        let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk".to_owned();
        let attempt = Attempt { verifier, callback_url: String::new() };
        assert_eq!(attempt.hash(""), "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }
}
