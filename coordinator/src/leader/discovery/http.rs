//! Discovers targets over HTTP, in the format of Prometheus' http_sd.

use std::time::Duration;

use probity_error::Error;
use probity_proto::v1::HttpDiscovery;
use probity_resources::discovery::{Inventory, read_groups};
use reqwest::{RequestBuilder, Response};

use super::sources::{BODY_BYTES_MAX, Sources};
use crate::egress::{TlsTexts, authorize, read_limited, request_error};

const REDIRECTS_MAX: usize = 5;

pub(super) async fn query(
    sources: &Sources,
    http: &HttpDiscovery,
    refresh: Duration,
) -> Result<Inventory, Error> {
    let client = client(sources, &http.ca_pem).await?;
    let mut request = client
        .get(&http.url)
        .header("accept", "application/json")
        .header("x-prometheus-refresh-interval-seconds", refresh.as_secs());
    if !http.bearer_secret_ref.is_empty() {
        let token = sources.token(&http.bearer_secret_ref, &http.url, &http.ca_pem).await?;
        request = authorize(request, &format!("Bearer {token}"));
    } else if !http.password_secret_ref.is_empty() {
        request = request.basic_auth(
            &http.username,
            Some(sources.secret(&http.password_secret_ref, &http.url, &http.ca_pem).await?),
        );
    }
    let body = body(sources, request).await?;
    let url = http.url.clone();
    let parse = move || {
        let mut found = Inventory::default();
        read_groups(&body, &mut found)?;
        found.label_from(0, "__meta_url", &url)?;
        Ok(found)
    };
    sources.parse(parse).await
}

/// Returns a client that also trusts the authorities in `ca_pem`.
pub(super) async fn client(sources: &Sources, ca_pem: &str) -> Result<reqwest::Client, Error> {
    let build = async {
        let tls = TlsTexts { ca: ca_pem.to_owned(), ..TlsTexts::default() };
        sources.egress.client(REDIRECTS_MAX, &tls)?.build().map_err(request_error)
    };
    sources.clients.get(ca_pem, build).await
}

/// Returns the body of a successful response, if it is not too large.
pub(super) async fn body(sources: &Sources, request: RequestBuilder) -> Result<String, Error> {
    let response = send(sources, request).await?;
    if !response.status().is_success() {
        return Err(format!("the server returned {}", response.status()).into());
    }
    read_body(response).await
}

/// Sends a request, if this coordinator may connect to its address.
pub(super) async fn send(sources: &Sources, request: RequestBuilder) -> Result<Response, Error> {
    let (client, request) = request.build_split();
    let request = request.map_err(request_error)?;
    sources.egress.check(request.url()).await?;
    client.execute(request).await.map_err(request_error)
}

/// Returns the body of any response, if it is not too large.
pub(super) async fn read_body(mut response: Response) -> Result<String, Error> {
    let read = read_limited(&mut response, BODY_BYTES_MAX).await;
    let Some(body) = read.map_err(request_error)? else {
        return Err(format!("the response has more than {} MiB", BODY_BYTES_MAX >> 20).into());
    };
    probity_input::text::decode(body)
        .map_err(|error| Error::new("the response is not UTF-8", error))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use probity_rpc::address::AddressPolicy;

    use super::*;
    use crate::egress::Policy;

    /// Runs a discovery against a server that answers with `text`. Returns the number of targets.
    async fn discover_from(text: String) -> Result<usize, Error> {
        probity_rpc::crypto::install();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/", listener.local_addr().expect("its address"));
        let app = axum::Router::new().fallback(move || async { text });
        tokio::spawn(async move { axum::serve(listener, app).await });
        let secrets = crate::secrets::Secrets::new(None, Default::default(), false);
        let policy = Policy(AddressPolicy::LoopbackToo);
        let sources = Sources::new(secrets, None, policy, Default::default());

        let source = HttpDiscovery { url, ..HttpDiscovery::default() };
        query(&sources, &source, Duration::from_secs(60)).await.map(|found| found.len())
    }

    #[tokio::test]
    async fn inventory_that_expands_beyond_the_limit_is_refused() {
        let label = "x".repeat(1 << 20);
        let group = |label: &str| format!("- {{targets: ['a:1'], labels: {{a: {label}}}}}\n");
        let aliases = format!("{}{}", group(&format!("&a {label}")), group("*a").repeat(9_000));
        let targets =
            format!("[{{targets: [{}], labels: {{a: {label}}}}}]", "'a:1',".repeat(9_000));

        assert_eq!(discover_from(group("b").repeat(9_000)).await, Ok(9_000));
        let refused = discover_from(aliases).await;
        assert!(
            refused.as_ref().is_err_and(|m| m.to_string().contains("aliases repeat")),
            "{refused:?}"
        );
        let refused = discover_from(targets).await;
        assert!(
            refused.as_ref().is_err_and(|m| m.to_string().contains("more than 64 MiB")),
            "{refused:?}"
        );
    }

    #[tokio::test]
    async fn sources_with_the_same_authorities_share_one_client() {
        probity_rpc::crypto::install();
        let (clients, built) = (crate::egress::Clients::default(), AtomicUsize::new(0));
        let get = async |ca: &str| {
            let build = async {
                tokio::task::yield_now().await;
                built.fetch_add(1, Ordering::Relaxed);
                Ok(reqwest::Client::new())
            };
            clients.get(ca, build).await.expect("a client")
        };
        tokio::join!(get(""), get(""), get("internal"), get(""));
        get("internal").await;
        assert_eq!(built.load(Ordering::Relaxed), 2);
    }
}
