//! Reads `http:` and `websocket:` of a blackbox module.

use std::collections::BTreeMap;

use probity_input::scalar;
use probity_proto::units;

use super::super::Problem;
use super::super::read::{At, Fields};
use super::client::{Authorization, HeaderValue, Proxy, authorization, headers, proxy};
use super::net::{QueryResponse, query_response};
use super::report::Report;
use super::values::{Ip, Tls, bytes, given, ip, items, quantity, text, texts, tls};

/// The options of `http:`.
#[derive(Debug, Clone)]
pub struct Http {
    /// Valid status codes. Empty: 200 to 299.
    pub valid_status_codes: Vec<u32>,
    /// Valid HTTP versions, such as "1.1" or "2". Empty: any.
    pub valid_http_versions: Vec<String>,
    /// The request method as written, without converting it to upper case.
    pub method: String,
    /// Request headers, sorted by name.
    pub headers: BTreeMap<String, String>,
    /// Further request headers, which can have several values and can be secret.
    pub http_headers: Vec<(String, HeaderValue)>,
    /// The proxy.
    pub proxy: Option<Proxy>,
    /// Whether only the proxy resolves the target's name.
    pub skip_resolve_phase_with_proxy: bool,
    /// Limit for the body, in bytes. 0: only the prober's own limit applies.
    pub body_size_limit: u64,
    /// The expected compression of the response body: gzip, br, deflate, or empty.
    pub compression: String,
    /// Whether redirects are followed.
    pub follow_redirects: bool,
    /// The run is bad if TLS was used.
    pub fail_if_ssl: bool,
    /// The run is bad if TLS was not used.
    pub fail_if_not_ssl: bool,
    /// The run is bad if one of these matches the body.
    pub fail_if_body_matches: Vec<String>,
    /// The run is bad unless all of these match the body.
    pub fail_if_body_not_matches: Vec<String>,
    /// The run is bad if one of these rules matches a response header.
    pub fail_if_header_matches: Vec<HeaderMatch>,
    /// The run is bad unless all of these rules match the response headers.
    pub fail_if_header_not_matches: Vec<HeaderMatch>,
    /// The run is bad if this is true for the body.
    pub fail_if_json_matches: Option<Expression>,
    /// The run is bad unless this is true for the body.
    pub fail_if_json_not_matches: Option<Expression>,
    /// TLS options.
    pub tls: Tls,
    /// The credentials of the request.
    pub authorization: Option<Authorization>,
    /// Whether HTTP/2 can be used over TLS.
    pub enable_http2: bool,
    /// Whether HTTP/3 is used, without a fallback.
    pub enable_http3: bool,
    /// Preference for IPv4 or IPv6.
    pub ip: Ip,
    /// The request body.
    pub body: Option<Body>,
}

/// A rule for a response header.
#[derive(Debug, Clone)]
pub struct HeaderMatch {
    /// The name of the header.
    pub header: String,
    /// Regular expression for the value.
    pub pattern: String,
    /// Whether the rule passes if the header is missing.
    pub allow_missing: bool,
}

/// The body of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// `body`
    Given(Vec<u8>),
    /// `body_file`
    File(String),
}

/// An expression in CEL, the Common Expression Language. The prober compiles it.
#[derive(Debug, Clone)]
pub struct Expression {
    /// The expression as written.
    pub text: String,
    /// Its place in the file, without a message.
    pub place: Problem,
}

impl Http {
    /// Whether a regular expression reads the body.
    pub fn has_body_patterns(&self) -> bool {
        !self.fail_if_body_matches.is_empty() || !self.fail_if_body_not_matches.is_empty()
    }

    /// Whether a CEL expression reads the body.
    pub fn has_cel(&self) -> bool {
        self.fail_if_json_matches.is_some() || self.fail_if_json_not_matches.is_some()
    }
}

impl Default for Http {
    fn default() -> Http {
        Http {
            valid_status_codes: Vec::new(),
            valid_http_versions: Vec::new(),
            method: "GET".to_owned(),
            headers: BTreeMap::new(),
            http_headers: Vec::new(),
            proxy: None,
            skip_resolve_phase_with_proxy: false,
            body_size_limit: 0,
            compression: String::new(),
            follow_redirects: true,
            fail_if_ssl: false,
            fail_if_not_ssl: false,
            fail_if_body_matches: Vec::new(),
            fail_if_body_not_matches: Vec::new(),
            fail_if_header_matches: Vec::new(),
            fail_if_header_not_matches: Vec::new(),
            fail_if_json_matches: None,
            fail_if_json_not_matches: None,
            tls: Tls::default(),
            authorization: None,
            enable_http2: true,
            enable_http3: false,
            ip: Ip::default(),
            body: None,
        }
    }
}

