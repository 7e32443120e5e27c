//! Builds HTTP requests: method, headers and body. After a redirect to another origin, this module
//! removes the credentials from the request.

use std::borrow::Cow;

use ::url::form_urlencoded;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{self, HeaderName, HeaderValue};
use http::{HeaderMap, Method, Request, StatusCode, Uri, Version};
use probity_proto::v1::Reason;

use super::cookies::Cookies;
use super::step::{Shared, Step};
use super::url::{self, Endpoint};
use crate::failure::check_header_count;
use crate::run::capture::Captures;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure, USER_AGENT};
use crate::secrets::Purpose;

/// An HTTP request before its connection is chosen. The final request is built later, because its
/// form depends on the connection's HTTP version.
pub(super) struct Draft {
    pub(super) method: Method,
    pub(super) headers: HeaderMap,
    /// The names of the probe's own headers, as the user wrote them.
    pub(super) spellings: Vec<String>,
    pub(super) body: Bytes,
    /// Whether the body has a secret of this host, or a value that was captured after one.
    secret_body: bool,
    /// The headers that have such a secret or value.
    secret_headers: Vec<HeaderName>,
    /// The cookies that redirects have set.
    pub(super) cookies: Cookies,
    /// The value of the `Proxy-Authorization` header. It is used only if the request goes to a
    /// proxy without a tunnel.
    pub(super) proxy_authorization: Option<HeaderValue>,
}

/// The body of a request, and the headers that the probe's own headers may replace.
pub(super) struct Content {
    pub(super) headers: HeaderMap,
    body: Bytes,
}

impl Content {
    /// `host` is the host that the step's secrets will be sent to.
    pub(super) async fn new(
        attempt: &Attempt<'_>,
        shared: Shared<'_>,
        step: Step<'_>,
        captures: &Captures,
        host: &str,
    ) -> Result<Content, Failure> {
        check_header_count(step.headers.len())?;
        let mut headers = HeaderMap::with_capacity(8);
        headers.insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
        headers.insert(header::ACCEPT, HeaderValue::from_static("*/*"));
        headers.extend(attempt.trace_header());
        if !shared.check.compression.is_empty() {
            headers.insert(
                header::ACCEPT_ENCODING,
                header_value(&shared.check.compression.join(", "))?,
            );
        }
        let (body, content_type) = body(attempt, step, host, captures).await?;
        headers.extend(content_type.map(|t| (header::CONTENT_TYPE, HeaderValue::from_static(t))));
        Ok(Content { headers, body })
    }
}

impl Draft {
    /// Completes the request of a step with the step's own headers and its method.
    pub(super) async fn new(
        attempt: &mut Attempt<'_>,
        content: Content,
        step: Step<'_>,
        captures: &Captures,
        host: &str,
    ) -> Result<Draft, Failure> {
        let Content { mut headers, body } = content;
        let mut secret_headers = Vec::new();
        for (i, h) in step.headers.iter().enumerate() {
            let name = HeaderName::try_from(&h.name).map_err(|_| invalid_header(&h.name))?;
            let text = attempt.fill(&h.value, Place::Header, captures, host).await?;
            attempt.hide_header(&h.name, &text);
            let mut value = header_value(&text).map_err(|_| invalid_header(&h.name))?;
            if attempt.names_secret(&h.value) || captures.names_secret(&h.value) {
                value.set_sensitive(true);
                secret_headers.push(name.clone());
            }
            // The first header of a name replaces the default one. Further headers of that name are
            // added.
            if step.headers[..i].iter().any(|before| before.name.eq_ignore_ascii_case(&h.name)) {
                headers.append(name, value);
            } else {
                headers.insert(name, value);
            }
        }
        let method = Method::from_bytes(step.method.as_bytes()).map_err(|_| {
            Failure::new(Reason::Unsupported, format!("invalid method {:?}", step.method))
        })?;
        let mut texts =
            step.form.iter().map(|pair| &*pair.value).chain([step.body, step.json_body]);
        Ok(Draft {
            method,
            headers,
            spellings: step.headers.iter().map(|h| h.name.clone()).collect(),
            body,
            secret_body: !step.body_secret_ref.is_empty()
                || texts.any(|t| attempt.names_secret(t) || captures.names_secret(t)),
            secret_headers,
            cookies: Cookies::default(),
            proxy_authorization: None,
        })
    }

