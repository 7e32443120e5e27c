//! Defines `http:` of a probe: one request, or several requests in order.

use probity_proto::http_options::RUN_ID;
use probity_proto::v1::*;

use super::assertion::json_path;
use super::fields::{uncaptured_expectations, undefined_captures};
use super::http_request::{RequestFields, request, texts};
use super::tls;
use crate::credentials::secret;
use crate::define::*;
use crate::made_nodes::has_text;
use crate::read::At;

/// Limit for the number of requests in one HTTP probe. It also limits how many values a probe can
/// capture from one response for use in later requests.
const REQUESTS_MAX: usize = 20;

/// The values of `version`.
pub const HTTP_VERSIONS: &[(&str, HttpVersion)] = &[
    ("auto", HttpVersion::Auto),
    ("1.1", HttpVersion::HttpVersion11),
    ("2", HttpVersion::HttpVersion2),
    ("3", HttpVersion::HttpVersion3),
];
/// The values of `compression`.
pub const CODINGS: &[&str] = &["gzip", "br", "zstd", "deflate"];
/// Limit for the size of a body, because each concurrent run can hold a whole body in memory.
const BODY_MAX: &str = "100MiB";
/// The highest `maxBodyBytes` and `maxDecompressedBytes`, as a number.
pub const BODY_BYTES_MAX: u64 = 100 << 20;
/// The default of `maxBodyBytes`.
pub const BODY_BYTES_DEFAULT: u64 = 1 << 20;
/// The default of `maxDecompressedBytes`.
pub const DECOMPRESSED_BYTES_DEFAULT: u64 = 10 << 20;

fields! {
    pub(super) struct HttpFields {
        request: HttpStep = inline(request),
        /// Several requests in order, instead of a single one. In url, headers, body, form, json
        /// and expect, $(captures.NAME) refers to a value that an earlier request captured.
        requests: Option<Vec<StepFields>> =
            list_of(1..=REQUESTS_MAX, "requests", object(as_written)),
        /// HTTP version. auto uses HTTP/2 if the server offers it by ALPN, otherwise HTTP/1.1.
        /// Without TLS, 2 means HTTP/2 with prior knowledge. 3 connects directly with QUIC.
        version: HttpVersion = words(HTTP_VERSIONS).or("auto"),
        /// Reuse connections for later requests and runs. A run on a reused connection has no
        /// resolve, connect or tls phase.
        reuse: bool = flag().or("false"),
        /// Proxy to use. The proxy resolves names.
        proxy: Option<HttpProxy> = object(proxy),
        /// If the status is unexpected and 400 or more, report the start of the body. Notifications
        /// show this excerpt.
        excerpt: bool = flag().or("true"),
        /// Content codings to request and decode.
        compression: Vec<String> = list(word(CODINGS)),
        /// Maximum size of the received body. A larger body is bad. With the default, a body may
        /// have up to 100MiB if no assertion or capture reads it.
        max_body_bytes: u64 = size_up_to(BODY_MAX).or("1MiB"),
        /// Maximum size of the decoded body. A larger body is bad. The default limit applies only
        /// if an assertion or a capture reads the body.
        max_decompressed_bytes: u64 = size_up_to(BODY_MAX).or("10MiB"),
        /// TLS options: how the server is verified.
        tls: Option<TlsOptions> = tls::options(),
    }
    rules [Rule::excludes("requests", &RequestFields::shape().keys())
        .hint("put it into the requests that need it")]
}

pub(super) fn http(f: HttpFields, errors: &mut ValidationErrors) -> HttpCheck {
    if f.version == HttpVersion::HttpVersion3 {
        fits_quic(&f, errors);
    }
    for text in texts(&f.request) {
        undefined_captures(&f.here.at(), text, &[], errors);
    }
    uncaptured_expectations(&f.here.at(), &[], errors);
    let (one, steps) = match f.requests {
        Some(all) => (HttpStep::default(), requests(all, errors)),
        None => (f.request, Vec::new()),
    };
    HttpCheck {
        url: one.url,
        method: one.method,
        headers: one.headers,
        body: one.body,
        form: one.form,
        json_body: one.json_body,
        body_secret_ref: one.body_secret_ref,
        auth: one.auth,
        expect: one.expect,
        follow_redirects: one.follow_redirects,
        steps,
        tls: f.tls.map(Box::new),
        version: f.version.into(),
        reuse: f.reuse,
        proxy: f.proxy.map(Box::new),
        no_excerpt: !f.excerpt,
        compression: f.compression,
        max_body_bytes: f.max_body_bytes,
        max_decompressed_bytes: f.max_decompressed_bytes,
        has_run_id: false,
    }
}

/// Completes each URL that is only a path, such as `/orders`, with the server of the `target`.
pub(super) fn resolve_paths(check: &mut HttpCheck, target: &str) {
    let Some((scheme, rest)) = target.split_once("://") else { return };
    let server = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    let urls = check.steps.iter_mut().map(|step| &mut step.url).chain([&mut check.url]);
    for url in urls.filter(|url| url.starts_with('/') && !url.starts_with("//")) {
        *url = format!("{scheme}://{server}{url}");
    }
}

