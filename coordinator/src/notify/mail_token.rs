//! Gets the OAuth 2 tokens with which a coordinator logs in to a mail server (XOAUTH2), or to a
//! source of metrics.
//!
//! A token is kept until shortly before it expires, or until a request with it fails.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_proto::v1::Header;
use probity_rpc::oauth::{self, Grant};
use probity_rpc::redact::Redactor;

use super::failure::Failure;
use super::http_endpoint::{HttpEndpoint, JSON_BYTES_MAX, execute, parse_url, start_of};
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
    /// The fields of the form, without credentials.
    pub(crate) form: Vec<Header>,
    pub(crate) client_id: String,
    pub(crate) client_secret: String,
    /// Names the issuer, the client, and the secret with the refresh token.
    pub(crate) account: String,
    /// The content of that secret. Empty: the client asks in its own name.
    pub(crate) refresh_token: String,
}

impl TokenRequest {
    fn whole_form(&self, refresh_token: &str) -> String {
        encode_form(
            &oauth::with_credentials(&self.form, &self.client_id, &self.client_secret),
            refresh_token,
        )
    }

    fn key(&self) -> String {
        self.whole_form(&self.refresh_token)
    }
}

fn encode_form(form: &[Header], refresh_token: &str) -> String {
    let mut pairs: Vec<String> = form
        .iter()
        .map(|field| format!("{}={}", encode(&field.name), encode(&field.value)))
        .collect();
    if !refresh_token.is_empty() {
        pairs.push(format!("refresh_token={}", encode(refresh_token)));
    }
    pairs.join("&")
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
        let Grant { access_token, refresh_token, lifetime, .. } =
            fetch(request, &newest, hidden).await?;
        if let Some(next) = refresh_token
            && !secret.is_empty()
            && next != newest
        {
            self.refresh.replace(secret, &next);
        }
        let kept = lifetime.saturating_sub(MARGIN.min(lifetime / 2)).min(KEPT_MAX);
        if self.tokens.len() >= TOKENS_MAX {
            self.tokens.clear();
        }
        self.tokens.insert(request.key(), (access_token.clone(), Instant::now() + kept));
        Ok(access_token)
    }
}

/// Sends the credentials in the form, and after a refusal as HTTP Basic.
async fn fetch(
    token: &TokenRequest,
    refresh_token: &str,
    hidden: &Redactor,
) -> Result<Grant, Failure> {
    let post = async |form: String| {
        let url = parse_url(&token.endpoint.url)?;
        let request = token.endpoint.request(reqwest::Method::POST, url).await?;
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        Ok::<_, Failure>(request.header("accept", "application/json").body(form))
    };
    let mut response = match execute(post(token.whole_form(refresh_token)).await?).await {
        Err(first)
            if oauth::asks_for_other_place(first.status) && !token.client_secret.is_empty() =>
        {
            let [id, secret] = [&token.client_id, &token.client_secret].map(|text| encode(text));
            hidden.add(&STANDARD.encode(format!("{id}:{secret}")));
            let request = post(encode_form(&token.form, refresh_token)).await?;
            let answer = execute(request.basic_auth(id, Some(secret))).await;
            // Only an issuer that has recognised the client says what else is wrong.
            answer.map_err(|second| if first.status == 401 { second } else { first })?
        }
        answer => answer?,
    };
    let body = start_of(&mut response, JSON_BYTES_MAX).await;
    Ok(Grant::read(&body).map_err(|error| error.to_string())?)
}
