//! Authenticates users with OpenID Connect (Core 1.0, Discovery 1.0). A user presents a token from
//! an identity provider. A browser gets this token by logging in (`attempt.rs`). Other clients must
//! obtain the token themselves.
//!
//! The token must be a JWT (RFC 7519) with the configured issuer and audience. It must be signed
//! with RS256 or ES256 (RFC 7518, sections 3.3 and 3.4). The provider's key decides the algorithm,
//! never the token alone. One claim in the token lists the user's groups, and `coordinator.yaml`
//! maps the groups to roles. If the token of a browser's login lacks that claim, the coordinator
//! reads it from the provider's UserInfo endpoint, and the browser gets a session (`session.rs`).
//!
//! Signatures are verified with ring directly. The available JWT crates need either an RSA
//! implementation that has an open security advisory, or a build with cmake.

mod attempt;
mod config;
mod session;
#[cfg(test)]
mod tests;
mod token;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_error::{Context, Error};
use probity_proto::text::shorten;
use probity_rpc::access::Caller;
use probity_rpc::redact::Redactor;
use serde_json::Value;

use crate::egress::{Egress, attempt, encode, read_limited, request_error};
use crate::secrets::Secrets;
pub(crate) use attempt::Attempt;
pub(crate) use config::{OpenIdConfig, OpenIdFile};
pub(crate) use session::{Session, SessionError, looks_like_session};
#[cfg(feature = "fuzz")]
pub(crate) use token::fuzz;
pub(crate) use token::looks_like_jwt;
use token::{
    EMAIL_VERIFIED, Key, check_claims, find_claim, has_unverified_address, reduce_claims,
    split_token,
};

/// Size limit for a document from the provider, in bytes.
const DOCUMENT_BYTES_MAX: usize = 256 * 1024;
/// Length limit for a provider's explanation of a refusal, which pages and the log show.
const REFUSAL_CHARS_MAX: usize = 400;
/// Maximum number of keys that are kept. A provider usually rotates only a few.
const KEYS_MAX: usize = 64;
/// How long keys are used before they are fetched again.
const KEYS_KEPT: Duration = Duration::from_secs(3_600);
/// Minimum time between two fetches of the keys. An unknown key id causes a fetch, and anyone can
/// send invented key ids.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(30);
/// The time-out of a request to the provider.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of logins that are completed at the same time. Each login brings a code, which
/// the coordinator exchanges for a token at the identity provider. Anyone can send fake codes, so
/// without a limit an attacker could cause any number of these requests.
const EXCHANGES_MAX: usize = 16;

#[derive(Debug, Default)]
struct Keys {
    /// The provider's discovery document, which gave the URL of the keys.
    discovery: Value,
    keys: Vec<(String, Key)>,
    /// When the last fetch of the keys was tried. `fetched_at` is the time of the last successful
    /// fetch.
    tried_at: Option<Instant>,
    fetched_at: Option<Instant>,
    /// Why the last fetch failed.
    failure: Option<String>,
}

impl Keys {
    /// Returns the key with this id. If `id` is empty and there is only one key, returns that key.
    /// Also returns whether the keys should be fetched again.
    fn find(&self, id: &str) -> (Option<Key>, bool) {
        let found = match self.keys.as_slice() {
            [(_, only)] if id.is_empty() => Some(only.clone()),
            keys => {
                keys.iter().find(|(kid, _)| kid == id && !id.is_empty()).map(|(_, key)| key.clone())
            }
        };
        (found, self.fetched_at.is_none_or(|at| at.elapsed() >= KEYS_KEPT))
    }
}

/// A user whom the provider has identified.
#[derive(Debug)]
pub(crate) struct Identity {
    /// The claims that a session needs.
    pub(crate) claims: Value,
    /// The provider's token, if coordinators find the same caller in it.
    pub(crate) token: Option<String>,
}

/// Why UserInfo does not yield the claim that an ID token lacks.
#[derive(Debug, thiserror::Error)]
enum UserInfoError {
    #[error("UserInfo is unavailable: {0}")]
    Unavailable(String),
    #[error("UserInfo describes another user (sub)")]
    OtherUser,
    #[error(
        "UserInfo lacks it too: add the claim at the provider, or check openid.rolesClaim and \
         openid.login.scopes"
    )]
    NoClaim,
}

