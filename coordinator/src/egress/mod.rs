//! HTTP from a coordinator to other systems: receivers, discovery, heartbeats and OpenID.
//!
//! The address policy is checked when a connection is made, for every address of a name and on each
//! redirect. So a name cannot pass the check with one address and then connect to another. A proxy
//! resolves names itself, so there the policy sees only what this host can resolve.

mod body;
mod boundary;
mod proxy;
mod tls;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use probity_error::Error;
use probity_rpc::address::AddressPolicy;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{AUTHORIZATION, HeaderValue};
use reqwest::{ClientBuilder, RequestBuilder, Url, redirect};
use tokio::sync::OnceCell;

pub(crate) use body::read_limited;
pub(crate) use boundary::attempt;
pub(crate) use proxy::Proxy;
pub(crate) use tls::TlsTexts;

/// The default time limit for one HTTP request, from the connection to the end of the answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for looking up a name that only a proxy needs to know.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
/// Some firewalls refuse a request without this header.
const USER_AGENT: &str = concat!("probity/", env!("CARGO_PKG_VERSION"));

/// Decides which IP addresses the coordinator may connect to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy(pub(crate) AddressPolicy);

impl Policy {
    /// Checks whether the coordinator may connect to an address. The error is for people.
    pub(crate) fn check(self, address: IpAddr) -> Result<(), String> {
        self.0.check(address)
    }

    /// Checks the scheme of a URL, and its host if that is an IP address. A host name passes here,
    /// and is checked when it is resolved. The error does not quote the URL, which may be a secret.
    pub(crate) fn check_url(self, url: &reqwest::Url) -> Result<(), String> {
        if !is_http(url) {
            return Err("invalid URL: expected http:// or https://".to_owned());
        }
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        host.parse().map_or(Ok(()), |ip| self.check(ip))
    }
}

/// How this host reaches other systems.
#[derive(Debug, Clone)]
pub(crate) struct Egress {
    pub(crate) policy: Policy,
    pub(crate) proxy: Option<Arc<Proxy>>,
}

impl From<Policy> for Egress {
    fn from(policy: Policy) -> Egress {
        Egress { policy, proxy: None }
    }
}

impl Egress {
    /// The proxy for a request to `url`, if there is one.
    pub(crate) fn proxy_for(&self, url: &Url) -> Option<&Proxy> {
        self.proxy.as_deref().filter(|proxy| proxy.applies_to(url))
    }

