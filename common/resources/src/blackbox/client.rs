//! Reads the options of Prometheus' HTTP client: credentials, headers with secrets, and proxies.

use std::collections::BTreeMap;

use super::super::read::{At, Fields};
use super::report::Report;
use super::values::{Secret, Tls, given, secret, secret_refs, text, texts, tls};

/// The credentials of a request.
#[derive(Debug, Clone)]
pub enum Authorization {
    /// Basic authentication (RFC 7617).
    Basic {
        /// The user name. `None`: empty.
        username: Option<Secret>,
        /// The password. `None`: empty.
        password: Option<Secret>,
    },
    /// OAuth 2 client credentials (RFC 6749, section 4.4).
    OAuth2(Box<OAuth2>),
    /// An `Authorization` header that consists of a configured scheme and its credentials, such as
    /// `Bearer <token>`.
    Scheme {
        /// The first word of the header's value, usually `Bearer`.
        scheme: String,
        /// The text after the scheme, such as a token.
        credentials: Secret,
    },
}

/// The options of `oauth2`.
#[derive(Debug, Clone)]
pub struct OAuth2 {
    /// The client's id.
    pub client_id: String,
    /// The client's secret.
    pub client_secret: Option<Secret>,
    /// The requested scopes.
    pub scopes: Vec<String>,
    /// URL of the token endpoint.
    pub token_url: String,
    /// Further parameters of the token request.
    pub endpoint_params: BTreeMap<String, String>,
    /// TLS options of the token request.
    pub tls: Tls,
    /// The proxy for the token request.
    pub proxy: Option<Proxy>,
}

/// The proxy options.
#[derive(Clone)]
pub struct Proxy {
    /// Which proxy is used, and for which hosts.
    pub source: ProxySource,
    /// Headers of the CONNECT request.
    pub connect_headers: Vec<(String, String)>,
}

/// Shows nothing, because the URL and the headers can contain passwords.
impl std::fmt::Debug for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Proxy").finish_non_exhaustive()
    }
}

/// Where the address of a proxy comes from.
#[derive(Clone)]
pub enum ProxySource {
    /// `proxy_url`
    Url {
        /// It can contain a user name and a password.
        url: String,
        /// The hosts that are reached directly, separated by commas.
        no_proxy: String,
    },
    /// `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`
    Environment,
}

/// The parts of a proxy's URL.
#[derive(PartialEq)]
pub struct ProxyUrl {
    /// `http://host:port` or `socks5://host:port`
    pub without_credentials: String,
    /// Percent-encoded, and can be empty.
    pub username: String,
    /// Percent-encoded, and can be empty.
    pub password: String,
}

/// Parses the URL of a proxy. The error does not repeat the URL, which can contain a password.
pub fn proxy_url(text: &str) -> Result<ProxyUrl, String> {
    let whole = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let expected = "expected http://host:port or socks5://host:port";
    let url =
        url::Url::parse(&whole).map_err(|e| format!("invalid proxy URL: {e} ({expected})"))?;
    let (scheme, port) = match url.scheme() {
        "http" => ("http", 80),
        "socks5" | "socks5h" => ("socks5", 1_080),
        other => return Err(format!("a proxy URL with {other}: is not supported ({expected})")),
    };
    let host = url.host_str().ok_or_else(|| format!("the proxy URL has no host ({expected})"))?;
    Ok(ProxyUrl {
        without_credentials: format!("{scheme}://{host}:{}", url.port().unwrap_or(port)),
        username: url.username().to_owned(),
        password: url.password().unwrap_or_default().to_owned(),
    })
}

pub(super) fn proxy(f: &mut Fields<'_>, r: &mut Report) -> Option<Proxy> {
    let url = given(f, "proxy_url");
    let no_proxy = text(f, "no_proxy", r).unwrap_or_default();
    let from_environment = f.flag("proxy_from_environment", &mut r.file).unwrap_or(false);
    let connect_headers = lists(f, "proxy_connect_header", r);
    let mut conflict = |key: &str, message: &str| {
        r.file.add(&f.path_of(key), f.node().place_of(key), message, "");
    };
    if url.is_some() && from_environment {
        conflict("proxy_url", "both proxy_url and proxy_from_environment are given");
    }
    if !no_proxy.is_empty() && f.node().get("proxy_url").is_none() {
        conflict("no_proxy", "no_proxy needs proxy_url");
    }
    if !connect_headers.is_empty() && url.is_none() && !from_environment {
        let message = "proxy_connect_header needs proxy_url or proxy_from_environment";
        conflict("proxy_connect_header", message);
    }
    let source = match url {
        Some(at) => {
            at.parsed(&mut r.module, proxy_url);
            ProxySource::Url { url: at.text(&mut r.file)?, no_proxy }
        }
        None if from_environment => ProxySource::Environment,
        None => return None,
    };
    Some(Proxy { source, connect_headers })
}

