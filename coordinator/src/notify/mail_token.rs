//! Gets the OAuth 2 tokens with which a coordinator logs in to a mail server (XOAUTH2), or to a
//! source of metrics.
//!
//! A token is kept until shortly before it expires, or until a request with it fails.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use probity_rpc::redact::Redactor;
use serde_json::Value;

use super::failure::Failure;
use super::http_endpoint::{self, HttpEndpoint, parse_url};
use super::refresh_token::RefreshToken;
use crate::egress::encode;

/// Maximum number of idle accounts, and of the tokens of one account.
const TOKENS_MAX: usize = 256;
/// A token is not used in its last minutes.
const MARGIN: Duration = Duration::from_secs(300);
/// The longest time for which a token is kept.
const KEPT_MAX: Duration = Duration::from_secs(3_600);

/// A request for a token.
pub(crate) struct TokenRequest {
    pub(crate) endpoint: HttpEndpoint,
    /// The encoded form, which contains the client's secret.
    pub(crate) form: String,
    /// Names the issuer, the client, and the secret with the refresh token.
    pub(crate) account: String,
    /// The content of that secret. Empty: the client asks in its own name.
    pub(crate) refresh_token: String,
}

impl TokenRequest {
    fn form_with(&self, refresh_token: &str) -> String {
        match refresh_token {
            "" => self.form.clone(),
            token => format!("{}&refresh_token={}", self.form, encode(token)),
        }
    }

    fn key(&self) -> String {
        self.form_with(&self.refresh_token)
    }
}

struct Account {
    /// The tokens with the ends of their use, by their requests.
    tokens: HashMap<String, (String, Instant)>,
    refresh: RefreshToken,
}

/// An account makes one request at a time, because a refresh token may work only once.
type SharedAccount = Arc<tokio::sync::Mutex<Account>>;

/// The tokens of all accounts. The default has no directory, and is only for requests without a
/// refresh token.
#[derive(Clone, Default)]
pub(crate) struct Tokens {
    data_dir: PathBuf,
    accounts: Arc<Mutex<HashMap<String, SharedAccount>>>,
}

/// Debug output must not show the tokens.
impl std::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tokens").finish_non_exhaustive()
    }
}

impl Tokens {
    pub(crate) fn new(data_dir: &Path) -> Tokens {
        Tokens { data_dir: data_dir.to_owned(), accounts: Arc::default() }
    }

    fn account(&self, name: &str) -> SharedAccount {
        let mut accounts = self.accounts.lock().unwrap_or_else(PoisonError::into_inner);
        if accounts.len() > TOKENS_MAX {
            accounts.retain(|_, account| Arc::strong_count(account) > 1);
        }
        let new = || {
            let refresh = RefreshToken::new(&self.data_dir, name);
            Arc::new(Account { tokens: HashMap::new(), refresh }.into())
        };
        accounts.entry(name.to_owned()).or_insert_with(new).clone()
    }

    /// Returns an access token. All tokens that it uses are added to `hidden`.
    pub(crate) async fn get(
        &self,
        request: &TokenRequest,
        hidden: &Redactor,
    ) -> Result<String, String> {
        let mut account = self.account(&request.account).lock_owned().await;
        let token = match account.tokens.get(&request.key()) {
            Some((token, until)) if Instant::now() < *until => Ok(token.clone()),
            Some(_) | None => account.renew(request, hidden).await,
        };
        account.refresh.store().await;
        let token = token.map_err(|e| format!("tokenUrl gave no token: {}", e.text))?;
        hidden.add(&token);
        Ok(token)
    }

    pub(crate) async fn forget(&self, request: &TokenRequest) {
        self.account(&request.account).lock().await.tokens.remove(&request.key());
    }
}

impl Account {
    async fn renew(
        &mut self,
        request: &TokenRequest,
        hidden: &Redactor,
    ) -> Result<String, Failure> {
        let secret = &request.refresh_token;
        let newest = self.refresh.successor_of(secret).await.unwrap_or_else(|| secret.clone());
        hidden.add(&newest);
        let answer = fetch(request, &newest).await?;
        let text = |name: &str| answer[name].as_str().filter(|text| !text.is_empty());
        if let Some(next) = text("refresh_token")
            && !secret.is_empty()
            && next != newest
        {
            self.refresh.replace(secret, next);
        }
        let token =
            text("access_token").ok_or_else(|| "the answer has no access_token".to_owned())?;
        let seconds = answer["expires_in"].as_u64().or_else(|| text("expires_in")?.parse().ok());
        let life = Duration::from_secs(seconds.unwrap_or(0));
        let kept = life.saturating_sub(MARGIN.min(life / 2)).min(KEPT_MAX);
        if self.tokens.len() >= TOKENS_MAX {
            self.tokens.clear();
        }
        self.tokens.insert(request.key(), (token.to_owned(), Instant::now() + kept));
        Ok(token.to_owned())
    }
}

/// Returns the answer of the issuer.
async fn fetch(token: &TokenRequest, refresh_token: &str) -> Result<Value, Failure> {
    let url = parse_url(&token.endpoint.url)?;
    let request = token.endpoint.request(reqwest::Method::POST, url).await?;
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    let response = http_endpoint::execute(request.body(token.form_with(refresh_token))).await?;
    http_endpoint::json(response).await
}