    /// Checks the parts of the address policy that a client cannot check when it connects: an IP
    /// address in the URL, and the addresses of a name that goes to a proxy.
    pub(crate) async fn check(&self, url: &Url) -> Result<(), String> {
        self.policy.check_url(url)?;
        let Some(name) = url.domain().filter(|_| self.proxy_for(url).is_some()) else {
            return Ok(());
        };
        match tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0))).await {
            Ok(Ok(mut found)) => found.try_for_each(|address| self.policy.check(address.ip())),
            Ok(Err(_)) | Err(_) => Ok(()),
        }
    }

    /// Builds a client for a URL that a resource names. The client obeys the address policy, and
    /// follows at most `redirects` redirects. It keeps no idle connections, because thousands of
    /// receivers would use up all file descriptors.
    pub(crate) fn client(&self, redirects: usize, tls: &TlsTexts) -> Result<ClientBuilder, Error> {
        let egress = self.clone();
        let follow = redirect::Policy::custom(move |attempt| {
            let (url, first) = (attempt.url(), attempt.previous().first());
            let is_unchecked =
                egress.proxy_for(url).is_some() && first.is_some_and(|f| f.host() != url.host());
            match egress.policy.check_url(url) {
                Err(message) => attempt.error(message),
                Ok(()) if attempt.previous().len() > redirects => attempt.stop(),
                Ok(()) if is_unchecked => {
                    attempt.error("a redirect to another host is not followed through the proxy")
                }
                Ok(()) => attempt.follow(),
            }
        });
        let builder = self.builder(tls)?.pool_max_idle_per_host(0).redirect(follow);
        let builder = if self.proxy.is_some() { builder } else { builder.no_proxy() };
        Ok(builder.dns_resolver(self.clone()))
    }

    /// Builds a client for a URL that the coordinator's own configuration names. It may connect to
    /// any address. Without a configured proxy, it obeys `HTTPS_PROXY` and the like. The URL can
    /// be a secret that a redirect repeats, so the client stays with its server.
    pub(crate) fn own_client(&self) -> Result<ClientBuilder, Error> {
        let follow = redirect::Policy::custom(|attempt| {
            let from = attempt.previous().last();
            if !from.is_some_and(|from| is_same_server(from, attempt.url())) {
                return attempt.error("a redirect to another server or to http:// is not followed");
            }
            redirect::Policy::default().redirect(attempt)
        });
        Ok(self.builder(&TlsTexts::default())?.redirect(follow))
    }

    fn builder(&self, tls: &TlsTexts) -> Result<ClientBuilder, Error> {
        let mut tls = tls.config()?;
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let builder = reqwest::Client::builder()
            .timeout(TIMEOUT)
            .connect_timeout(TIMEOUT)
            .user_agent(USER_AGENT)
            // After a redirect, this header would have the first URL, which can be a secret.
            .referer(false)
            .tls_backend_preconfigured(tls);
        let Some(proxy) = self.proxy.clone() else { return Ok(builder) };
        let header = proxy.credentials.as_ref().and_then(|c| format!("Basic {c}").parse().ok());
        let route =
            reqwest::Proxy::custom(move |to| proxy.applies_to(to).then(|| proxy.url.clone()));
        Ok(builder.proxy(header.into_iter().fold(route, reqwest::Proxy::custom_http_auth)))
    }
}

/// Whether a redirect keeps its origin, or only changes to TLS on the same host.
fn is_same_server(from: &Url, to: &Url) -> bool {
    let port = |url: &Url| url.port_or_known_default();
    from.host() == to.host()
        && match (from.scheme(), to.scheme()) {
            ("http", "https") => true,
            (before, after) => before == after && port(from) == port(to),
        }
}