/// Reads names, each with one value or a list of values.
pub(super) fn lists(
    f: &mut Fields<'_>,
    key: &'static str,
    r: &mut Report,
) -> Vec<(String, String)> {
    let mut pairs = Vec::new();
    for (name, at) in children(f, key, r) {
        let values = if at.scalar().is_some() { vec![at] } else { at.items(&mut r.file) };
        pairs.extend(values.iter().filter_map(|at| Some((name.clone(), at.text(&mut r.file)?))));
    }
    pairs
}

fn children<'t>(f: &mut Fields<'t>, key: &'static str, r: &mut Report) -> Vec<(String, At<'t>)> {
    f.get(key);
    let mut children = f.checked_children(key, &mut r.file);
    children.retain(|(_, at)| !at.node.is_null());
    children
}

/// One value of a header.
#[derive(Debug, Clone)]
pub enum HeaderValue {
    /// An item of `values`.
    Plain(String),
    /// An item of `secrets` or `files`.
    Secret(Secret),
}

/// Reads `{NAME: {values: [...], secrets: [...], files: [...]}}`, or `{NAME: VALUE}`.
pub(super) fn headers(
    f: &mut Fields<'_>,
    key: &'static str,
    r: &mut Report,
) -> Vec<(String, HeaderValue)> {
    let mut found = Vec::new();
    for (name, at) in children(f, key, r) {
        if let Some(value) = at.scalar() {
            found.push((name, HeaderValue::Plain(value.to_owned())));
            continue;
        }
        let Some(mut h) = at.fields(&mut r.file) else { continue };
        let plain = texts(&mut h, "values", r).into_iter().map(HeaderValue::Plain);
        let given = texts(&mut h, "secrets", r).into_iter().map(Secret::Given);
        let files = texts(&mut h, "files", r).into_iter().map(Secret::File);
        let values = plain.chain(given.chain(files).map(HeaderValue::Secret));
        found.extend(values.map(|value| (name.clone(), value)));
        h.finish(&mut r.file);
    }
    found
}

/// The `grant_type` with which the client signs a token itself (RFC 7523).
const JWT_BEARER: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";
/// The options that only apply to [`JWT_BEARER`].
const JWT_KEYS: [&str; 8] = [
    "client_certificate_key_id",
    "client_certificate_key",
    "client_certificate_key_file",
    "client_certificate_key_ref",
    "signature_algorithm",
    "iss",
    "audience",
    "claims",
];

fn oauth2(f: &mut Fields<'_>, r: &mut Report) -> Option<Box<OAuth2>> {
    let mut o = f.get("oauth2").and_then(|at| at.fields(&mut r.file))?;
    secret_refs(&mut o, &["client_secret_ref"], r);
    if let Some(at) = o.get("grant_type").filter(|at| at.scalar() == Some(JWT_BEARER)) {
        r.unsupported(&at, "the grant type jwt-bearer is not supported", "use client_credentials");
    }
    for key in JWT_KEYS {
        o.get(key);
    }
    let found = OAuth2 {
        client_id: o.need_text("client_id", &mut r.file),
        client_secret: secret(&mut o, "client_secret", "client_secret_file", &mut r.file),
        scopes: texts(&mut o, "scopes", r),
        token_url: o.need_text("token_url", &mut r.file),
        endpoint_params: o.map("endpoint_params", &mut r.file),
        tls: tls(&mut o, r),
        proxy: proxy(&mut o, r),
    };
    o.finish(&mut r.file);
    Some(Box::new(found))
}

pub(super) fn authorization(f: &mut Fields<'_>, r: &mut Report) -> Option<Authorization> {
    let mut found: Vec<Authorization> = Vec::new();
    if let Some(mut basic) = f.get("basic_auth").and_then(|at| at.fields(&mut r.file)) {
        secret_refs(&mut basic, &["username_ref", "password_ref"], r);
        let username = secret(&mut basic, "username", "username_file", &mut r.file);
        let password = secret(&mut basic, "password", "password_file", &mut r.file);
        basic.finish(&mut r.file);
        found.push(Authorization::Basic { username, password });
    }
    if let Some(mut a) = f.get("authorization").and_then(|at| at.fields(&mut r.file)) {
        secret_refs(&mut a, &["credentials_ref"], r);
        let scheme = text(&mut a, "type", r).map_or("Bearer".to_owned(), |s| s.trim().to_owned());
        if scheme.eq_ignore_ascii_case("basic") {
            let message = "authorization does not support Basic";
            r.file.add(&a.path_of("type"), a.place(), message, "use basic_auth");
        }
        let credentials = secret(&mut a, "credentials", "credentials_file", &mut r.file);
        a.finish(&mut r.file);
        found.extend(credentials.map(|credentials| Authorization::Scheme { scheme, credentials }));
    }
    if let Some(credentials) = secret(f, "bearer_token", "bearer_token_file", &mut r.file) {
        found.push(Authorization::Scheme { scheme: "Bearer".to_owned(), credentials });
    }
    found.extend(oauth2(f, r).map(Authorization::OAuth2));
    if found.len() > 1 {
        r.file.add(
            &f.path,
            f.place(),
            "more than one authentication method is set",
            "one of basic_auth, authorization, oauth2, bearer_token, bearer_token_file",
        );
    }
    found.pop()
}