    /// Adds the OAuth 2 client credentials as Basic authentication. The id and the secret are
    /// form-encoded first (RFC 6749, section 2.3.1).
    pub(super) fn authorize(&mut self, client_id: &str, secret: &str) -> Result<(), Failure> {
        let encode = |t: &str| form_urlencoded::byte_serialize(t.as_bytes()).collect::<String>();
        self.headers.insert(header::AUTHORIZATION, basic(&encode(client_id), &encode(secret))?);
        Ok(())
    }

    /// Adapts the request to a redirect (RFC 9110, section 15.4). A redirect to another origin
    /// removes the headers `Authorization`, `Cookie` and `Host`. It also removes each header and a
    /// body that has a secret.
    pub(super) fn redirected(&mut self, status: StatusCode, from: &Uri, to: &Uri) {
        let to_get = status == StatusCode::SEE_OTHER && self.method != Method::HEAD
            || matches!(status, StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND)
                && self.method == Method::POST;
        if to_get {
            self.method = Method::GET;
            self.body = Bytes::new();
            for name in [header::CONTENT_TYPE, header::CONTENT_LENGTH] {
                self.headers.remove(name);
            }
        }
        if !Endpoint::of(to).is_same_origin(&Endpoint::of(from)) {
            for name in [header::AUTHORIZATION, header::COOKIE, header::HOST] {
                self.headers.remove(name);
            }
            for name in &self.secret_headers {
                self.headers.remove(name);
            }
            if self.secret_body {
                self.body = Bytes::new();
            }
        }
    }

    /// Returns the `Cookie` header for a URL, or `None` if redirects have not set a cookie for that
    /// URL.
    pub(super) fn cookie(&self, uri: &Uri) -> Option<HeaderValue> {
        self.cookies.header(uri, self.headers.get(header::COOKIE))
    }

