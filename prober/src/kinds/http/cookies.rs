//! The cookies of a request and its redirects (RFC 6265).
//!
//! Many pages set a cookie, redirect to themselves, and answer only when the cookie comes back. The
//! cookies end with the last redirect. The next request of a probe gets only those that it
//! captures, because it may test that a page rejects an anonymous user.
//!
//! The crate cookie parses the headers. This module decides which URL gets which cookie: one short
//! chain of redirects needs neither long-term storage nor a list of public suffixes.

use cookie::time::OffsetDateTime;
use http::header::{HeaderMap, HeaderValue, SET_COOKIE};
use http::{Uri, uri::Scheme};

/// Maximum number of cookies that are kept during one chain of redirects. `COOKIE_BYTES_MAX` limits
/// the size of each cookie. Browsers have the same two limits, so servers should stay within them.
const COOKIES_MAX: usize = 180;
const COOKIE_BYTES_MAX: usize = 4_096;

/// A cookie, and the URLs that get it.
#[derive(Debug, PartialEq, Eq)]
struct Cookie {
    name: String,
    value: String,
    host: String,
    with_subdomains: bool,
    path: String,
    only_https: bool,
    /// The `Set-Cookie` header, with its attributes.
    header: String,
}

/// The cookies that a chain of redirects has set so far.
#[derive(Debug, Default)]
pub(super) struct Cookies(Vec<Cookie>);

impl Cookies {
    /// Stores the cookies that an answer sets. Returns the values of these cookies, so that the
    /// caller can hide them in messages.
    pub(super) fn store(&mut self, uri: &Uri, headers: &HeaderMap) -> Vec<String> {
        let mut values = Vec::new();
        for header in headers.get_all(SET_COOKIE) {
            let text = std::str::from_utf8(header.as_bytes()).unwrap_or_default();
            let Some((cookie, is_removed)) = parse(uri, text) else { continue };
            let is_other = |old: &Cookie| {
                (&old.name, &old.host, &old.path) != (&cookie.name, &cookie.host, &cookie.path)
            };
            self.0.retain(is_other);
            if !is_removed && self.0.len() < COOKIES_MAX {
                values.push(cookie.value.clone());
                self.0.push(cookie);
            }
        }
        values
    }

    /// The `Set-Cookie` headers that still apply, the latest first.
    pub(super) fn into_headers(self) -> Vec<String> {
        self.0.into_iter().rev().map(|cookie| cookie.header).collect()
    }

    /// The header `Cookie` for a URL, if a redirect has set a cookie for it. `own` is the probe's
    /// own `Cookie` header. A cookie from the server replaces one with the same name in `own`.
    pub(super) fn header(&self, uri: &Uri, own: Option<&HeaderValue>) -> Option<HeaderValue> {
        let sent: Vec<&Cookie> = self.0.iter().filter(|cookie| cookie.is_for(uri)).collect();
        if sent.is_empty() {
            return None;
        }
        let name = |pair: &str| pair.split('=').next().unwrap_or_default().trim().to_owned();
        let own = own.and_then(|own| std::str::from_utf8(own.as_bytes()).ok()).unwrap_or_default();
        let mut pairs: Vec<String> = own
            .split(';')
            .map(|pair| pair.trim().to_owned())
            .filter(|pair| !pair.is_empty() && sent.iter().all(|c| c.name != name(pair)))
            .collect();
        pairs.extend(sent.iter().map(|cookie| format!("{}={}", cookie.name, cookie.value)));
        let mut header = HeaderValue::from_bytes(pairs.join("; ").as_bytes()).ok()?;
        header.set_sensitive(true);
        Some(header)
    }
}

impl Cookie {
    fn is_for(&self, uri: &Uri) -> bool {
        let host = uri.host().unwrap_or_default().to_ascii_lowercase();
        let fits_host = host == self.host || self.with_subdomains && is_below(&host, &self.host);
        let rest = uri.path().strip_prefix(self.path.as_str());
        let fits_path =
            rest.is_some_and(|r| r.is_empty() || r.starts_with('/') || self.path.ends_with('/'));
        fits_host && fits_path && (!self.only_https || uri.scheme() == Some(&Scheme::HTTPS))
    }
}

