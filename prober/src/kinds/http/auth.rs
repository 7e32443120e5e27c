//! Adds the credentials of a step to its request: a bearer token, a password or an OAuth 2 token.

use http::header::{AUTHORIZATION, HeaderValue};
use probity_proto::v1::{Reason, http_auth};

use super::oauth;
use super::request::{Content, Draft, basic, secret_value};
use super::step::{Shared, Step};
use crate::run::capture::Captures;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure};
use crate::secrets::Purpose;

/// Builds the request of a step. `host` is the host that the step's secrets will be sent to.
pub(super) async fn build_request(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    step: Step<'_>,
    captures: &Captures,
    host: &str,
) -> Result<Draft, Failure> {
    let mut content = Content::new(attempt, shared, step, captures, host).await?;
    if let Some(value) = authorization(attempt, shared, step, host).await? {
        content.headers.insert(AUTHORIZATION, value);
    }
    Draft::new(attempt, content, step, captures, host).await
}

async fn authorization(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    step: Step<'_>,
    to: &str,
) -> Result<Option<HeaderValue>, Failure> {
    let Some(auth) = step.auth.and_then(|a| a.auth.as_ref()) else { return Ok(None) };
    match auth {
        http_auth::Auth::BearerSecretRef(name) => {
            secret_value(format!("Bearer {}", attempt.secret_as(Purpose::Token, name, to).await?))
        }
        http_auth::Auth::Basic(b) => {
            let username = attempt.fill(&b.username, Place::Text, &Captures::default(), to).await?;
            basic(&username, &attempt.secret(&b.password_secret_ref, to).await?)
        }
        // Boxed, so that other requests do not need the memory of a request for a token.
        http_auth::Auth::Oauth2(o) => secret_value(format!(
            "Bearer {}",
            Box::pin(oauth::token(attempt, shared, step, o)).await?
        ))
        .map_err(|_| {
            Failure::new(
                Reason::AuthError,
                format!("the token from {} is not valid in a header", o.token_url),
            )
        }),
    }
    .map(Some)
}
