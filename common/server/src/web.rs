//! HTTP/1 for all servers. They share the loop that serves connections, a guard that checks each
//! request before it is routed, and the format of errors.
//!
//! The guard only accepts requests whose `Host` header names this server. This prevents DNS
//! rebinding, in which a foreign web page makes its own name resolve to this server and reads from
//! it. The guard also adds the security headers. The routes of each server decide who can read.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::json;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::Service;

use crate::listen::Conn;

/// How long a client can take to send the headers of a request. This also limits the wait for the
/// next request on a keep-alive connection.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(15);
/// Limit for the headers of a request. A browser sends about twenty.
const HEADERS_MAX: usize = 64;
/// Limit for the total size of a request's headers, in bytes. A token from an identity provider can
/// be several thousand bytes long.
const HEADER_BYTES_MAX: usize = 32 * 1024;
/// How long a stopping server waits for unfinished requests.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// The default Content-Security-Policy. Pages with a style sheet or a script set their own.
const CONTENT_POLICY: &str =
    "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const SECURITY_HEADERS: [(&str, &str); 7] = [
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "no-referrer"),
    ("content-security-policy", CONTENT_POLICY),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// Serves HTTP on the connections from `conns` until `stop` is cancelled. Adds a
/// [`crate::listen::Link`] to the extensions of each request, so that handlers can see the client's
/// address and certificate.
///
/// The future is boxed so that the server is compiled once, and not in the crate of each caller.
pub fn serve(
    conns: mpsc::Receiver<Conn>,
    router: Router,
    stop: CancellationToken,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(serve_until(conns, router, stop))
}

async fn serve_until(mut conns: mpsc::Receiver<Conn>, router: Router, stop: CancellationToken) {
    let tasks = TaskTracker::new();
    let mut builder = hyper::server::conn::http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_TIMEOUT)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEADER_BYTES_MAX);
    loop {
        let conn = tokio::select! {
            () = stop.cancelled() => break,
            conn = conns.recv() => match conn {
                Some(conn) => conn,
                None => break,
            },
        };
        let (link, close, router) = (conn.link.clone(), conn.close_token(), router.clone());
        let service = service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
            link.on_request();
            request.extensions_mut().insert(link.clone());
            router.clone().call(request)
        });
        let serving = builder.serve_connection(TokioIo::new(conn), service).with_upgrades();
        let stop = stop.clone();
        tasks.spawn(async move {
            tokio::pin!(serving);
            tokio::select! {
                // An error of one client, such as a closed connection or invalid HTTP, does not
                // concern the server.
                _ = &mut serving => return,
                () = close.cancelled() => return,
                () = stop.cancelled() => serving.as_mut().graceful_shutdown(),
            }
            let _ = serving.await;
        });
    }
    tasks.close();
    let _ = tokio::time::timeout(STOP_TIMEOUT, tasks.wait()).await;
}

/// HTTP middleware that rejects a request if its `Host` header does not name this server. On a
/// read-only server, the guard also rejects writes, except to the paths in `writable` and `except`.
#[derive(Debug, Clone)]
pub struct Guard {
    /// The host names of the server, in lower case. IP addresses and localhost are always accepted,
    /// and need not be listed.
    names: Arc<[String]>,
    /// Whether only GET and HEAD are allowed, except for `writable` paths.
    read_only: bool,
    /// The exceptions to `read_only`: URL paths that still accept POST requests.
    writable: &'static [&'static str],
    /// Path prefixes under which all HTTP methods are allowed, even on a read-only server.
    except: &'static [&'static str],
    /// Selects further requests that may write, by method and path.
    is_exempt: fn(&Method, &str) -> bool,
    /// Selects the requests that pass without any check, by method and path.
    is_public: fn(&Method, &str) -> bool,
}

impl Guard {
    /// Creates a guard for a server with these host names. A name can include a port, which is
    /// ignored.
    pub fn new(names: impl IntoIterator<Item = String>, read_only: bool) -> Guard {
        let names = names.into_iter().map(|name| host_of(&name)).collect();
        Guard {
            names,
            read_only,
            writable: &[],
            except: &[],
            is_exempt: |_, _| false,
            is_public: |_, _| false,
        }
    }

