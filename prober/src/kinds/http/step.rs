//! One request of an HTTP probe, and its answer.

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, LOCATION};
use http::{HeaderMap, HeaderValue, StatusCode, Version};
use jiff::civil::DateTime;
use jiff::tz::Offset;
use probity_proto::v1::body_assertion::Assertion;
use probity_proto::v1::{Capture, Header, HttpAuth, HttpCheck, HttpExpect, HttpStep, TlsOptions};

use crate::net::proxy::Tunnel;
use crate::run::body_budget::Reservation;

/// Sees an answer while it arrives, so also one whose body then fails.
pub(crate) trait Observer: Sync {
    /// Gets the answer without its body. Returns whether to read the body.
    fn on_head(&self, answer: &Answer) -> bool;

    /// Gets the first bytes of the body.
    fn on_body_start(&self, bytes: &[u8]);
}

/// One request of a probe: either its only request, or one of its `steps`.
#[derive(Clone, Copy, Default)]
pub(super) struct Step<'c> {
    pub(super) url: &'c str,
    pub(super) method: &'c str,
    pub(super) headers: &'c [Header],
    pub(super) body: &'c str,
    pub(super) form: &'c [Header],
    pub(super) json_body: &'c str,
    pub(super) body_secret_ref: &'c str,
    pub(super) auth: Option<&'c HttpAuth>,
    pub(super) expect: Option<&'c HttpExpect>,
    pub(super) follow_redirects: u32,
    pub(super) observer: Option<&'c dyn Observer>,
    pub(super) captures: &'c [Capture],
}

impl Step<'_> {
    /// Whether an assertion or a capture looks at the body of the answer.
    pub(super) fn reads_body(self) -> bool {
        let is_asserted = |expect: &HttpExpect| {
            !expect.body.is_empty() || expect.body_min_bytes > 0 || expect.body_max_bytes > 0
        };
        self.expect.is_some_and(is_asserted) || self.captures.iter().any(|c| c.header.is_empty())
    }

    /// Whether the body is read as text, and so must be decompressed even if the probe did not ask
    /// for compression. An observer has its own rules.
    pub(super) fn reads_text(self) -> bool {
        let mut assertions = self.expect.iter().flat_map(|expect| &expect.body);
        let is_searched = assertions.any(|a| !matches!(a.assertion, Some(Assertion::Sha256(_))));
        self.observer.is_none()
            && (is_searched || self.captures.iter().any(|c| c.header.is_empty()))
    }

    /// The header `Location`, if the answer is a redirect and this request follows redirects.
    pub(super) fn location_to_follow(self, answer: &Answer) -> Option<&HeaderValue> {
        let follows = answer.status.is_redirection() && self.follow_redirects > 0;
        answer.headers.get(LOCATION).filter(|location| follows && !location.is_empty())
    }
}

/// Builds a `Step` from the fields that [`HttpCheck`] and [`HttpStep`] have in common.
macro_rules! step_of {
    ($request:expr, captures: $captures:expr) => {
        Step {
            url: &$request.url,
            method: &$request.method,
            headers: &$request.headers,
            body: &$request.body,
            form: &$request.form,
            json_body: &$request.json_body,
            body_secret_ref: &$request.body_secret_ref,
            auth: $request.auth.as_deref(),
            expect: $request.expect.as_ref(),
            follow_redirects: $request.follow_redirects,
            observer: None,
            captures: $captures,
        }
    };
}

impl<'c> From<&'c HttpCheck> for Step<'c> {
    fn from(check: &'c HttpCheck) -> Step<'c> {
        step_of!(check, captures: &[])
    }
}

impl<'c> From<&'c HttpStep> for Step<'c> {
    fn from(step: &'c HttpStep) -> Step<'c> {
        step_of!(step, captures: &step.captures)
    }
}

/// Options that apply to every request of a run.
#[derive(Clone, Copy)]
pub(super) struct Shared<'c> {
    pub(super) check: &'c HttpCheck,
    pub(super) tls: &'c TlsOptions,
    /// TLS options for the server of OAuth tokens, if it has its own.
    pub(super) token_tls: Option<&'c TlsOptions>,
    pub(super) tunnel: Option<&'c Tunnel>,
}

impl<'c> Shared<'c> {
    pub(super) fn of(check: &'c HttpCheck, tls: &'c TlsOptions) -> Shared<'c> {
        Shared { check, tls, token_tls: None, tunnel: None }
    }
}

/// Returns the TLS options to use after the target redirects to another host. They omit the client
/// certificate, the expected server name and the pins, which apply only to the target.
pub(super) fn tls_for_another_host(tls: &TlsOptions) -> TlsOptions {
    TlsOptions {
        server_name: String::new(),
        client_certificate_secret_ref: String::new(),
        client_key_secret_ref: String::new(),
        pins: Vec::new(),
        ..tls.clone()
    }
}

/// An HTTP response.
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) version: Version,
    pub(crate) headers: HeaderMap,
    /// The body, decompressed if the probe asks for that. Empty if the response is a redirect to
    /// follow, or if the body is large and nothing reads it.
    pub(crate) body: Bytes,
    /// The memory reservation of the body.
    pub(crate) held: Option<Reservation>,
    /// The `Set-Cookie` headers of the redirects that led to this response, for captures.
    pub(crate) redirect_cookies: Vec<String>,
}

impl Answer {
    /// Whether this is a redirect that every client follows.
    pub(crate) fn is_common_redirect(&self) -> bool {
        matches!(self.status.as_u16(), 301..=303 | 307 | 308)
            && self.headers.get(LOCATION).is_some_and(|location| !location.is_empty())
    }

    /// Whether an HTTP/2 answer with status 204 announces a body. The crate `h2` accepts that, but
    /// neither curl nor Go do.
    pub(super) fn lacks_announced_body(&self) -> bool {
        (self.version, self.status) == (Version::HTTP_2, StatusCode::NO_CONTENT)
            && content_length(&self.headers).is_some_and(|length| length > 0)
    }
}

/// The value of the `Content-Length` header, if it is present and valid.
pub(super) fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Converts a date in one of HTTP's three formats to Unix time (RFC 9110, section 5.6.7). As in Go,
/// the day of the week may be wrong.
pub(super) fn unix_time(text: &str) -> Option<i64> {
    let date = text.trim_start_matches(char::is_alphabetic).trim_start_matches([',', ' ']);
    if let Ok(at) = jiff::fmt::rfc2822::parse(date) {
        return Some(at.timestamp().as_second());
    }
    let obsolete = ["%d-%b-%y %H:%M:%S GMT", "%b %e %H:%M:%S %Y"];
    let at = obsolete.iter().find_map(|format| DateTime::strptime(format, date).ok())?;
    Some(Offset::UTC.to_timestamp(at).ok()?.as_second())
}
