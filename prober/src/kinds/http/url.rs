//! Turns the URL of a probe, or the `Location` of a redirect, into the URL of a request.
//!
//! A URL that is valid as it is written is sent as it is written, as curl and Go do: the server may
//! check a signature, or the probe may test how `/a/../b` is handled. Every other URL is read as
//! browsers do, which encode spaces and international names.

use std::borrow::Cow;
use std::net::Ipv4Addr;

use http::Uri;
use http::uri::{Authority, PathAndQuery};
use percent_encoding::{AsciiSet, percent_decode_str, percent_encode};
use probity_resources::web_url::{self, Host, Url};
use url::Position;

/// The server that a URL names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Endpoint<'u> {
    pub(crate) secure: bool,
    /// A name or an address. An IPv6 address is in brackets, with its zone: `[fe80::1%eth0]`.
    pub(crate) host: Cow<'u, str>,
    pub(crate) port: u16,
}

impl<'u> Endpoint<'u> {
    pub(crate) fn of(uri: &'u Uri) -> Endpoint<'u> {
        let secure = matches!(uri.scheme_str(), Some("https" | "wss"));
        let host = uri.host().unwrap_or_default();
        let host = match host.split_once("%25") {
            Some((address, zone)) if zone != "]" => Cow::Owned(format!("{address}%{zone}")),
            _ => Cow::Borrowed(host),
        };
        Endpoint { secure, host, port: uri.port_u16().unwrap_or(if secure { 443 } else { 80 }) }
    }

    /// The host as a server or a proxy knows it. A zone has a meaning only on this host.
    pub(crate) fn name(&self) -> Cow<'_, str> {
        without_zone(&self.host)
    }

    pub(super) fn is_same_origin(&self, other: &Endpoint<'_>) -> bool {
        (self.secure, self.port) == (other.secure, other.port)
            && self.host.eq_ignore_ascii_case(&other.host)
    }
}

/// Parses a URL with a host. The error says what is wrong with it.
pub(crate) fn parse(text: &str) -> Result<Uri, String> {
    if let Some(uri) = as_written(&encode_non_ascii(text.as_bytes())) {
        return Ok(uri);
    }
    let (url, zone) = web_url::parse(text).map_err(|e| e.to_string())?;
    let host = &url[Position::BeforeUsername..Position::AfterHost];
    let host = match host.strip_suffix(']') {
        Some(address) => Cow::Owned(format!("{address}{zone}]")),
        None => Cow::Borrowed(host),
    };
    let port = &url[Position::AfterHost..Position::AfterPort];
    to_uri(&url, &format!("{host}{port}"), url.query()).map_err(|e| e.to_string())
}

/// Parses an `http` or `https` URL. The error is a message for people.
pub(crate) fn parse_http(text: &str) -> Result<Uri, String> {
    match parse(text) {
        Ok(uri) if is_http(&uri) => Ok(uri),
        Ok(_) => Err(format!("invalid URL {text:?}: expected http:// or https://")),
        Err(why) => Err(format!("invalid URL {text:?}: {why}")),
    }
}

fn is_http(uri: &Uri) -> bool {
    matches!(uri.scheme_str(), Some("http" | "https"))
}

/// Resolves a `Location` against the URL of its answer. Returns `None` if the result is not an HTTP
/// URL.
pub(super) fn resolve(base: &Uri, location: &[u8]) -> Option<Uri> {
    let location = encode_non_ascii(location);
    let location = location.split('#').next().unwrap_or_default();
    let (path, query) = location.split_once('?').map_or((location, None), |(p, q)| (p, Some(q)));
    // A backslash stands for a slash, and dot segments are removed.
    let is_plain = !path.contains('\\') && !path.contains("/.");
    if is_plain && let Some(uri) = as_written(location) {
        return Some(uri).filter(is_http);
    }
    let query = query.filter(|query| PathAndQuery::try_from(format!("/?{query}")).is_ok());
    // The base's host is replaced, because the crate `url` would refuse its zone.
    let stand_in = format!("{}://base.invalid{}", base.scheme_str()?, path_and_query(base));
    let url = Url::parse(&stand_in).ok()?.join(location).ok()?;
    let is_relative = url.authority() == "base.invalid" && Some(url.scheme()) == base.scheme_str();
    let authority = if is_relative { base.authority()?.as_str() } else { url.authority() };
    if is_relative && is_plain && path.starts_with('/') && !path.starts_with("//") {
        let written = as_written(&format!("{}://{authority}{location}", url.scheme()));
        if written.is_some() {
            return written;
        }
    }
    to_uri(&url, authority, query.or(url.query())).ok().filter(is_http)
}