/// Whether `host` is a subdomain of `domain`.
fn is_below(host: &str, domain: &str) -> bool {
    let is_name = host.parse::<std::net::IpAddr>().is_err();
    is_name && host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'))
}

/// Parses a `Set-Cookie` header. Returns the cookie, and whether the header removes it. Returns
/// `None` if the cookie is invalid, or if the host of `uri` may not set it.
fn parse(uri: &Uri, text: &str) -> Option<(Cookie, bool)> {
    if text.len() > COOKIE_BYTES_MAX {
        return None;
    }
    let parsed = cookie::Cookie::parse(text).ok()?;
    let host = uri.host()?.to_ascii_lowercase();
    let domain = parsed.domain().map(str::to_ascii_lowercase);
    // Reject a parent domain without a dot, such as `com`: its hosts have many owners.
    if let Some(domain) = &domain
        && *domain != host
        && !(domain.contains('.') && is_below(&host, domain))
    {
        return None;
    }
    let folder = uri.path().rsplit_once('/').map(|(folder, _)| folder);
    let path = [parsed.path(), folder].into_iter().flatten().find(|path| path.starts_with('/'));
    let cookie = Cookie {
        name: parsed.name().to_owned(),
        value: parsed.value().to_owned(),
        with_subdomains: domain.is_some(),
        host: domain.unwrap_or(host),
        path: path.unwrap_or("/").to_owned(),
        only_https: parsed.secure() == Some(true),
        header: text.to_owned(),
    };
    // `Max-Age` takes precedence over `Expires`.
    let is_removed = match parsed.max_age() {
        Some(age) => age.is_zero(),
        None => parsed.expires_datetime().is_some_and(|end| end < OffsetDateTime::now_utc()),
    };
    Some((cookie, is_removed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Uri {
        text.parse().expect("a URL")
    }

    fn after(answers: &[(&str, &str)], next: &str) -> String {
        let mut cookies = Cookies::default();
        for (from, cookie) in answers {
            let headers = HeaderMap::from_iter([(SET_COOKIE, cookie.parse().expect("a header"))]);
            cookies.store(&url(from), &headers);
        }
        let own = HeaderValue::from_static("own=1; a=own");
        let header = cookies.header(&url(next), Some(&own)).unwrap_or(own);
        header.to_str().expect("ASCII").to_owned()
    }

    #[test]
    fn cookies_are_sent_where_they_belong() {
        let unchanged = "own=1; a=own";
        for (cookie, next, sent) in [
            ("a=2; HttpOnly", "http://shop.test/x/z", "own=1; a=2"),
            ("a=2", "http://shop.test/", unchanged),
            ("a=2; Path=/", "http://shop.test/", "own=1; a=2"),
            ("a=2; Path=/x", "http://shop.test/xy", unchanged),
            ("a=2; Path=/", "http://www.shop.test/", unchanged),
            ("a=2; Path=/; Domain=.shop.test", "http://www.shop.test/", "own=1; a=2"),
            ("a=2; Path=/; Domain=test", "http://other.test/", unchanged),
            ("a=2; Path=/; Domain=other.test", "http://other.test/", unchanged),
            ("a=2; Path=/; Secure", "http://shop.test/", unchanged),
            ("a=2; Path=/; Secure", "https://shop.test/", "own=1; a=2"),
        ] {
            assert_eq!(after(&[("http://shop.test/x/y", cookie)], next), sent, "{cookie} {next}");
        }
    }

    #[test]
    fn cookies_are_replaced_and_removed() {
        let from = "http://shop.test/";
        for (second, sent) in [
            ("b=2", "own=1; a=own; b=2"),
            ("b=2; Expires=Fri, 01-Jan-2100 00:00:00 GMT", "own=1; a=own; b=2"),
            ("b=; Max-Age=0", "own=1; a=own"),
            ("b=x; Expires=Thu, 01 Jan 1970 00:00:00 GMT", "own=1; a=own"),
            ("b=x; Expires=Thu, 01-Jan-1970 00:00:00 GMT", "own=1; a=own"),
        ] {
            assert_eq!(after(&[(from, "b=1"), (from, second)], from), sent, "{second}");
        }
    }
}