    /// Lets a read-only server accept POST requests to `paths`. The requests must have the content
    /// type `application/json`.
    ///
    /// The content type prevents cross-site request forgery: a browser does not let another website
    /// send `application/json` to this server.
    pub fn with_writable(self, paths: &'static [&'static str]) -> Guard {
        Guard { writable: paths, ..self }
    }

    /// Returns the error response if a read-only server does not allow the request.
    fn refuse_write(&self, request: &Request) -> Option<Response> {
        let is_exception = self.except.iter().any(|path| request.uri().path().starts_with(path))
            || (self.is_exempt)(request.method(), request.uri().path());
        let reads = matches!(*request.method(), Method::GET | Method::HEAD);
        if !self.read_only || reads || is_exception {
            return None;
        }
        if !self.writable.contains(&request.uri().path()) || request.method() != Method::POST {
            let why = "this path does not take this method; most of the HTTP API is read-only";
            let mut response = error(StatusCode::METHOD_NOT_ALLOWED, "bad_request", why.to_owned());
            response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
            return Some(response);
        }
        let content_type = request.headers().get(header::CONTENT_TYPE);
        let content_type = content_type.and_then(|value| value.to_str().ok()).unwrap_or_default();
        let media_type = content_type.split(';').next().unwrap_or_default().trim();
        (!media_type.eq_ignore_ascii_case("application/json")).then(|| {
            let why = format!(
                "invalid content type {content_type:?}: expected application/json (curl: -H \
                 'Content-Type: application/json')"
            );
            error(StatusCode::UNSUPPORTED_MEDIA_TYPE, "bad_request", why)
        })
    }

    /// Exempts all URL paths that start with one of `paths`, such as `/webhooks/`, from the
    /// read-only rule. They accept every HTTP method.
    pub fn except(self, paths: &'static [&'static str]) -> Guard {
        Guard { except: paths, ..self }
    }

    /// Exempts the requests that `is_exempt` selects from the read-only rule. Their handlers must
    /// prevent cross-site request forgery themselves.
    pub fn except_if(self, is_exempt: fn(&Method, &str) -> bool) -> Guard {
        Guard { is_exempt, ..self }
    }

    /// Accepts the requests that `is_public` selects with any `Host` header, or with none. Their
    /// handlers must be safe to call for any web page.
    pub fn with_public(self, is_public: fn(&Method, &str) -> bool) -> Guard {
        Guard { is_public, ..self }
    }

    /// Wraps `router`, so that the guard checks each request before it reaches a route.
    pub fn protect(self, router: Router) -> Router {
        router.layer(middleware::from_fn_with_state(self, guard))
    }
}

async fn guard(State(guard): State<Guard>, request: Request, next: Next) -> Response {
    let host = request
        .headers()
        .get(header::HOST)
        .and_then(|h| h.to_str().ok())
        .unwrap_or_default()
        .to_owned();
    let is_public = (guard.is_public)(request.method(), request.uri().path());
    let mut response = if !is_public && !is_own_host(&host, &guard.names) {
        let hint = "add it to httpNames in this server's configuration";
        error(
            StatusCode::MISDIRECTED_REQUEST,
            "bad_request",
            format!("host {host:?} is not served here ({hint})"),
        )
    } else if !is_public && let Some(refusal) = guard.refuse_write(&request) {
        refusal
    } else {
        next.run(request).await
    };
    for (name, value) in SECURITY_HEADERS {
        // A page can have a stricter policy of its own.
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// The host of host:port, in lower case and without brackets.
fn host_of(address: &str) -> String {
    let without_port = match address.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|b| b.is_ascii_digit()) => name,
        _ => address,
    };
    without_port.trim_matches(['[', ']']).to_ascii_lowercase()
}

/// Whether `host` refers to this server. That is true for any IP address, for localhost, and for
/// each of the server's `names`.
fn is_own_host(host: &str, names: &[String]) -> bool {
    let host = host_of(host);
    host == "localhost"
        || host.parse::<std::net::IpAddr>().is_ok()
        || !host.is_empty() && names.contains(&host)
}

/// An error in the format that all servers use.
pub fn error(status: StatusCode, code: &str, message: String) -> Response {
    (status, axum::Json(json!({"error": {"code": code, "message": message}}))).into_response()
}

/// A response that asks for a credential. Browsers show a login dialog, where the user enters the
/// token as the password.
pub fn unauthenticated(why: &str) -> Response {
    let mut response = error(StatusCode::UNAUTHORIZED, "unauthenticated", why.to_owned());
    for challenge in [
        "Bearer realm=\"probity\"",
        "Basic realm=\"probity: a token as the password\", charset=\"UTF-8\"",
    ] {
        response
            .headers_mut()
            .append(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
    }
    response
}

/// The Authorization header of a request.
pub fn authorization(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::AUTHORIZATION).and_then(|h| h.to_str().ok())
}

/// The credential of an Authorization header: a bearer token, or the password from a browser's
/// dialog.
pub fn bearer(header: &str) -> Option<String> {
    use base64::Engine;
    let (scheme, rest) = header.trim().split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(rest.trim().to_owned());
    }
    if scheme.eq_ignore_ascii_case("basic") {
        let bytes = base64::engine::general_purpose::STANDARD.decode(rest.trim()).ok()?;
        let text = String::from_utf8(bytes).ok()?;
        return text.split_once(':').map(|(_, password)| password.to_owned());
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_for_other_hosts_are_refused() {
        let names = ["c1.example.com".to_owned(), "status.example.com".to_owned()];
        for (host, ours) in [
            ("127.0.0.1:7600", true),
            ("localhost:7600", true),
            ("[::1]:7600", true),
            ("c1.example.com:7600", true),
            ("STATUS.example.com", true),
            ("evil.example:7600", false),
            ("c1.example.com.evil.example", false),
            ("", false),
        ] {
            assert_eq!(is_own_host(host, &names), ours, "{host}");
        }
    }

    #[test]
    fn credentials_of_programs_and_browsers_are_read() {
        assert_eq!(bearer("Bearer abc"), Some("abc".to_owned()));
        assert_eq!(bearer("bearer  abc "), Some("abc".to_owned()));
        assert_eq!(bearer("Basic bWU6YWJj"), Some("abc".to_owned()));
        for bad in ["", "abc", "Basic !!!", "Basic YWJj", "Digest x"] {
            assert_eq!(bearer(bad), None, "{bad}");
        }
    }
}
