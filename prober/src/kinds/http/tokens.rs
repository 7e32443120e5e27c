//! Cached access tokens of OAuth 2.

use std::sync::Arc;

use probity_proto::v1::{HttpAuth, OAuth2ClientCredentials, http_auth};
use prost::Message;
use tokio::time::Instant;

use crate::cache::Cache;

/// Maximum number of tokens in one generation of the cache. The cache keeps two generations: a
/// young one and an old one.
const TOKENS_MAX: usize = 1_024;

/// Cached tokens, by namespace and encoded credentials.
#[derive(Debug)]
pub(super) struct Tokens(pub(super) Cache<Vec<u8>, Arc<Token>>);

/// An access token. The type has no `Debug`, so that logs cannot show it.
pub(super) struct Token {
    pub(super) secret: String,
    pub(super) until: Instant,
}

impl Default for Tokens {
    fn default() -> Tokens {
        Tokens(Cache::new(TOKENS_MAX))
    }
}

impl Tokens {
    /// Whether a request would use the token of an earlier one.
    pub(super) fn has(&self, namespace: &str, auth: Option<&HttpAuth>) -> bool {
        let Some(HttpAuth { auth: Some(http_auth::Auth::Oauth2(credentials)) }) = auth else {
            return false;
        };
        self.0.get(&cache_key(namespace, credentials)).is_some_and(|t| t.until > Instant::now())
    }

    /// Removes a token that the target rejected, so that the next request fetches a new one.
    pub(super) fn forget(&self, namespace: &str, auth: Option<&HttpAuth>) {
        if let Some(http_auth::Auth::Oauth2(credentials)) = auth.and_then(|a| a.auth.as_ref()) {
            self.0.remove(&cache_key(namespace, credentials));
        }
    }
}

/// The cache key of a token. The key contains the namespace, so that one namespace never gets a
/// token that was fetched with another namespace's secret.
pub(super) fn cache_key(namespace: &str, credentials: &OAuth2ClientCredentials) -> Vec<u8> {
    let mut key = format!("{namespace} ").into_bytes();
    key.extend(credentials.encode_to_vec());
    key
}
