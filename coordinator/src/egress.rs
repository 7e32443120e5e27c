//! HTTP from a coordinator to other systems: receivers and discovery.
//!
//! The address policy is checked when a connection is made, for every address of a name and on each
//! redirect. So a name cannot pass the check with one address and then connect to another.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use probity_rpc::address::AddressPolicy;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::redirect;
use tokio::sync::OnceCell;

/// Time limit for one HTTP request, from the connection to the end of the answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Decides which IP addresses the coordinator may connect to, and builds HTTP clients that obey
/// this rule.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy(pub(crate) AddressPolicy);

impl Policy {
    /// Checks whether the coordinator may connect to an address. The error is for people.
    pub(crate) fn check(self, address: IpAddr) -> Result<(), String> {
        self.0.check(address)
    }

    /// Checks a URL against the policy if its host is an IP address. A host name passes here, and
    /// is checked when it is resolved.
    pub(crate) fn check_url(self, url: &reqwest::Url) -> Result<(), String> {
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        host.parse().map_or(Ok(()), |ip| self.check(ip))
    }

    /// Builds a client that obeys the address policy and follows at most `redirects` redirects. The
    /// client uses no proxy, because a proxy would hide the address of the target. It keeps no idle
    /// connections, because thousands of receivers would use up all file descriptors.
    pub(crate) fn client(self, redirects: usize) -> reqwest::ClientBuilder {
        let follow = redirect::Policy::custom(move |attempt| match self.check_url(attempt.url()) {
            Err(message) => attempt.error(message),
            Ok(()) if attempt.previous().len() > redirects => attempt.stop(),
            Ok(()) => attempt.follow(),
        });
        reqwest::Client::builder()
            .timeout(TIMEOUT)
            .pool_max_idle_per_host(0)
            .no_proxy()
            .dns_resolver(self)
            .redirect(follow)
    }
}

impl Resolve for Policy {
    fn resolve(&self, name: Name) -> Resolving {
        let policy = *self;
        Box::pin(async move {
            let found: Vec<SocketAddr> =
                tokio::net::lookup_host((name.as_str(), 0)).await?.collect();
            found.iter().try_for_each(|a| policy.check(a.ip()))?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

/// Maximum number of cached HTTP clients. Few are needed, because most discovery sources and
/// receivers trust the same certificate authorities.
const CLIENTS_MAX: usize = 64;

/// The clients, by their TLS settings.
///
/// Building a client reads all certificates of the host. That takes about 10 ms of processor time.
/// With a new client for each request, a few discovery sources delayed the leader's heartbeats. So
/// a client is built once, even if many requests need it at the same time.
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
        build: impl Future<Output = Result<reqwest::Client, String>>,
    ) -> Result<reqwest::Client, String> {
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

    #[tokio::test]
    async fn names_of_this_host_are_refused() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = Policy(AddressPolicy::Remote).client(3).build().expect("a client");
        let port = answer_once(String::new()).await.port();
        let error =
            client.get(format!("http://localhost:{port}/")).send().await.expect_err("refused");
        assert!(cause(&error).contains("(allowLoopback: true"), "{}", cause(&error));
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

    #[tokio::test]
    async fn redirects_beyond_the_limit_are_not_followed() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let policy = Policy(AddressPolicy::LoopbackToo);
        for (redirects, status) in [(0, 307), (1, 200)] {
            let ok = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            let target = answer_once(ok.to_owned()).await;
            let redirect = format!(
                "HTTP/1.1 307 X\r\nlocation: http://{target}/\r\ncontent-length: 0\r\nconnection: \
                 close\r\n\r\n"
            );
            let receiver = answer_once(redirect).await;
            let client = policy.client(redirects).build().expect("a client");
            let answer = client.post(format!("http://{receiver}/")).send().await.expect("sent");
            assert_eq!(answer.status().as_u16(), status, "{redirects} redirects");
        }
    }
}