/// A client for an OpenID Connect identity provider. It caches the provider's public keys, and uses
/// them to verify users' tokens.
#[derive(Debug)]
pub(crate) struct OpenId {
    config: OpenIdConfig,
    client: reqwest::Client,
    keys: Mutex<Keys>,
    /// The task that fetches keys holds this lock, so only one fetch runs at a time. Another task
    /// does not wait for the lock if the key that it needs is already cached.
    fetching: Arc<tokio::sync::Mutex<()>>,
    exchanges: tokio::sync::Semaphore,
}

impl OpenId {
    pub(crate) fn new(config: OpenIdConfig, egress: &Egress) -> Result<OpenId, Error> {
        let client = egress
            .own_client()?
            .timeout(TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .map_err(request_error)?;
        let exchanges = tokio::sync::Semaphore::new(EXCHANGES_MAX);
        Ok(OpenId { config, client, keys: Mutex::default(), fetching: Arc::default(), exchanges })
    }

    pub(crate) fn offers_login(&self) -> bool {
        self.config.login.is_some()
    }

    /// Whether operators who log in here may change resources on the web pages.
    pub(super) fn lets_change_resources(&self) -> bool {
        self.config.login.as_ref().is_some_and(|login| login.change_resources)
    }

    /// Returns the URL of the identity provider's login page, with the parameters for this login
    /// attempt. Fails if the provider's discovery document is unavailable or lacks a usable URL.
    pub(crate) async fn authorization_url(
        self: &Arc<Self>,
        attempt: &Attempt,
    ) -> Result<String, String> {
        let endpoint = self.endpoint("authorization_endpoint").await?;
        let scopes = self.config.login.iter().flat_map(|login| &login.scopes);
        let scope = scopes.fold("openid".to_owned(), |all, scope| all + " " + scope);
        Ok(attempt.authorization_url(endpoint, &self.config.audience, &scope))
    }

    /// Exchanges the code of a login for an ID token, and verifies the token.
    pub(crate) async fn redeem(
        self: &Arc<Self>,
        attempt: &Attempt,
        code: &str,
        secrets: &Secrets,
    ) -> Result<Identity, Error> {
        let _turn =
            self.exchanges.try_acquire().map_err(|_| "too many concurrent logins: try again")?;
        let (url, client) = (self.endpoint("token_endpoint").await?, &self.config.audience);
        let public_client = self.config.client_secret().is_none().then_some(client.as_str());
        let body = attempt.token_request(public_client, code);
        let mut request = self.client.post(url.clone()).body(body);
        request = request.header("content-type", "application/x-www-form-urlencoded");
        let hidden = Redactor::default();
        if let Some(name) = self.config.client_secret() {
            let secret = secrets.read(name).await.map_err(|error| {
                tracing::warn!(
                    error = error.to_string(),
                    "could not read openid.login.clientSecret"
                );
                "the coordinator cannot read its client secret"
            })?;
            hidden.add(&secret);
            request = request.basic_auth(encode(client), Some(encode(&secret)));
        }
        let answer = read_json(url.as_str(), request, &hidden).await.inspect_err(|error| {
            tracing::warn!(
                error = error.to_string(),
                "could not exchange the code of a login for a token"
            );
        })?;
        let token = answer["id_token"].as_str().ok_or("the provider sent no ID token")?;
        let now_s = jiff::Timestamp::now().as_second();
        self.caller(token, now_s, String::new()).await?;
        let mut claims = split_token(token).map(|parts| parts.claims).unwrap_or_default();
        if claims["nonce"] != attempt.nonce() {
            return Err("the token belongs to another login".into());
        }
        let claim = &self.config.roles_claim;
        let has_groups = find_claim(&claims, claim).is_some();
        if !has_groups {
            let added = self.add_groups(&mut claims, answer["access_token"].as_str()).await;
            added.map_err(|why| {
                Error::new(format!("the ID token has no claim {claim:?}, and {why}"), why)
            })?;
        }
        let Caller { name, grants, .. } =
            check_claims(&self.config, &claims, now_s, String::new())?;
        if has_unverified_address(&self.config, &claims) {
            return Err(format!(
                "the e-mail address of {name} is not verified, so it gets no role: verify it at \
                 the identity provider"
            )
            .into());
        }
        if grants.is_empty() {
            return Err(format!(
                "{name} is in no group that openid.roles names (the groups come from the claim \
                 {claim:?})"
            )
            .into());
        }
        let is_usable = has_groups && looks_like_jwt(token);
        let token = if is_usable { Some(token.to_owned()) } else { None };
        Ok(Identity { claims: reduce_claims(&self.config, &claims), token })
    }

    /// Copies the groups from the UserInfo endpoint (Core 1.0, section 5.3) into `claims`.
    async fn add_groups(
        self: &Arc<Self>,
        claims: &mut Value,
        access_token: Option<&str>,
    ) -> Result<(), UserInfoError> {
        let url = self.endpoint("userinfo_endpoint").await.map_err(UserInfoError::Unavailable)?;
        let Some(access_token) = access_token else {
            return Err(UserInfoError::Unavailable("the provider sent no access token".to_owned()));
        };
        let hidden = Redactor::default();
        hidden.add(access_token);
        let request = self.client.get(url.clone()).bearer_auth(access_token);
        let info = read_json(url.as_str(), request, &hidden).await.map_err(|error| {
            tracing::warn!(error = error.to_string(), "could not read the UserInfo of a login");
            UserInfoError::Unavailable(error.to_string())
        })?;
        if !info["sub"].is_string() || info["sub"] != claims["sub"] {
            return Err(UserInfoError::OtherUser);
        }
        let claim = &self.config.roles_claim;
        claims[claim] = find_claim(&info, claim).ok_or(UserInfoError::NoClaim)?.clone();
        if has_unverified_address(&self.config, &info) {
            claims[EMAIL_VERIFIED] = false.into();
        }
        Ok(())
    }

    /// Identifies the user of a token from the login form. `None` if the token is not valid.
    pub(crate) async fn identify(self: &Arc<Self>, token: &str, now_s: i64) -> Option<Identity> {
        self.caller(token, now_s, String::new()).await.ok()?;
        let claims = reduce_claims(&self.config, &split_token(token)?.claims);
        Some(Identity { claims, token: Some(token.to_owned()) })
    }

    /// Returns the URL in the field `name` of the provider's discovery document.
    async fn endpoint(self: &Arc<Self>, name: &str) -> Result<reqwest::Url, String> {
        // The document is fetched and kept together with the keys.
        let _ = self.key("").await;
        let (keys, issuer) = (self.lock_keys(), &self.config.issuer);
        let url = keys.discovery[name].as_str().and_then(|url| self.config.endpoint(url));
        url.ok_or_else(|| match &keys.failure {
            Some(why) => format!("cannot reach {issuer}: {why}"),
            None => format!("the discovery document of {issuer} has no https URL in {name}"),
        })
    }

    /// Verifies a token, and returns the caller that it belongs to. The error text is meant for a
    /// person, and does not include the token.
    pub(crate) async fn caller(
        self: &Arc<Self>,
        token: &str,
        now_s: i64,
        origin: String,
    ) -> Result<Caller, String> {
        let parts = split_token(token).ok_or("the token is not a signed JWT")?;
        let key = self.key(&parts.key_id).await?;
        // The key decides the algorithm. A token that names another one (none, or HS256 with a
        // public key) is forged.
        if parts.algorithm != key.algorithm() {
            return Err(format!(
                "the token names algorithm {:?}, but its key uses {}",
                parts.algorithm,
                key.algorithm()
            ));
        }
        if !key.verifies(parts.message.as_bytes(), &parts.signature) {
            return Err("the signature of the token is not valid".to_owned());
        }
        check_claims(&self.config, &parts.claims, now_s, origin)
    }

    /// Returns the caller of a session. Like a token, it fails after its expiry.
    pub(crate) fn session_caller(
        &self,
        session: &Session,
        now_s: i64,
        origin: String,
    ) -> Result<Caller, SessionError> {
        check_claims(&self.config, &session.claims, now_s, origin).map_err(SessionError::Claims)
    }

    fn lock_keys(&self) -> MutexGuard<'_, Keys> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn key(self: &Arc<Self>, id: &str) -> Result<Key, String> {
        let (found, expired) = self.lock_keys().find(id);
        let fetching = match (&found, expired) {
            (Some(key), false) => return Ok(key.clone()),
            // An old key is better than none: one task fetches the new keys, the others use the old
            // one.
            (Some(key), true) => match self.fetching.clone().try_lock_owned() {
                Ok(fetching) => fetching,
                Err(_) => return Ok(key.clone()),
            },
            // One task fetches the keys, the others wait for the result.
            (None, _) => self.fetching.clone().lock_owned().await,
        };
        let openid = self.clone();
        // The fetch goes on if its caller disconnects. A cancelled fetch would not set `tried_at`,
        // so any client could cause an endless series of requests to the provider.
        let refresh = tokio::spawn(async move {
            openid.refresh().await;
            drop(fetching);
        });
        let _ = refresh.await;
        let keys = self.lock_keys();
        keys.find(id).0.ok_or_else(|| match &keys.failure {
            Some(why) => format!("cannot fetch the keys of {}: {why}", self.config.issuer),
            None => format!("{} has no key {id:?}", self.config.issuer),
        })
    }