/// Whether a URL has a space, or a `%` that begins no escape. Some clients refuse such a URL.
pub(super) fn is_unencoded(url: &[u8]) -> bool {
    let is_escape = |at: usize| {
        url.get(at + 1..at + 3).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    memchr::memchr2_iter(b' ', b'%', url).any(|at| url[at] == b' ' || !is_escape(at))
}

/// Whether clients must repair a `Location`: encode it, or correct the slashes before its host.
pub(super) fn is_odd_location(location: &[u8]) -> bool {
    let after_scheme = [&b"http:"[..], b"https:"].into_iter().find_map(|scheme| {
        let (start, rest) = location.split_at_checked(scheme.len())?;
        start.eq_ignore_ascii_case(scheme).then_some(rest)
    });
    let slashes = after_scheme.unwrap_or(location).iter().take_while(|b| **b == b'/').count();
    is_unencoded(location)
        || location.iter().any(|byte| !byte.is_ascii_graphic() || *byte == b'\\')
        || slashes > 2
        || slashes < 2 && after_scheme.is_some()
}

/// The value of the header `Host`: the host and the port as they are written.
pub(crate) fn host_header(uri: &Uri) -> Cow<'_, str> {
    without_zone(uri.authority().map_or("", host_and_port))
}

/// The path and the query, as in the first line of a request.
pub(crate) fn path_and_query(uri: &Uri) -> Uri {
    uri.path_and_query().cloned().map_or_else(Uri::default, Uri::from)
}

/// The user name and the password in a URL.
pub(super) fn credentials(uri: &Uri) -> Option<(Cow<'_, str>, Cow<'_, str>)> {
    let (user, _) = uri.authority()?.as_str().rsplit_once('@')?;
    let (name, password) = user.split_once(':').unwrap_or((user, ""));
    let decode = |text| percent_decode_str(text).decode_utf8_lossy();
    Some((decode(name), decode(password)))
}

fn host_and_port(authority: &Authority) -> &str {
    authority.as_str().rsplit('@').next().unwrap_or_default()
}

fn without_zone(host: &str) -> Cow<'_, str> {
    match (host.find('%'), host.find(']')) {
        (Some(from), Some(to)) if from < to => Cow::Owned([&host[..from], &host[to..]].concat()),
        _ => Cow::Borrowed(host),
    }
}

/// Percent-encodes the bytes that are not ASCII. A `Location` may be in any encoding.
fn encode_non_ascii(bytes: &[u8]) -> Cow<'_, str> {
    percent_encode(bytes, &AsciiSet::EMPTY).into()
}

/// Returns the URL if it can be requested without a change.
fn as_written(text: &str) -> Option<Uri> {
    let uri: Uri = text.parse().ok()?;
    let host = uri.host().filter(|host| !host.is_empty())?;
    let port = host_and_port(uri.authority()?).strip_prefix(host)?;
    // Browsers read `127.1` and `0x7f000001` as addresses.
    let is_short_address = host.starts_with(|c: char| c.is_ascii_digit())
        && host.parse::<Ipv4Addr>().is_err()
        && matches!(Host::parse(host), Ok(Host::Ipv4(_)));
    let is_valid = matches!(uri.scheme_str(), Some("http" | "https" | "ws" | "wss"))
        && (matches!(port, "" | ":") || port.starts_with(':') && uri.port_u16().is_some())
        && !is_short_address;
    is_valid.then_some(uri)
}

