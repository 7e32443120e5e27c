//! Handles browser logins. A person either enters a token or logs in through the OpenID identity
//! provider. A browser with a client certificate needs no login.
//!
//! A browser without a credential sees the login form, but is not redirected. It stays at the
//! requested URL, and shows that page after the login. So a link in a notification still leads to
//! its incident.

use axum::extract::{Extension, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use probity_api::ErrorCode;
use probity_pages::Login;
use probity_server::listen::Link;
use probity_server::web::unauthenticated;
use serde::Deserialize;
use serde_json::json;
use tower_http::limit::RequestBodyLimitLayer;

use super::assets::{ASSETS, document};
use super::cookies::{cookie, credential, session, set_cookie, store_key, store_session};
use super::errors::error;
use super::packed::accepts;
use super::shared::Shared;
use crate::auth::admin_key::LINK_PATH;
use crate::auth::openid::{Attempt, describe_refusal, looks_like_jwt, looks_like_session};
use crate::auth::without_login::is_guest;

pub(super) const LOGIN: &str = "/login";
pub(super) const LOGOUT: &str = "/logout";
const BEGIN: &str = "/login/openid";
const CALLBACK: &str = "/login/callback";
/// The name of a cookie that is set when an OpenID login begins. The cookie proves that the same
/// browser begins and finishes the login.
const ATTEMPT: &str = "__Host-probity-attempt";
/// How long a person has to complete the login at the provider.
const ATTEMPT_S: u32 = 600;
/// Size limit for the body of a login request. The longest token fits.
const BODY_BYTES_MAX: usize = 17 * 1_024;
/// Length limit for the path that the browser returns to after a login. The path must fit into a
/// cookie.
const NEXT_BYTES_MAX: usize = 2_000;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route(LOGIN, get(show).post(log_in))
        .route(LOGOUT, post(|| async { (store_session(""), Json(json!({}))) }))
        .route(LINK_PATH, get(open_admin_link))
        .route(BEGIN, get(begin))
        .route(CALLBACK, get(finish))
        .layer(RequestBodyLimitLayer::new(BODY_BYTES_MAX))
}

/// Returns the URL that starts a login at the identity provider. After the login, the browser
/// returns to `next`.
fn provider_link(shared: &Shared, next: &str) -> Option<String> {
    shared.gate.login_provider()?;
    let base = &shared.operator.config.links.external_url;
    Some(format!("{base}{BEGIN}?next={}", URL_SAFE_NO_PAD.encode(next)))
}

/// Decodes the path that the browser returns to after a login. The result is always a path on this
/// server.
fn local_path(encoded: &str) -> String {
    let path = URL_SAFE_NO_PAD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let is_local = |path: &String| {
        let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
        is_plain && path.len() <= NEXT_BYTES_MAX && path.starts_with('/') && !path.starts_with("//")
    };
    path.filter(is_local).unwrap_or_else(|| "/".to_owned())
}

fn login_page(shared: &Shared, next: &str, problem: &str) -> Response {
    let provider = provider_link(shared, next);
    let login = Login { problem: problem.to_owned(), provider, ..Login::default() };
    let page = document(&shared.sub_path, probity_pages::login(&ASSETS, &login));
    (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, "Bearer")], page).into_response()
}

/// Refuses a request that has no valid credential. If a page's script sent the request, the
/// response omits the challenge that opens the browser's password dialog.
pub(super) fn refuse(request: &HeaderMap, why: &str) -> Response {
    if !request.contains_key("sec-fetch-site") {
        return unauthenticated(why);
    }
    let refusal = error(ErrorCode::Unauthenticated, why.to_owned());
    ([(header::WWW_AUTHENTICATE, "Bearer")], refusal).into_response()
}

/// Answers a request for `address` that has no valid credential. A browser is asked to log in, and
/// other clients are refused. `why` is `None` if the request had no credential at all.
pub(super) fn ask(
    shared: &Shared,
    request: &HeaderMap,
    address: &str,
    why: Option<&str>,
) -> Response {
    const WANTED: &str =
        "a token is required (`probity token create NAME` makes one), or a client certificate";
    if !accepts(request, header::ACCEPT, "text/html") {
        return refuse(request, why.unwrap_or(WANTED));
    }
    // Tokens of the identity provider are short-lived, so send the browser there for a new one.
    // While the person is still logged in at the provider, this needs no input.
    let has_expired = session(request)
        .is_some_and(|token| looks_like_jwt(&token) || looks_like_session(&token))
        && !request.contains_key(header::AUTHORIZATION);
    match provider_link(shared, address) {
        Some(link) if has_expired => (store_session(""), Redirect::to(&link)).into_response(),
        _ => login_page(shared, address, why.unwrap_or_default()),
    }
}