impl Http {
    /// Whether the header `Accept-Encoding` rules out the expected compression.
    pub fn excludes_own_compression(&self) -> bool {
        let header = self.headers.iter().find(|(n, _)| n.eq_ignore_ascii_case("accept-encoding"));
        let Some((_, value)) = header else { return false };
        let value = value.to_ascii_lowercase().replace(' ', "");
        let weights: BTreeMap<&str, &str> =
            value.split(',').map(|item| item.split_once(";q=").unwrap_or((item, "1"))).collect();
        let weight = weights.get(self.compression.as_str()).or(weights.get("*"));
        let is_accepted = weight.is_some_and(|q| !q.trim_matches(['0', '.']).is_empty());
        !(is_accepted || self.compression.is_empty() || value.is_empty())
    }
}

pub(super) fn http(f: &mut Fields<'_>, r: &mut Report) -> Http {
    let codes = items(f, "valid_status_codes", r);
    let code = |text: &str| {
        scalar::whole_number(text)
            .and_then(|n| u32::try_from(n).ok())
            .ok_or_else(|| format!("invalid HTTP status {text:?}"))
    };
    let follow = f.flag("follow_redirects", &mut r.file);
    // This option is deprecated, but overrides `follow_redirects`.
    let no_follow = f.flag("no_follow_redirects", &mut r.file);
    let mut flag = |key| f.flag(key, &mut r.file);
    let switches = Http {
        follow_redirects: no_follow.map_or(follow.unwrap_or(true), |no| !no),
        skip_resolve_phase_with_proxy: flag("skip_resolve_phase_with_proxy").unwrap_or(false),
        fail_if_ssl: flag("fail_if_ssl").unwrap_or(false),
        fail_if_not_ssl: flag("fail_if_not_ssl").unwrap_or(false),
        enable_http2: flag("enable_http2").unwrap_or(true),
        enable_http3: flag("enable_http3").unwrap_or(false),
        ..Http::default()
    };
    let http = Http {
        valid_status_codes: codes.iter().filter_map(|at| at.parsed(&mut r.file, code)).collect(),
        valid_http_versions: texts(f, "valid_http_versions", r).into_iter().map(version).collect(),
        method: text(f, "method", r).unwrap_or_else(|| "GET".to_owned()),
        authorization: authorization(f, r),
        headers: f.map("headers", &mut r.file),
        http_headers: headers(f, "http_headers", r),
        proxy: proxy(f, r),
        body_size_limit: given(f, "body_size_limit")
            .and_then(|at| at.parsed(&mut r.file, size))
            .unwrap_or(0),
        compression: given(f, "compression")
            .and_then(|at| at.parsed(&mut r.module, compression))
            .unwrap_or_default(),
        fail_if_body_matches: patterns(f, "fail_if_body_matches_regexp", r),
        fail_if_body_not_matches: patterns(f, "fail_if_body_not_matches_regexp", r),
        fail_if_header_matches: header_matches(f, "fail_if_header_matches", r),
        fail_if_header_not_matches: header_matches(f, "fail_if_header_not_matches", r),
        fail_if_json_matches: expression(f, "fail_if_body_json_matches_cel", r),
        fail_if_json_not_matches: expression(f, "fail_if_body_json_not_matches_cel", r),
        tls: tls(f, r),
        ip: ip(f, r),
        body: body(f, r),
        ..switches
    };
    if http.enable_http3 && http.proxy.is_some() {
        let hint = "keep one of enable_http3 and the proxy";
        r.module.add(&f.path_of("proxy_url"), f.place(), "HTTP/3 cannot use a proxy", hint);
    }
    http
}

/// Converts `HTTP/2.0` to `2`. Any text is allowed; an unknown one matches no response.
fn version(text: String) -> String {
    match text.as_str() {
        "HTTP/1.0" => "1.0".to_owned(),
        "HTTP/1.1" => "1.1".to_owned(),
        "HTTP/2.0" | "HTTP/2" => "2".to_owned(),
        "HTTP/3.0" | "HTTP/3" => "3".to_owned(),
        _ => format!("{text:?}"),
    }
}

