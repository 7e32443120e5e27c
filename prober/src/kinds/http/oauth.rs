//! Fetches OAuth 2 access tokens with client credentials (RFC 6749, section 4.4), and keeps them
//! until shortly before they expire.
//!
//! The token server is not the target. So its failures have the reason `auth_error`, in the phase
//! `auth`.

use std::time::Duration;

use probity_proto::v1::{
    CertificateOwner, Header, HttpCheck, HttpExpect, OAuth2ClientCredentials, Reason,
};
use probity_rpc::oauth::{self, Grant};
use tokio::time::Instant;

use super::request::{Content, Draft};
use super::step::{Shared, Step};
use super::tokens::{Token, TokenKey, Tokens};
use super::{connect, url};
use crate::run::capture::Captures;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure};

/// Maximum size of a token response. A real one has a few hundred bytes.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;
/// A token is renewed this long before it expires, so that it does not expire on its way to the
/// target.
const RENEWAL_MARGIN: Duration = Duration::from_secs(10);

/// Returns a cached or new token for the credentials of a request.
pub(super) async fn token(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    step: Step<'_>,
    credentials: &OAuth2ClientCredentials,
) -> Result<String, Failure> {
    let uri = url::parse(&credentials.token_url).ok();
    let host = uri.as_ref().and_then(http::Uri::host).unwrap_or_default();
    // A cached token is as good as the secrets, so each use needs their permission.
    let secret = attempt.secret(&credentials.client_secret_ref, host).await?;
    for name in credentials.secret_names() {
        if *name != credentials.client_secret_ref && attempt.secrets.iter().any(|own| own == name) {
            attempt.secret(name, host).await?;
        }
    }
    let tls = shared.check.token_tls(credentials, step.url);
    let shared = Shared { tls: shared.token_tls.unwrap_or(&tls), ..shared };
    let tokens = attempt.context.states.get::<Tokens>();
    let key = TokenKey::of(attempt.namespace, shared.check, step);
    if let Some(token) = key.as_ref().and_then(|key| tokens.get(key)) {
        if token.certificates.iter().any(|one| one.owner() == CertificateOwner::Client) {
            attempt.secret(&shared.tls.client_certificate_secret_ref, host).await?;
        }
        attempt.certificates.extend_from_slice(&token.certificates);
        attempt.hidden.add(&token.secret);
        return Ok(token.secret.clone());
    }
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
    if let Some(key) = key {
        tokens.put(key, token);
    }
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
    let form = oauth::form("client_credentials", &credentials.scopes, &credentials.parameters);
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
    // The request uses the network options and the proxy of the probe.
    let check = HttpCheck {
        proxy: shared.check.proxy.clone(),
        max_body_bytes: ANSWER_BYTES_MAX,
        ..HttpCheck::default()
    };
    let shared = Shared { check: &check, ..shared };
    let (host, captures) = (uri.host().unwrap_or_default(), Captures::default());
    let mut draft = build_request(attempt, shared, step, host).await?;
    let client_id = attempt.fill(&credentials.client_id, Place::Text, &captures, host).await?;
    draft.authorize(&client_id, secret)?;
    let asked_at = Instant::now();
    let earlier = attempt.certificates.len();
    let mut answer = connect::exchange(attempt, shared, &uri, &mut draft, None).await?;
    if oauth::asks_for_other_place(answer.status.as_u16()) {
        let form = oauth::with_credentials(&form, &credentials.client_id, secret);
        draft = build_request(attempt, shared, Step { form: &form, ..step }, host).await?;
        let second = connect::exchange(attempt, shared, &uri, &mut draft, None).await?;
        // Only an issuer that has recognised the client says what else is wrong.
        if answer.status == 401 || second.status != 401 {
            answer = second;
        }
    }
    if !answer.status.is_success() {
        return Err(wrong(oauth::describe_refusal(answer.status.as_u16(), &answer.body)));
    }
    let answer = Grant::read(&answer.body).map_err(|error| wrong(error.to_string()))?;
    // Apigee writes `BearerToken`.
    if answer.token_type.as_ref().is_some_and(|t| !t.to_ascii_lowercase().starts_with("bearer")) {
        return Err(wrong("the token is not a bearer token".to_owned()));
    }
    Ok(Token {
        secret: answer.access_token,
        until: asked_at + answer.lifetime.saturating_sub(RENEWAL_MARGIN),
        certificates: attempt.certificates[earlier..].to_vec(),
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