    /// Fetches the keys, unless a fetch was tried a moment ago. If the fetch fails, the old keys
    /// stay valid, because the provider may be down for a while.
    async fn refresh(&self) {
        if self.lock_keys().tried_at.is_some_and(|at| at.elapsed() < FETCH_INTERVAL_MIN) {
            return;
        }
        let fetched = self.fetch().await;
        let mut cached = self.lock_keys();
        cached.tried_at = Some(Instant::now());
        match fetched {
            Ok((discovery, keys)) => {
                cached.discovery = discovery;
                (cached.keys, cached.fetched_at, cached.failure) = (keys, cached.tried_at, None);
            }
            Err(why) => {
                tracing::warn!(
                    issuer = self.config.issuer,
                    why = why.to_string(),
                    "could not fetch the keys of the identity provider"
                );
                cached.failure = Some(why.to_string());
            }
        }
    }

    /// Fetches the discovery document, then the keys.
    async fn fetch(&self) -> Result<(Value, Vec<(String, Key)>), Error> {
        let issuer = self.config.issuer.trim_end_matches('/');
        let discovery =
            self.document(&format!("{issuer}/.well-known/openid-configuration")).await?;
        if discovery["issuer"].as_str() != Some(&self.config.issuer) {
            return Err(
                format!("its discovery document names issuer {}", discovery["issuer"]).into()
            );
        }
        let uri = discovery["jwks_uri"].as_str().ok_or("its discovery document has no jwks_uri")?;
        if self.config.endpoint(uri).is_none() {
            return Err(format!("its jwks_uri {uri:?} is not an https URL").into());
        }
        let document = self.document(uri).await?;
        let keys =
            document["keys"].as_array().ok_or("its key document is not a JSON Web Key Set")?;
        Ok((discovery, keys.iter().filter_map(Key::read).take(KEYS_MAX).collect()))
    }

