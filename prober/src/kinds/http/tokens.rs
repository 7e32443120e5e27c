//! Cached access tokens of OAuth 2.

use std::sync::Arc;
use std::time::Duration;

use probity_proto::v1::{HttpCheck, SeenCertificate};
use prost::Message;
use quick_cache::sync::Cache;
use tokio::time::Instant;

use super::step::Step;

/// Maximum number of tokens in the cache.
const TOKENS_MAX: usize = 2_048;
/// Status 403 usually means a missing permission, which a new token does not change. Issuers limit
/// or bill their tokens, so that status replaces a token only once in this time.
const REPLACEMENT_PAUSE: Duration = Duration::from_secs(60);

/// The cached tokens.
#[derive(Debug)]
pub(super) struct Tokens {
    tokens: Cache<TokenKey, Arc<Token>>,
    /// When status 403 has last replaced a token.
    replaced: Cache<TokenKey, Instant>,
}

/// An access token. The type has no `Debug`, so that logs cannot show it.
pub(super) struct Token {
    pub(super) secret: String,
    pub(super) until: Instant,
    /// The certificates of the token request. Each run reports them, so that alerts do not flap.
    pub(super) certificates: Vec<SeenCertificate>,
}

/// Identifies a token. One namespace never gets a token that was fetched with the secret of
/// another, and an issuer can bind a token to a client certificate.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct TokenKey(Vec<u8>);

impl TokenKey {
    /// `None` if the request does not use OAuth.
    pub(super) fn of(namespace: &str, check: &HttpCheck, step: Step<'_>) -> Option<TokenKey> {
        let credentials = step.auth?.oauth2()?;
        let mut key = format!("{namespace} ").into_bytes();
        key.extend(credentials.encode_length_delimited_to_vec());
        key.extend(check.token_tls(credentials, step.url).client_certificate_secret_ref.bytes());
        Some(TokenKey(key))
    }
}

impl Default for Tokens {
    fn default() -> Tokens {
        Tokens { tokens: Cache::new(TOKENS_MAX), replaced: Cache::new(TOKENS_MAX) }
    }
}

impl Tokens {
    /// The token, unless it is about to expire.
    pub(super) fn get(&self, key: &TokenKey) -> Option<Arc<Token>> {
        self.tokens.get(key).filter(|token| token.until > Instant::now())
    }

    pub(super) fn put(&self, key: TokenKey, token: Token) {
        self.tokens.insert(key, Arc::new(token));
    }

    /// Removes a token that the target rejected, so that the next request fetches a new one.
    pub(super) fn forget(&self, key: &TokenKey) {
        self.tokens.remove(key);
    }

    /// Removes a token after status 403, unless that has just happened. Returns whether it did.
    pub(super) fn forget_forbidden(&self, key: &TokenKey) -> bool {
        if self.replaced.get(key).is_some_and(|at| at.elapsed() < REPLACEMENT_PAUSE) {
            return false;
        }
        self.replaced.insert(key.clone(), Instant::now());
        self.forget(key);
        true
    }
}