fn compression(text: &str) -> Result<String, String> {
    match text.to_ascii_lowercase().as_str() {
        "identity" => Ok(String::new()),
        known @ ("gzip" | "br" | "deflate") => Ok(known.to_owned()),
        _ => Err(format!("{text:?} is unknown (expected gzip, br, deflate, identity)")),
    }
}

fn body(f: &mut Fields<'_>, r: &mut Report) -> Option<Body> {
    let (given, file) = (bytes(f, "body", r), text(f, "body_file", r));
    if given.is_some() && file.is_some() {
        let place = f.node().place_of("body_file");
        r.file.add(&f.path_of("body_file"), place, "both body and body_file are given", "keep one");
    }
    given.map(Body::Given).or(file.map(Body::File))
}

fn expression(f: &mut Fields<'_>, key: &'static str, r: &mut Report) -> Option<Expression> {
    let at = f.get(key)?;
    Some(Expression { text: at.text(&mut r.file)?, place: r.place_of(&at) })
}

fn patterns(f: &mut Fields<'_>, key: &'static str, r: &mut Report) -> Vec<String> {
    items(f, key, r).iter().filter_map(|at| r.pattern(at)).collect()
}

fn header_matches(f: &mut Fields<'_>, key: &'static str, r: &mut Report) -> Vec<HeaderMatch> {
    items(f, key, r).iter().filter_map(|at| header_match(at, r)).collect()
}

fn header_match(at: &At<'_>, r: &mut Report) -> Option<HeaderMatch> {
    let mut f = at.fields(&mut r.file)?;
    let header = f.need_text("header", &mut r.file);
    let pattern = f.required("regexp", &mut r.file).and_then(|at| r.pattern(&at));
    let allow_missing = f.flag("allow_missing", &mut r.file).unwrap_or(false);
    f.finish(&mut r.file);
    Some(HeaderMatch { header, pattern: pattern?, allow_missing })
}

/// Parses a size such as `10MB`. As in blackbox_exporter, K, M and G are powers of 1024, with or
/// without an `i`.
fn size(text: &str) -> Result<u64, String> {
    let power = |n: i32| 1024f64.powi(n);
    let known = [("B", 0), ("KB", 1), ("MB", 2), ("GB", 3), ("TB", 4), ("PB", 5), ("EB", 6)];
    if let Some(bytes) = quantity(&text.replace("iB", "B"), &known.map(|(u, n)| (u, power(n)))) {
        return Ok(bytes);
    }
    if text.bytes().all(|b| b.is_ascii_digit()) {
        return Err(format!("{text:?} has no unit (expected for example 512KB, 10MB)"));
    }
    units::parse_bytes(&text.replace("KB", "KiB").replace("MB", "MiB").replace("GB", "GiB"))
}

/// The options of `websocket:`.
#[derive(Debug, Clone, Default)]
pub struct Websocket {
    /// Preference for IPv4 or IPv6.
    pub ip: Ip,
    /// Headers of the handshake.
    pub headers: Vec<(String, HeaderValue)>,
    /// The credentials of the handshake.
    pub authorization: Option<Authorization>,
    /// TLS options.
    pub tls: Tls,
    /// The conversation with the server. Each `expect` reads one message.
    pub query_response: Vec<QueryResponse>,
}

pub(super) fn websocket(f: &mut Fields<'_>, r: &mut Report) -> Websocket {
    let mut found = Websocket {
        ip: ip(f, r),
        headers: headers(f, "headers", r),
        query_response: query_response(f, r),
        ..Websocket::default()
    };
    if let Some(mut client) = f.get("http_config").and_then(|at| at.fields(&mut r.file)) {
        found.tls = tls(&mut client, r);
        found.authorization = authorization(&mut client, r);
        if let Some(Authorization::OAuth2(_)) = found.authorization {
            let hint = "use basic_auth or authorization";
            r.module.add(&client.path_of("oauth2"), client.place(), "is not supported here", hint);
        }
        // blackbox_exporter validates the remaining options, but they do not apply to a WebSocket.
        proxy(&mut client, r);
        headers(&mut client, "http_headers", r);
        client.flag("follow_redirects", &mut r.file);
        client.flag("enable_http2", &mut r.file);
        client.finish(&mut r.file);
    }
    found
}