    async fn document(&self, url: &str) -> Result<Value, Error> {
        read_json(url, self.client.get(url), &Redactor::default()).await
    }
}

/// Joins the code and the description of a provider's error (RFC 6749, section 5.2).
pub(crate) fn describe_refusal(code: &str, description: &str) -> String {
    let separator = if description.is_empty() { "" } else { ": " };
    shorten(&format!("{code}{separator}{description}"), REFUSAL_CHARS_MAX).to_string()
}

/// Sends a request, and parses the answer. An error quotes the provider's explanation, without the
/// secrets in `hidden`.
async fn read_json(
    url: &str,
    request: reqwest::RequestBuilder,
    hidden: &Redactor,
) -> Result<Value, Error> {
    let read = async {
        let response = request.send().await.map_err(request_error)?;
        Ok::<_, Error>((response.status(), read_body(url, response).await))
    };
    let (status, answer) = attempt("identity provider", read).await?;
    if status.is_success() {
        return answer;
    }
    let answer = answer.unwrap_or_default();
    let [code, description] = ["error", "error_description"]
        .map(|name| hidden.text(answer[name].as_str().unwrap_or_default().to_owned()));
    if code.is_empty() {
        return Err(format!("{url} returned {status}").into());
    }
    Err(format!("{url} returned {status} ({})", describe_refusal(&code, &description)).into())
}

async fn read_body(url: &str, mut response: reqwest::Response) -> Result<Value, Error> {
    let read = read_limited(&mut response, DOCUMENT_BYTES_MAX).await;
    let Some(bytes) = read.map_err(request_error)? else {
        return Err(format!("{url} has more than {DOCUMENT_BYTES_MAX} bytes").into());
    };
    serde_json::from_slice(&bytes).context(format_args!("{url}"))
}