impl Resolve for Egress {
    fn resolve(&self, name: Name) -> Resolving {
        let is_own = |proxy: &Proxy| proxy.is_trusted && proxy.url.domain() == Some(name.as_str());
        let policy = match self.proxy.as_deref().is_some_and(is_own) {
            true => Policy(AddressPolicy::Anywhere),
            false => self.policy,
        };
        Box::pin(async move {
            let found: Vec<SocketAddr> =
                tokio::net::lookup_host((name.as_str(), 0)).await?.collect();
            found.iter().try_for_each(|a| policy.check(a.ip()))?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

/// Maximum number of cached HTTP clients. Few are needed, because most discovery sources
/// trust the same certificate authorities.
const CLIENTS_MAX: usize = 64;

/// HTTP clients by their TLS settings. A client is built once, even if many requests
/// need it at the same time.
#[derive(Default)]
pub(crate) struct Clients(Mutex<HashMap<String, Arc<OnceCell<reqwest::Client>>>>);

/// Debug output must not show private keys.
impl std::fmt::Debug for Clients {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Clients").finish_non_exhaustive()
    }
}

impl Clients {
    /// Returns the client for the TLS settings in `tls`, which are PEM text. If no such client is
    /// cached, `build` makes it.
    pub(crate) async fn get(
        &self,
        tls: &str,
        build: impl Future<Output = Result<reqwest::Client, Error>>,
    ) -> Result<reqwest::Client, Error> {
        let client = {
            let mut clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if clients.len() >= CLIENTS_MAX && !clients.contains_key(tls) {
                clients.clear();
            }
            clients.entry(tls.to_owned()).or_default().clone()
        };
        client.get_or_try_init(|| build).await.cloned()
    }
}

/// Sets the header `Authorization`. Unlike `bearer_auth`, this accepts text outside of ASCII.
pub(crate) fn authorize(request: RequestBuilder, text: &str) -> RequestBuilder {
    let Ok(mut value) = HeaderValue::from_bytes(text.as_bytes()) else {
        // The builder reports the invalid value.
        return request.header(AUTHORIZATION, text);
    };
    value.set_sensitive(true);
    request.header(AUTHORIZATION, value)
}

/// Whether a URL has the scheme `http` or `https`.
pub(crate) fn is_http(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
}

/// Encodes a value for a query or a form.
pub(crate) fn encode(value: &str) -> String {
    use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(value, RESERVED).to_string()
}

/// Returns the host of a URL, or an empty string if the URL has none. With an empty host, a secret
/// that is limited to certain hosts cannot be used.
pub(crate) fn host_of(url: &str) -> String {
    reqwest::Url::parse(url).ok().and_then(|u| u.host_str().map(str::to_owned)).unwrap_or_default()
}

/// Converts an error of `reqwest`. Its URL is left out, because a URL can be a secret.
pub(crate) fn request_error(error: reqwest::Error) -> Error {
    Error::new(cause(&error), error.without_url())
}

/// Returns the innermost cause of an error.
pub(crate) fn cause(error: &reqwest::Error) -> String {
    let mut text = error.to_string();
    let mut inner = std::error::Error::source(error);
    while let Some(e) = inner {
        text = e.to_string();
        inner = e.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[test]
    fn addresses_of_this_host_and_of_metadata_services_are_refused() {
        let policy = Policy(AddressPolicy::Remote);
        for url in [
            "http://127.0.0.1:1/",
            "http://[::1]:1/",
            "http://[::ffff:127.0.0.1]:1/",
            "http://169.254.169.254/",
            "http://100.100.100.200/",
        ] {
            let checked = policy.check_url(&url.parse().expect("a URL"));
            assert!(checked.is_err_and(|m| m.contains("is not allowed")), "{url}");
        }
    }

    #[test]
    fn credential_can_have_any_printable_text() {
        probity_rpc::crypto::install();
        let client = client(Policy(AddressPolicy::Remote).into(), 0);
        let build = |text| authorize(client.get("http://hooks.test/"), text).build();

        let request = build("Bearer grün").expect("a request");

        assert_eq!(request.headers()[AUTHORIZATION].as_bytes(), "Bearer grün".as_bytes());
        assert!(build("Bearer a\r\nb").is_err());
    }

    #[test]
    fn only_http_urls_are_accepted() {
        let nested = format!("{}https://hooks.test/", "blob:".repeat(20_000));
        let proxy = Proxy::new("http://proxy.test:3128", None, &[]).expect("a URL");
        for text in [&nested, "ftp://hooks.test/", "file:///etc/hosts", "hooks.test:443/path"] {
            let url = text.parse().expect("a URL");

            let checked = Policy(AddressPolicy::Anywhere).check_url(&url);

            assert_eq!(checked, Err("invalid URL: expected http:// or https://".to_owned()));
            assert!(!proxy.applies_to(&url));
        }
    }

    #[tokio::test]
    async fn names_of_this_host_are_refused() {
        probity_rpc::crypto::install();
        let client = client(Policy(AddressPolicy::Remote).into(), 3);
        let port = answer_once(String::new()).await.port();
        let error =
            client.get(format!("http://localhost:{port}/")).send().await.expect_err("refused");
        assert!(cause(&error).contains("set allowLoopback: true"), "{}", cause(&error));
    }

    fn client(egress: Egress, redirects: usize) -> reqwest::Client {
        let builder = egress.client(redirects, &TlsTexts::default()).expect("valid settings");
        builder.build().expect("a client")
    }

    #[tokio::test]
    async fn own_proxy_may_be_on_this_host_but_does_not_lead_to_it() {
        probity_rpc::crypto::install();
        let port = answer_once("HTTP/1.1 204 OK\r\n\r\n".to_owned()).await.port();
        let except = ["localhost".to_owned(), ".internal.test".to_owned()];
        let mut proxy =
            Proxy::new(&format!("http://localhost:{port}"), None, &except).expect("a URL");
        proxy.is_trusted = true;
        let egress = Egress { policy: Policy(AddressPolicy::Remote), proxy: Some(Arc::new(proxy)) };
        let url = |text: &str| text.parse::<Url>().expect("a URL");

        let answer = client(egress.clone(), 0).get("http://hooks.test/").send().await;

        assert_eq!(answer.expect("the proxy's answer").status().as_u16(), 204);
        assert!(egress.proxy_for(&url("https://am.internal.test/")).is_none());
        let own = egress.check(&url(&format!("http://localhost:{port}/"))).await;
        assert!(own.is_err_and(|error| error.contains("is not allowed")));
    }

    /// Answers one request with `answer`, and returns the address.
    async fn answer_once(answer: String) -> SocketAddr {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("its address");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a client");
            let _ = stream.read(&mut [0; 4_096]).await;
            let _ = stream.write_all(answer.as_bytes()).await;
        });
        address
    }

    #[test]
    fn own_client_stays_with_its_server() {
        for (from, to, expected) in [
            ("https://a.test/key", "https://a.test:443/key/", true),
            ("http://a.test/key", "https://a.test/key", true),
            ("https://a.test/key", "http://a.test/key", false),
            ("https://a.test/key", "https://a.test:8443/key", false),
            ("http://a.test/key", "https://b.test/key", false),
        ] {
            let url = |text: &str| text.parse::<Url>().expect("a URL");

            assert_eq!(is_same_server(&url(from), &url(to)), expected, "{from} to {to}");
        }
    }

    #[tokio::test]
    async fn credentials_do_not_follow_a_redirect_to_another_server() {
        probity_rpc::crypto::install();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let other = listener.local_addr().expect("its address");
        let echo = |headers: axum::http::HeaderMap| async move {
            Vec::from_iter(headers.keys().map(|name| name.as_str())).join(" ")
        };
        let app = axum::Router::new().fallback(echo);
        tokio::spawn(async move { axum::serve(listener, app).await });
        let send = async |client: reqwest::Client| {
            let moved = format!("HTTP/1.1 302 X\r\nlocation: http://{other}/\r\n\r\n");
            let url = format!("http://{}/?key=hush", answer_once(moved).await);
            authorize(client.get(url), "Bearer hush").send().await
        };
        let egress = Egress::from(Policy(AddressPolicy::LoopbackToo));
        let own = egress.own_client().expect("valid settings").no_proxy().build();

        let followed = send(client(egress, 1)).await.expect("a response");
        let stopped = send(own.expect("a client")).await.expect_err("an error");

        let names = followed.text().await.expect("a body");
        assert!(names.contains("user-agent"), "{names}");
        assert!(!names.contains("referer") && !names.contains("authorization"), "{names}");
        assert!(cause(&stopped).contains("is not followed"), "{}", cause(&stopped));
    }

    #[tokio::test]
    async fn redirects_beyond_the_limit_are_not_followed() {
        probity_rpc::crypto::install();
        let policy = Policy(AddressPolicy::LoopbackToo);
        for (redirects, status) in [(0, 307), (1, 200)] {
            let ok = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            let target = answer_once(ok.to_owned()).await;
            let redirect = format!(
                "HTTP/1.1 307 X\r\nlocation: http://{target}/\r\ncontent-length: 0\r\nconnection: \
                 close\r\n\r\n"
            );
            let receiver = answer_once(redirect).await;
            let client = client(policy.into(), redirects);
            let answer = client.post(format!("http://{receiver}/")).send().await.expect("sent");
            assert_eq!(answer.status().as_u16(), status, "{redirects} redirects");
        }
    }
}
