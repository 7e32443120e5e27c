//! The HTTP proxy that the environment names for a web address.

use std::io;

use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper::upgrade::Upgraded;
use hyper::{Request, StatusCode};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;

use super::address::{WebAddress, host_and_port};
use crate::last_addresses;
use crate::tls::is_loopback;

/// Applies `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, or their lower-case forms.
pub(super) fn choose(
    web: &WebAddress,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Option<Intercept> {
    if is_loopback(&web.server()) {
        return None;
    }
    let read = |name: &str| {
        let upper = variable(name).filter(|value| !value.is_empty());
        upper.or_else(|| variable(&name.to_lowercase())).unwrap_or_default()
    };
    let proxies = Matcher::builder().https(read("HTTPS_PROXY")).http(read("HTTP_PROXY"));
    proxies.no(read("NO_PROXY")).build_lossy().intercept(&web.url)
}

/// HOST:PORT of each server that a process connects to on its way to a coordinator's `address`.
/// `variable` reads the environment of that process.
pub fn first_hops(address: &str, variable: &dyn Fn(&str) -> Option<String>) -> Vec<String> {
    let Some(web) = WebAddress::parse(address) else { return vec![address.to_owned()] };
    match choose(&web, variable) {
        Some(proxy) => web.as_direct().into_iter().chain([host_and_port(proxy.uri())]).collect(),
        None => vec![web.server()],
    }
}

/// Asks the proxy for a connection to `server`. An error names the proxy, without its password.
pub(super) async fn connect(proxy: &Intercept, server: &str) -> io::Result<TokioIo<Upgraded>> {
    let address = host_and_port(proxy.uri());
    let connection = send_connect(proxy, &address, server).await;
    connection.map_err(|error| io::Error::other(format!("the proxy {address}: {error}")))
}

async fn send_connect(
    proxy: &Intercept,
    address: &str,
    server: &str,
) -> Result<TokioIo<Upgraded>, Box<dyn std::error::Error + Send + Sync>> {
    if proxy.uri().scheme_str() != Some("http") {
        return Err("its URL must begin with http://".into());
    }
    let stream = TokioIo::new(last_addresses::connect(address).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    tokio::spawn(connection.with_upgrades());
    let mut request = Request::connect(server).header(HOST, server);
    if let Some(login) = proxy.basic_auth() {
        request = request.header(PROXY_AUTHORIZATION, login);
    }
    let response = sender.send_request(request.body(String::new())?).await?;
    let status = response.status();
    if status.is_success() {
        return Ok(TokioIo::new(hyper::upgrade::on(response).await?));
    }
    let advice = match status {
        StatusCode::PROXY_AUTHENTICATION_REQUIRED => "; write it as http://USER:PASSWORD@HOST:PORT",
        StatusCode::FORBIDDEN => "; allow that there, or list the host in NO_PROXY",
        _ => "",
    };
    Err(format!("it returns {status} to CONNECT {server}{advice}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_web_addresses_of_other_hosts_use_the_proxy() {
        let variable = |name: &str| match name {
            "https_proxy" => Some("http://anna:secret@squid:3128".to_owned()),
            "NO_PROXY" => Some(".lan".to_owned()),
            _ => None,
        };
        for (address, expected) in [
            ("https://example.com/probity", "squid:3128"),
            ("https://example.com:7601", "example.com:7601 squid:3128"),
            ("http://example.com", "example.com:80"),
            ("https://office.lan", "office.lan:443"),
            ("https://localhost/", "localhost:443"),
            ("example.com:7601", "example.com:7601"),
        ] {
            assert_eq!(first_hops(address, &variable).join(" "), expected);
        }
    }
}