fn to_uri(url: &Url, authority: &str, query: Option<&str>) -> Result<Uri, http::Error> {
    let query = query.map_or(String::new(), |query| format!("?{query}"));
    let target = format!("{}{query}", url.path());
    Uri::builder().scheme(url.scheme()).authority(authority).path_and_query(target).build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_urls_are_sent_as_written() {
        for text in [
            "http://Shop.Test:80/a/../b/./c",
            "http://h/a\\b/{x}|^?q='",
            "https://h/%7e%zz?a=[1]&b={}",
            "http://[fe80::1%25eth0]:81/",
            "wss://under_score.test/",
        ] {
            assert_eq!(parse(text).map(|uri| uri.to_string()).as_deref(), Ok(text));
        }
    }

    #[test]
    fn other_urls_are_read_as_browsers_do() {
        for (text, sent) in [
            ("http://h/straße?ü", "http://h/stra%C3%9Fe?%C3%BC"),
            ("http://München.test:81/", "http://xn--mnchen-3ya.test:81/"),
            ("http://h/a b?c d#e f", "http://h/a%20b?c%20d"),
            ("http://h/<a>`?\"b\"", "http://h/%3Ca%3E%60?%22b%22"),
            (" http://h\\a\\b\n", "http://h/a/b"),
            ("WS://h", "ws://h/"),
            ("http://127.1:81/", "http://127.0.0.1:81/"),
            ("http://[fe80::1%eth0]:81/a b", "http://[fe80::1%eth0]:81/a%20b"),
        ] {
            assert_eq!(parse(text).map(|uri| uri.to_string()).as_deref(), Ok(sent), "{text}");
        }
        for text in ["http://h:99999/", "http://h:x/", "http://", "http://a b/", "h/x", "mailto:a"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn location_is_odd_only_if_it_needs_repair() {
        for location in ["/a%20b?c=http:/d", "a", "//h/", "HTTPS://h//a", "?a"] {
            assert!(!is_odd_location(location.as_bytes()), "{location}");
        }
        for location in ["/a b", "/100%", "/%zz", "/é", "/a\\b", "http:///h/", "https:/h", "///h"]
        {
            assert!(is_odd_location(location.as_bytes()), "{location}");
        }
    }

    #[test]
    fn zone_is_used_to_connect_but_is_not_sent() {
        for (text, host) in [
            ("http://[fe80::1%25eth0]:81/", "[fe80::1%eth0]"),
            ("http://[fe80::1%eth0]:81/", "[fe80::1%eth0]"),
            ("http://[fe80::1%25]:81/", "[fe80::1%25]"),
        ] {
            let uri = parse(text).expect(text);
            let endpoint = Endpoint::of(&uri);
            assert_eq!((&*endpoint.host, &*endpoint.name()), (host, "[fe80::1]"));
            assert_eq!(host_header(&uri), "[fe80::1]:81");
            let next = resolve(&uri, b"a b").expect("a URL");
            assert_eq!(Endpoint::of(&next), endpoint);
        }
    }

    #[test]
    fn location_is_resolved_against_the_url_of_the_answer() {
        let base: Uri = "http://H:81/a/b?c".parse().expect("a URL");
        for (location, url) in [
            (&b"/x"[..], "http://H:81/x"),
            (b"x", "http://H:81/a/x"),
            (b"../x/./y?q=..#f", "http://H:81/x/y?q=.."),
            (b"?d='e'", "http://H:81/a/b?d='e'"),
            (b"#top", "http://H:81/a/b?c"),
            (b"../../..", "http://H:81/"),
            (b"//o/x", "http://o/x"),
            (b"https://z/#top", "https://z/"),
            (b"HTTPS://z/a/../b", "https://z/b"),
            (b"/Home Page.aspx?a b", "http://H:81/Home%20Page.aspx?a%20b"),
            (b"/{x}", "http://H:81/{x}"),
            (b"\\x\\y", "http://H:81/x/y"),
            (b"/\\o/x", "http://o/x"),
            (b"http:x", "http://H:81/a/x"),
            (b"https:/z/x", "https://z/x"),
            (b"/caf\xe9", "http://H:81/caf%E9"),
            ("//münchen.test/".as_bytes(), "http://xn--mnchen-3ya.test/"),
        ] {
            let next = resolve(&base, location).map(|uri| uri.to_string());
            assert_eq!(next.as_deref(), Some(url), "{}", location.escape_ascii());
        }
        for location in ["ftp://x/", "ws://x/", "javascript:x", "http://x:99999/", "http://"] {
            assert_eq!(resolve(&base, location.as_bytes()), None, "{location}");
        }
    }
}
