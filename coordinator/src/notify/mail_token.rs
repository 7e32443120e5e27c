//! Gets the OAuth 2 tokens with which a coordinator logs in to a mail server (XOAUTH2).
//!
//! A token is kept until shortly before it expires, or until a mail with it fails.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::failure::Failure;
use super::http_endpoint::{self, HttpEndpoint, parse_url};

/// Maximum number of cached tokens.
const TOKENS_MAX: usize = 256;
/// A token is not used in its last minutes.
const MARGIN: Duration = Duration::from_secs(300);
/// The longest time for which a token is kept.
const KEPT_MAX: Duration = Duration::from_secs(3_600);

/// A request for a token.
pub(super) struct TokenRequest {
    pub(super) endpoint: HttpEndpoint,
    /// The encoded form, which contains the client's secret.
    pub(super) form: String,
}

impl TokenRequest {
    fn key(&self) -> String {
        format!("{}\n{}", self.endpoint.url, self.form)
    }
}

/// The tokens with the ends of their use, by their requests.
#[derive(Clone, Default)]
pub(super) struct Tokens(Arc<Mutex<HashMap<String, (String, Instant)>>>);

/// Debug output must not show the tokens.
impl std::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tokens").finish_non_exhaustive()
    }
}

impl Tokens {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, (String, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) async fn get(&self, request: &TokenRequest) -> Result<String, String> {
        let known = self.lock().get(&request.key()).cloned();
        if let Some((token, _)) = known.filter(|(_, until)| Instant::now() < *until) {
            return Ok(token);
        }
        let fetched = fetch(request).await;
        let (token, life) = fetched.map_err(|e| format!("tokenUrl gave no token: {}", e.text))?;
        let until = Instant::now() + life.saturating_sub(MARGIN).min(KEPT_MAX);
        let mut tokens = self.lock();
        if tokens.len() >= TOKENS_MAX {
            tokens.clear();
        }
        tokens.insert(request.key(), (token.clone(), until));
        Ok(token)
    }

    pub(super) fn forget(&self, request: &TokenRequest) {
        self.lock().remove(&request.key());
    }
}

/// Returns a new token and its lifetime.
async fn fetch(token: &TokenRequest) -> Result<(String, Duration), Failure> {
    let url = parse_url(&token.endpoint.url)?;
    let request = token.endpoint.request(reqwest::Method::POST, url).await?;
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    let response = http_endpoint::execute(request.body(token.form.clone())).await?;
    let answer = http_endpoint::json(response).await?;
    let token = answer["access_token"].as_str().filter(|token| !token.is_empty());
    let token = token.ok_or_else(|| "the answer has no access_token".to_owned())?;
    Ok((token.to_owned(), Duration::from_secs(answer["expires_in"].as_u64().unwrap_or(0))))
}