async fn show(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    request: HeaderMap,
) -> impl IntoResponse {
    let caller = shared.gate.page_caller(&link, credential(&request).as_deref()).await;
    let caller = caller.ok().flatten();
    let problem = match &shared.gate.without_login {
        Some(rules) if caller.as_ref().is_some_and(is_guest) => rules.way_in.clone(),
        Some(_) | None => String::new(),
    };
    let person = caller.map(|caller| caller.described());
    let provider = provider_link(&shared, "/").filter(|_| person.is_none());
    let has_session = session(&request).is_some();
    let login = Login { person, has_session, provider, problem };
    document(&shared.sub_path, probity_pages::login(&ASSETS, &login))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AdminLink {
    key: String,
}

/// Moves the admin key from the URL into a cookie.
async fn open_admin_link(
    State(shared): State<Shared>,
    Query(AdminLink { key }): Query<AdminLink>,
    request: HeaderMap,
) -> Response {
    let overview = Redirect::to(&shared.sub_path.join("/"));
    match &shared.gate.without_login {
        Some(rules) if rules.is_key(&key) => (store_key(&request, &key), overview).into_response(),
        Some(_) => {
            let why = "this is not the server's admin key: open the link that `probity up` prints";
            error(ErrorCode::Forbidden, why.to_owned())
        }
        None => overview.into_response(),
    }
}

#[derive(Deserialize)]
struct Token {
    token: String,
}

async fn log_in(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    request: HeaderMap,
    Json(Token { token }): Json<Token>,
) -> Response {
    let token = token.trim();
    match shared.gate.caller(&link, Some(&format!("Bearer {token}"))).await {
        Ok(Some(_)) if !token.contains(';') => {
            let stored = shared.gate.shorten_token(token).await;
            (store_session(&stored), Json(json!({}))).into_response()
        }
        Ok(_) => refuse(&request, "a token is required"),
        Err(why) => refuse(&request, &why.to_string()),
    }
}

/// Returns the URL to which the identity provider sends the browser after a login. If
/// `external_url` is not configured, the host name comes from the request's `Host` header. The
/// server's `Guard` has already checked that header.
fn callback_url(shared: &Shared, request: &HeaderMap) -> String {
    let host = request.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    match shared.operator.config.links.external_url.as_str() {
        "" => format!("https://{host}{CALLBACK}"),
        base => format!("{base}{CALLBACK}"),
    }
}

/// The URL query parameters of an OpenID login. The handler `begin` uses `next`, and the handler
/// `finish` uses the other fields.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Step {
    next: String,
    code: String,
    state: String,
    error: String,
    error_description: String,
}

async fn begin(
    State(shared): State<Shared>,
    Query(step): Query<Step>,
    request: HeaderMap,
) -> Response {
    let next = local_path(&step.next);
    let Some(provider) = shared.gate.login_provider() else {
        return login_page(&shared, &next, "openid.login is not set in coordinator.yaml");
    };
    let attempt = Attempt::new(callback_url(&shared, &request));
    match provider.authorization_url(&attempt).await {
        Ok(url) => {
            let mut cookies = HeaderMap::new();
            let value = format!("{}.{}", attempt.verifier, URL_SAFE_NO_PAD.encode(next));
            set_cookie(&mut cookies, ATTEMPT, &value, ATTEMPT_S);
            (cookies, Redirect::to(&url)).into_response()
        }
        Err(why) => login_page(&shared, &next, &why),
    }
}

async fn finish(
    State(shared): State<Shared>,
    Query(step): Query<Step>,
    request: HeaderMap,
) -> Response {
    let stored = cookie(&request, ATTEMPT).and_then(|value| value.split_once('.'));
    let (verifier, next) = stored.unwrap_or_default();
    let attempt =
        Attempt { verifier: verifier.to_owned(), callback_url: callback_url(&shared, &request) };
    let is_own = !verifier.is_empty() && step.state == attempt.state();
    let token = match shared.gate.login_provider().filter(|_| is_own) {
        None => Err("this login did not begin in this browser, or took too long".to_owned()),
        Some(_) if step.code.is_empty() => {
            let why = describe_refusal(&step.error, &step.error_description);
            Err(format!("the identity provider rejected the login: {why}"))
        }
        Some(provider) => match provider.redeem(&attempt, &step.code, &shared.secrets).await {
            Ok(user) => shared.gate.choose_credential(user).map_err(|why| why.to_string()),
            Err(why) => Err(why.to_string()),
        },
    };
    match token {
        Ok(token) => {
            let mut cookies = store_session(&token);
            set_cookie(&mut cookies, ATTEMPT, "", 0);
            (cookies, Redirect::to(&shared.sub_path.join(&local_path(next)))).into_response()
        }
        Err(why) => login_page(&shared, &local_path(next), &why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_returns_only_to_this_server() {
        let returned = |next: &str| local_path(&URL_SAFE_NO_PAD.encode(next));
        assert_eq!(returned("/incidents/shop/7?a=b"), "/incidents/shop/7?a=b");
        for foreign in ["https://evil.test", "//evil.test", "/\\evil.test", "/\t/evil.test", ""] {
            assert_eq!(returned(foreign), "/", "{foreign}");
        }
    }
}