/// Lets the prober fill in `$(run.id)`, if the probe's own text has it. A discovered target cannot.
pub(super) fn enable_run_id(spec: &mut ProbeSpec, at: &At<'_>, errors: &mut ValidationErrors) {
    let reference = format!("$({RUN_ID})");
    if !has_text(at.node, &reference) {
        return;
    }
    let kind = spec.kind.as_mut().and_then(|kind| kind.kind.as_mut());
    let is_filled = if let Some(check_kind::Kind::Http(check)) = kind {
        check.has_run_id = true;
        let auths = check.auth.iter().chain(check.steps.iter().flat_map(|step| &step.auth));
        !format!("{:?}{:?}", check.tls, Vec::from_iter(auths)).contains(&reference)
    } else {
        false
    };
    if !is_filled {
        let hint = "it works in the url, headers, body, form, json and expect of an HTTP request";
        errors.warn(&at.path, at.place(), &format!("{reference} is not filled in here"), hint);
    }
}

/// Rejects the two options that do not work with QUIC. One is a proxy, because proxies forward only
/// TCP. The other is a maximum TLS version below 1.3 (RFC 9001, section 4.2).
fn fits_quic(f: &HttpFields, errors: &mut ValidationErrors) {
    if f.proxy.is_some() {
        let hint = "leave out the proxy, or set version to auto, 1.1 or 2";
        f.here.reject(errors, "proxy", "HTTP/3 cannot use a proxy", hint);
    }
    if f.tls.as_ref().is_some_and(|t| !["", "1.3"].contains(&t.max_version.as_str())) {
        f.here.reject(errors, "tls.maxVersion", "HTTP/3 needs TLS 1.3", "leave maxVersion out");
    }
}

/// Checks that a URL has the scheme that the HTTP version needs.
pub(super) fn scheme_fits(check: &HttpCheck, url: &str) -> Result<(), String> {
    match (check.version(), url.starts_with("http://")) {
        (HttpVersion::HttpVersion3, true) => {
            Err(format!("{url:?} does not work with HTTP/3 (expected https://)"))
        }
        _ => Ok(()),
    }
}

fields! {
    struct ProxyFields {
        /// http://host:port or socks5://host:port.
        url: String = string(proxy_url, "http://proxy:3128").required(),
        /// The user's name at the proxy.
        username: String = text(),
        /// The password at the proxy.
        password: String = secret(),
    }
    rules [
        Rule::need(&["username"], "password").counting(Counts::Filled),
        Rule::need(&["password"], "username").counting(Counts::Filled),
    ]
}

fn proxy(f: ProxyFields, _: &mut ValidationErrors) -> HttpProxy {
    HttpProxy { url: f.url, username: f.username, password_secret_ref: f.password }
}

/// Checks a proxy URL: `http://host:port` or `socks5://host:port`.
pub fn proxy_url(text: &str) -> Result<String, String> {
    let fine = |rest: &str| {
        let (host, port) = rest.trim_end_matches('/').rsplit_once(':')?;
        (!host.is_empty() && !host.contains(['/', '@']) && port.parse::<u16>().is_ok())
            .then_some(())
    };
    let rest = text.strip_prefix("http://").or_else(|| text.strip_prefix("socks5://"));
    match rest.and_then(fine) {
        Some(()) => Ok(text.trim_end_matches('/').to_owned()),
        None => Err(format!(
            "invalid proxy URL {text:?}: expected http://host:port or socks5://host:port (set \
             username and password separately)"
        )),
    }
}

fields! {
    struct StepFields {
        /// The name of the request in results.
        name: Option<String> = text().by_default("request N"),
        request: HttpStep = inline(request),
        /// Values to capture for later requests, by name.
        capture: Vec<Capture> = captures(),
        /// Send the request after a failure too, to clean up. It is skipped if a capture that it
        /// sends is missing. The other requests before it get three quarters of the timeout.
        always: bool = flag().or("false"),
    }
}

fn requests(all: Vec<StepFields>, errors: &mut ValidationErrors) -> Vec<HttpStep> {
    let mut captured: Vec<String> = Vec::new();
    let lower = |(number, f): (u32, StepFields)| {
        for text in texts(&f.request) {
            undefined_captures(&f.here.at(), text, &captured, errors);
        }
        uncaptured_expectations(&f.here.at(), &captured, errors);
        captured.extend(f.capture.iter().map(|capture| capture.name.clone()));
        let name = f.name.unwrap_or_else(|| format!("request {number}"));
        HttpStep { name, captures: f.capture, always: f.always, ..f.request }
    };
    (1..).zip(all).map(lower).collect()
}

fields! {
    struct CaptureFields {
        /// Captures a value of a JSON body (RFC 9535).
        json_path: String = string(json_path, "$.id"),
        /// Captures the value of this header. With matches, all headers of the name are searched.
        header: String = text(),
        /// Captures the first group of this regular expression, or else its whole match. Without
        /// jsonPath and header, it searches the body.
        matches: String = pattern(),
    }
    rules [
        Rule::at_most_one("sources", &["jsonPath", "header"]),
        Rule::any_of(&["jsonPath", "header", "matches"], "the source is missing"),
    ]
}

fn captures() -> Type<Vec<Capture>> {
    let keys = Keys {
        pattern: "^[A-Za-z0-9_]+$",
        what: "capture name",
        hint: "expected letters, digits and _",
    };
    let lower = |(name, f): (String, CaptureFields)| Capture {
        name,
        json_path: f.json_path,
        header: f.header,
        pattern: f.matches,
    };
    map_of(REQUESTS_MAX, Some(keys), object(as_written))
        .then(move |all, _, _| Some(all.into_iter().map(lower).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_the_body_limits_are_those_of_the_fields() {
        let usual = object(http).value_of("{}");
        assert_eq!(usual.max_body_bytes, BODY_BYTES_DEFAULT);
        assert_eq!(usual.max_decompressed_bytes, DECOMPRESSED_BYTES_DEFAULT);
        assert_eq!(probity_proto::units::parse_bytes(BODY_MAX), Ok(BODY_BYTES_MAX));
    }
}
