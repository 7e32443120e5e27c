//! Sends the requests of a check one by one, for a caller that has its own rules for redirects,
//! proxies and answers. The blackbox modules are such a caller.

use std::borrow::Cow;

use bytes::Bytes;
use http::header::{AUTHORIZATION, LOCATION};
use http::{HeaderValue, Method, StatusCode, Uri};
use probity_proto::v1::{HttpCheck, HttpProxy, Reason, TlsOptions};

pub(crate) use super::http1::UNUSABLE_HEAD_AFTER_US;
use super::request::Draft;
pub(crate) use super::step::Observer;
use super::step::{Answer, Shared, Step, tls_for_another_host};
use super::url::{self, Endpoint};
use super::{auth, coding, connect};
use crate::net::proxy::Tunnel;
use crate::run::capture::Captures;
use crate::run::{Attempt, Failure};

/// How a request reaches its server.
#[derive(Debug, Default)]
pub(crate) struct Route {
    pub(crate) proxy: Option<HttpProxy>,
    pub(crate) tunnel: Tunnel,
}

impl Route {
    fn applied_to<'c>(&self, check: &'c HttpCheck) -> Cow<'c, HttpCheck> {
        if self.proxy.is_none() {
            return Cow::Borrowed(check);
        }
        Cow::Owned(HttpCheck { proxy: self.proxy.clone().map(Box::new), ..check.clone() })
    }
}

/// The next request of a check.
pub(crate) struct Client<'c> {
    check: &'c HttpCheck,
    first: Uri,
    uri: Uri,
    draft: Draft,
    /// The credentials of the first request.
    authorization: Option<HeaderValue>,
}

impl<'c> Client<'c> {
    /// Prepares the first request. An OAuth token is fetched with `token_route` and `token_tls`.
    pub(crate) async fn new(
        attempt: &mut Attempt<'_>,
        check: &'c HttpCheck,
        (uri, body): (Uri, Bytes),
        (token_route, token_tls): (&Route, &TlsOptions),
    ) -> Result<Client<'c>, Failure> {
        let shared = Shared {
            check: &token_route.applied_to(check),
            tls: token_tls,
            token_tls: Some(token_tls),
            tunnel: Some(&token_route.tunnel),
        };
        let host = uri.host().unwrap_or_default();
        let mut draft =
            auth::build_request(attempt, shared, check.into(), &Captures::default(), host).await?;
        draft.body = body;
        let authorization = draft.headers.get(AUTHORIZATION).cloned();
        Ok(Client { check, first: uri.clone(), uri, draft, authorization })
    }

    pub(crate) fn uri(&self) -> &Uri {
        &self.uri
    }

    /// Sends the request.
    pub(crate) async fn send(
        &mut self,
        attempt: &mut Attempt<'_>,
        route: &Route,
        observer: &dyn Observer,
    ) -> Result<Answer, Failure> {
        let mut tls = self.check.tls.as_deref().map_or_else(Cow::default, Cow::Borrowed);
        if !self.is_first_host() {
            tls = Cow::Owned(tls_for_another_host(&tls));
        }
        let check = route.applied_to(self.check);
        let shared = Shared { tunnel: Some(&route.tunnel), ..Shared::of(&check, &tls) };
        let step = Step { observer: Some(observer), ..self.check.into() };
        self.draft.proxy_authorization = None;
        connect::exchange(attempt, shared, &self.uri, &mut self.draft, Some(step)).await
    }

    fn is_first_host(&self) -> bool {
        self.uri.host().zip(self.first.host()).is_some_and(|(a, b)| a.eq_ignore_ascii_case(b))
    }

    /// Prepares the request that a redirect asks for. The first host gets the credentials on any
    /// port, but without TLS only if it got them so before.
    pub(crate) fn follow(&mut self, answer: &Answer) -> Result<(), Failure> {
        let location = answer.headers.get(LOCATION).map_or(&[][..], HeaderValue::as_bytes);
        let next = url::resolve(&self.uri, location).ok_or_else(|| {
            let message = format!("redirect to \"{}\", not an HTTP URL", location.escape_ascii());
            Failure::new(Reason::ProtocolError, message)
        })?;
        self.draft.cookies.store(&self.uri, &answer.headers);
        // Go changes each method but HEAD to GET, unless the status is 307 or 308.
        let keeps_method = answer.status.as_u16() > 303 || self.draft.method == Method::HEAD;
        let status = if keeps_method { answer.status } else { StatusCode::SEE_OTHER };
        self.draft.redirected(status, &self.uri, &next);
        self.uri = next;
        let is_downgrade = Endpoint::of(&self.first).secure && !Endpoint::of(&self.uri).secure;
        if self.is_first_host()
            && !is_downgrade
            && let Some(value) = &self.authorization
        {
            self.draft.headers.insert(AUTHORIZATION, value.clone());
        }
        Ok(())
    }
}

/// Decompresses the body of an answer with one coding, whatever its headers say.
pub(crate) async fn decompress(
    attempt: &mut Attempt<'_>,
    answer: Answer,
    coding: &str,
    bytes_max: u64,
) -> Result<Answer, Failure> {
    let held = answer.held.unwrap_or_else(|| attempt.new_reservation());
    let codings = vec![coding.to_owned()];
    let (decoded, held) = coding::decode(attempt, codings, bytes_max, answer.body, held).await?;
    if decoded.lacks_checksum {
        return Err(Failure::new(Reason::ProtocolError, "the body ends before its gzip checksum"));
    }
    Ok(Answer { body: decoded.bytes, held: Some(held), ..answer })
}
