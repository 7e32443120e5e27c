//! The web address of a cluster, such as `https://example.com/probity`.
//!
//! A tunnel leads to the leader. A fragment names another member by its gRPC address, as in
//! `https://example.com/probity#10.0.0.2:7601`.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tonic::transport::Uri;

/// The path of the WebSocket, below the web address.
pub const PATH: &str = "/api/tunnel";

/// An address that begins with `http://` or `https://`.
#[derive(Debug, Clone)]
pub struct WebAddress {
    pub(crate) url: Uri,
    member: Option<String>,
    has_path: bool,
}

impl WebAddress {
    /// Returns `None` for `host:port`, and for a URL with a login, a query or an invalid port.
    pub fn parse(text: &str) -> Option<WebAddress> {
        let (base, member) = match text.split_once('#') {
            Some((base, member)) => (base, Some(member.to_owned())),
            None => (text, None),
        };
        let rest = base.strip_prefix("https://").or_else(|| base.strip_prefix("http://"))?;
        let url: Uri = base.parse().ok()?;
        let authority = url.authority()?;
        let is_valid = !authority.host().is_empty()
            && !authority.as_str().contains('@')
            && (authority.port().is_some() || authority.as_str() == authority.host())
            && url.query().is_none();
        is_valid.then(|| WebAddress { url, member, has_path: rest.contains('/') })
    }

    pub(super) fn has_tls(&self) -> bool {
        self.url.scheme_str() == Some("https")
    }

    /// HOST:PORT of the web server.
    pub fn server(&self) -> String {
        host_and_port(&self.url)
    }

    /// The gRPC address that this text may mean instead: `https://HOST:PORT` names either port.
    pub(crate) fn as_direct(&self) -> Option<String> {
        if self.has_path || self.url.port().is_none() {
            return None;
        }
        Some(self.member.clone().unwrap_or_else(|| self.server()))
    }

    pub(super) fn socket_url(&self) -> String {
        let base = self.url.to_string().replacen("http", "ws", 1);
        let url = format!("{}{PATH}", base.trim_end_matches('/'));
        match &self.member {
            Some(member) => {
                format!("{url}?member={}", utf8_percent_encode(member, NON_ALPHANUMERIC))
            }
            None => url,
        }
    }
}

pub(super) fn host_and_port(url: &Uri) -> String {
    let usual_port = if url.scheme_str() == Some("https") { 443 } else { 80 };
    format!("{}:{}", url.host().unwrap_or_default(), url.port_u16().unwrap_or(usual_port))
}

/// The address that leads to the gRPC address `member`, for a client that came in by `current`.
pub fn to_member(current: &str, member: &str) -> String {
    if WebAddress::parse(current).is_none() {
        return member.to_owned();
    }
    let base = current.split_once('#').map_or(current, |(base, _)| base);
    format!("{base}#{member}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_is_below_the_web_address() {
        for (text, server, socket) in [
            ("https://example.com", "example.com:443", "wss://example.com/api/tunnel"),
            ("http://example.com/a/", "example.com:80", "ws://example.com/a/api/tunnel"),
            ("https://[::1]:8/a#b:1", "[::1]:8", "wss://[::1]:8/a/api/tunnel?member=b%3A1"),
        ] {
            let web = WebAddress::parse(text).expect(text);
            assert_eq!(web.server(), server);
            assert_eq!(web.socket_url(), socket);
            assert_eq!(web.as_direct(), None, "{text}");
        }
    }

    #[test]
    fn other_texts_are_not_web_addresses() {
        for text in ["a:1", "https://", "https://u:p@a:1", "https://a/?b", "https://a:99999"] {
            assert!(WebAddress::parse(text).is_none(), "{text}");
        }
    }

    #[test]
    fn client_keeps_its_way_in_when_it_follows_the_leader() {
        assert_eq!(to_member("a:1", "b:1"), "b:1");
        assert_eq!(to_member("https://a/p#b:1", "c:1"), "https://a/p#c:1");
        let either = WebAddress::parse(&to_member("https://a:1", "b:1")).expect("valid");
        assert_eq!(either.as_direct().as_deref(), Some("b:1"));
    }
}
