//! Fetches OAuth 2 access tokens with client credentials (RFC 6749, section 4.4), and keeps them
//! until shortly before they expire.
//!
//! The token server is not the target. So its failures have the reason `auth_error`, in the phase
//! `auth`.
//!
//! The crate oauth2 is not used, because it would save little code. Fetching a token takes one
//! request, which uses the connection code and the limits of HTTP probes.

use std::sync::Arc;
use std::time::Duration;

use probity_proto::v1::{
    Header, HttpCheck, HttpExpect, OAuth2ClientCredentials, Reason, TlsOptions,
};
use serde::Deserialize;
use tokio::time::Instant;

use super::request::{Content, Draft};
use super::step::{Shared, Step};
use super::tokens::{Token, Tokens, cache_key};
use super::{assert, connect, url};
use crate::run::capture::Captures;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure};

/// Maximum size of a token response. A real one has a few hundred bytes.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;
/// The lifetime of a token if the server does not name it.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(300);
/// A token is renewed this long before it expires, so that it does not expire on its way to the
/// target.
const RENEWAL_MARGIN: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Answer {
    access_token: String,
    token_type: Option<String>,
    /// A number of seconds. Microsoft Entra ID writes it as a string.
    expires_in: Option<serde_json::Value>,
}

/// Returns a cached or new token for these credentials.
pub(super) async fn token(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    credentials: &OAuth2ClientCredentials,
) -> Result<String, Failure> {
    let tokens = &attempt.context.states.get::<Tokens>().0;
    let key = cache_key(attempt.namespace, credentials);
    if let Some(token) = tokens.get(&key).filter(|t| t.until > Instant::now()) {
        attempt.hidden.add(&token.secret);
        return Ok(token.secret.clone());
    }
    let uri = url::parse(&credentials.token_url).ok();
    let host = uri.as_ref().and_then(http::Uri::host).unwrap_or_default();
    let secret = attempt.secret(&credentials.client_secret_ref, host).await?;
    let before = attempt.phases.alias(Some("auth"));
    let (peer, facts) = (attempt.peer.clone(), attempt.facts.clone());
    let oddities = attempt.oddities.clone();
    let answered = fetch(attempt, shared, credentials, &secret).await;
    // Restore the peer and the facts: `fetch` has replaced them with those of the token server.
    (attempt.peer, attempt.facts, attempt.oddities) = (peer, facts, oddities);
    attempt.phases.alias(before);
    let token = answered.map_err(|f| match f.reason as i32 {
        // Failures on this host, such as a forbidden address or a missing secret, keep their
        // reason.
        100.. => f,
        _ => Failure::new(
            Reason::AuthError,
            format!("no token from {}: {}", credentials.token_url, f.message),
        ),
    })?;
    attempt.hidden.add(&token.secret);
    let value = token.secret.clone();
    tokens.put(key, Arc::new(token));
    Ok(value)
}

async fn fetch(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    credentials: &OAuth2ClientCredentials,
    secret: &str,
) -> Result<Token, Failure> {
    let wrong = |message: String| Failure::new(Reason::AuthError, message);
    let uri = url::parse_http(&credentials.token_url).map_err(wrong)?;
    let mut form =
        vec![Header { name: "grant_type".to_owned(), value: "client_credentials".to_owned() }];
    if !credentials.scopes.is_empty() {
        form.push(Header { name: "scope".to_owned(), value: credentials.scopes.join(" ") });
    }
    form.retain(|default| credentials.parameters.iter().all(|own| own.name != default.name));
    form.extend(credentials.parameters.iter().cloned());
    let headers = [Header { name: "Accept".to_owned(), value: "application/json".to_owned() }];
    let expect = HttpExpect::default();
    let step = Step {
        url: &credentials.token_url,
        method: "POST",
        headers: &headers,
        form: &form,
        expect: Some(&expect),
        ..Step::default()
    };
    // The request uses the CA certificates, network options and proxy of the probe. Other options
    // of the target do not apply to the token server.
    let tls = TlsOptions { ca_pem: shared.tls.ca_pem.clone(), ..TlsOptions::default() };
    let check = HttpCheck {
        proxy: shared.check.proxy.clone(),
        max_body_bytes: ANSWER_BYTES_MAX,
        ..HttpCheck::default()
    };
    let shared = Shared { check: &check, tls: shared.token_tls.unwrap_or(&tls), ..shared };
    let (host, captures) = (uri.host().unwrap_or_default(), Captures::default());
    let mut draft = build_request(attempt, shared, step, host).await?;
    let client_id = attempt.fill(&credentials.client_id, Place::Text, &captures, host).await?;
    draft.authorize(&client_id, secret)?;
    let asked_at = Instant::now();
    let mut answer = connect::exchange(attempt, shared, &uri, &mut draft, None).await?;
    // Some servers take the credentials only in the body (RFC 6749, section 2.3.1).
    if matches!(answer.status.as_u16(), 400 | 401 | 403) {
        let own = [("client_id", credentials.client_id.as_str()), ("client_secret", secret)];
        let own = own.map(|(name, value)| Header { name: name.into(), value: value.into() });
        let form = [&form[..], &own].concat();
        draft = build_request(attempt, shared, Step { form: &form, ..step }, host).await?;
        answer = connect::exchange(attempt, shared, &uri, &mut draft, None).await?;
    }
    if !answer.status.is_success() {
        return Err(wrong(format!("status {}", answer.status.as_u16())));
    }
    let answer = read_answer(assert::without_bom(&answer.body)).ok_or_else(|| {
        wrong("the answer is not a token response (RFC 6749, section 5.1)".to_owned())
    })?;
    if answer.token_type.as_ref().is_some_and(|t| !t.eq_ignore_ascii_case("bearer")) {
        return Err(wrong("the token is not a bearer token".to_owned()));
    }
    let lifetime = answer
        .expires_in
        .and_then(|s| s.as_f64().or_else(|| s.as_str()?.parse::<u32>().ok().map(f64::from)))
        .map_or(LIFETIME_DEFAULT, |s| Duration::from_secs_f64(s.clamp(0.0, 31_536_000.0)));
    Ok(Token {
        secret: answer.access_token,
        until: asked_at + lifetime.saturating_sub(RENEWAL_MARGIN),
    })
}

/// Builds a request for a token, without the client's credentials in its headers.
async fn build_request(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    step: Step<'_>,
    host: &str,
) -> Result<Draft, Failure> {
    let captures = Captures::default();
    let content = Content::new(attempt, shared, step, &captures, host).await?;
    Draft::new(attempt, content, step, &captures, host).await
}

/// Reads a token response: JSON, or a form as in early drafts of OAuth 2.
fn read_answer(body: &[u8]) -> Option<Answer> {
    serde_json::from_slice(body).ok().or_else(|| {
        let fields = ::url::form_urlencoded::parse(body.trim_ascii());
        serde_json::from_value(fields.map(|(k, v)| (k.into_owned(), v.into_owned())).collect()).ok()
    })
}
