//! Finds the protocol and the URL of a signal.
//!
//! People copy an endpoint from the documentation of their collector, and often set no protocol.
//! Port 4318 and a path such as `/v1/traces` exist only for HTTP, so they choose that protocol.

/// The usual port of OTLP over gRPC.
pub(crate) const GRPC_PORT: u16 = 4317;
/// The usual port of OTLP over HTTP.
const HTTP_PORT: u16 = 4318;
const SIGNAL_PATHS: [&str; 2] = ["/v1/traces", "/v1/metrics"];
const PLAIN_SCHEMES: [&str; 3] = ["http", "grpc", "unix"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Grpc,
    Http,
}

/// The variables that decide where a signal goes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Given<'a> {
    pub(crate) url: &'a str,
    /// Whether all signals have this URL.
    pub(crate) is_shared: bool,
    pub(crate) protocol: Option<Protocol>,
    /// Whether a URL without a scheme works without TLS.
    pub(crate) is_insecure: bool,
    /// The path of the signal over HTTP.
    pub(crate) signal_path: &'static str,
}

/// Where a signal goes.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) protocol: Protocol,
    pub(crate) url: String,
    pub(crate) port: Option<u16>,
}

impl Endpoint {
    pub(crate) fn of(given: Given<'_>) -> Endpoint {
        let url = given.url.trim();
        let default_scheme = if given.is_insecure { "http" } else { "https" };
        let (scheme, rest) = url.split_once("://").unwrap_or((default_scheme, url));
        // The gRPC client would speak clear text for any scheme except https, even for grpcs.
        let plain = PLAIN_SCHEMES.into_iter().find(|plain| plain.eq_ignore_ascii_case(scheme));
        let scheme = plain.unwrap_or("https");
        let (rest, query) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let port = authority.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let trimmed = path.trim_end_matches('/');
        let base = SIGNAL_PATHS.iter().find_map(|signal| trimmed.strip_suffix(signal));
        let looks_like_http = port == Some(HTTP_PORT) || base.is_some();
        let guess = if looks_like_http { Protocol::Http } else { Protocol::Grpc };
        let protocol = given.protocol.unwrap_or(guess);
        // With a protocol, the specification takes the URL of one signal as it is.
        let lacks_path = given.is_shared || trimmed.is_empty() && given.protocol.is_none();
        let path = if protocol == Protocol::Http && lacks_path {
            format!("{}{}", base.unwrap_or(trimmed), given.signal_path)
        } else {
            path.to_owned()
        };
        Endpoint { protocol, url: format!("{scheme}://{authority}{path}{query}"), port }
    }

    pub(crate) fn uses_tls(&self) -> bool {
        self.url.starts_with("https://")
    }
}

#[cfg(test)]
mod tests {
    use super::Protocol::{Grpc, Http};
    use super::*;

    const SHARED: Given<'_> = Given {
        url: "",
        is_shared: true,
        protocol: None,
        is_insecure: false,
        signal_path: "/v1/metrics",
    };

    #[test]
    fn port_or_path_chooses_http_unless_a_protocol_is_set() {
        let own = Given { is_shared: false, ..SHARED };
        let with = |protocol, given| Given { protocol: Some(protocol), ..given };
        for (given, url, protocol, expected) in [
            (SHARED, "http://c:4317", Grpc, "http://c:4317"),
            (SHARED, "c:4317", Grpc, "https://c:4317"),
            (SHARED, "grpc://c:4317", Grpc, "grpc://c:4317"),
            (SHARED, "grpcs://c:4317", Grpc, "https://c:4317"),
            (SHARED, "unix:///run/otel", Grpc, "unix:///run/otel"),
            (SHARED, "http://c:4318/", Http, "http://c:4318/v1/metrics"),
            (SHARED, "http://[::1]:4318", Http, "http://[::1]:4318/v1/metrics"),
            (SHARED, "c:4318", Http, "https://c:4318/v1/metrics"),
            (Given { is_insecure: true, ..SHARED }, "c:4318", Http, "http://c:4318/v1/metrics"),
            (SHARED, "https://c/otlp/v1/traces/?a=b", Http, "https://c/otlp/v1/metrics?a=b"),
            (own, "http://c:4318", Http, "http://c:4318/v1/metrics"),
            (own, "http://c:4318/own", Http, "http://c:4318/own"),
            (own, "https://c/v1/metrics", Http, "https://c/v1/metrics"),
            (with(Http, own), "http://c:4318", Http, "http://c:4318"),
            (with(Http, SHARED), "http://c/otlp", Http, "http://c/otlp/v1/metrics"),
            (with(Grpc, SHARED), "http://c:4318", Grpc, "http://c:4318"),
        ] {
            let found = Endpoint::of(Given { url, ..given });

            assert_eq!((found.protocol, found.url.as_str()), (protocol, expected), "{url}");
        }
    }
}