    /// Builds the request for a connection with this HTTP version.
    pub(super) fn request(
        &self,
        uri: &Uri,
        version: Version,
        to_proxy: bool,
        keep: bool,
    ) -> Result<Request<Bytes>, Failure> {
        let given = self.headers.get(header::HOST).and_then(|h| h.to_str().ok());
        let authority = given.map_or_else(|| url::host_header(uri), Cow::Borrowed);
        let path = url::path_and_query(uri);
        let absolute = || format!("{}://{authority}{path}", uri.scheme_str().unwrap_or("http"));
        let wrong = |e: http::Error| {
            Failure::new(Reason::ProtocolError, format!("cannot build the request: {e}"))
        };
        // HTTP/2 and HTTP/3 have the host in the URL, not in a header.
        let framed = matches!(version, Version::HTTP_2 | Version::HTTP_3);
        let mut request = Request::builder().method(self.method.clone());
        request = if framed || to_proxy { request.uri(absolute()) } else { request.uri(&path) };
        let mut request = request.body(self.body.clone()).map_err(wrong)?;
        let mut headers = self.headers.clone();
        if let Some(cookie) = self.cookie(uri) {
            headers.insert(header::COOKIE, cookie);
        }
        // Resources reject credentials in a URL, but a redirect or a manual run can have them.
        if let Some((name, password)) = url::credentials(uri) {
            headers.entry(header::AUTHORIZATION).or_insert(basic(&name, &password)?);
        }
        if framed {
            *request.version_mut() = version;
            // RFC 9113, section 8.2.2; RFC 9114, section 4.2
            for name in
                [header::HOST, header::CONNECTION, header::TRANSFER_ENCODING, header::UPGRADE]
            {
                headers.remove(name);
            }
        } else {
            headers.insert(header::HOST, header_value(&authority)?);
            if !keep && !headers.contains_key(header::CONNECTION) {
                headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            if to_proxy && let Some(auth) = &self.proxy_authorization {
                headers.insert(header::PROXY_AUTHORIZATION, auth.clone());
            }
        }
        *request.headers_mut() = headers;
        Ok(request)
    }
}

fn header_value(text: &str) -> Result<HeaderValue, Failure> {
    HeaderValue::from_bytes(text.as_bytes())
        .map_err(|_| Failure::new(Reason::ProtocolError, "a header has an invalid value"))
}

fn invalid_header(name: &str) -> Failure {
    Failure::new(Reason::ProtocolError, format!("header {name:?} has an invalid name or value"))
}

async fn body(
    attempt: &Attempt<'_>,
    step: Step<'_>,
    to: &str,
    captures: &Captures,
) -> Result<(Bytes, Option<&'static str>), Failure> {
    Ok(if !step.body_secret_ref.is_empty() {
        (Bytes::from(attempt.secret_as(Purpose::Body, step.body_secret_ref, to).await?), None)
    } else if !step.json_body.is_empty() {
        let json = attempt.fill(step.json_body, Place::Json, captures, to).await?;
        (Bytes::from(json.into_owned()), Some("application/json"))
    } else if !step.form.is_empty() {
        let mut pairs = Vec::new();
        for pair in step.form {
            pairs.push((&pair.name, attempt.fill(&pair.value, Place::Text, captures, to).await?));
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        (Bytes::from(form), Some("application/x-www-form-urlencoded"))
    } else if !step.body.is_empty() {
        let content_type =
            step.headers.iter().find(|h| h.name.eq_ignore_ascii_case("content-type"));
        let place = Place::of_body(content_type.map_or("", |h| &h.value), step.body);
        (Bytes::from(attempt.fill(step.body, place, captures, to).await?.into_owned()), None)
    } else {
        (Bytes::new(), None)
    })
}

/// The value of an `Authorization: Basic` header (RFC 7617). Debug output does not show it.
pub(super) fn basic(username: &str, password: &str) -> Result<HeaderValue, Failure> {
    secret_value(format!("Basic {}", STANDARD.encode(format!("{username}:{password}"))))
}

pub(super) fn secret_value(text: String) -> Result<HeaderValue, Failure> {
    let mut value = HeaderValue::from_bytes(text.as_bytes())
        .map_err(|_| Failure::new(Reason::SecretMissing, "the secret is not valid in a header"))?;
    value.set_sensitive(true);
    Ok(value)
}

/// Entry point for tests/fuzz: checks that a redirect to another origin gets no credentials.
#[cfg(feature = "fuzz")]
pub(super) fn fuzz_redirected(from: &Uri, to: &Uri) {
    let secret = [header::AUTHORIZATION, header::COOKIE, header::HOST];
    let headers =
        secret.iter().map(|name| (name.clone(), HeaderValue::from_static("secret"))).collect();
    let mut draft = Draft {
        method: Method::POST,
        headers,
        spellings: Vec::new(),
        body: Bytes::from_static(b"secret"),
        secret_body: true,
        secret_headers: Vec::new(),
        cookies: Cookies::default(),
        proxy_authorization: None,
    };
    draft.redirected(StatusCode::TEMPORARY_REDIRECT, from, to);
    let origin = |uri: &Uri| {
        let port =
            uri.port_u16().unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 });
        let host = uri.host().unwrap_or_default().to_ascii_lowercase().replace("%25", "%");
        (uri.scheme().cloned(), host, port)
    };
    let same = origin(to) == origin(from);
    assert!(
        same || draft.headers.is_empty() && draft.body.is_empty(),
        "{to} is another origin than {from}, but gets secrets"
    );
    for version in [Version::HTTP_11, Version::HTTP_2] {
        let _ = draft.request(to, version, false, false);
    }
}
