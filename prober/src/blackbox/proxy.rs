//! Chooses the proxy for a request, by the rules of Go's HTTP client.

use std::net::IpAddr;

use ipnet::IpNet;
use probity_proto::v1::HttpProxy;
use probity_resources::blackbox::{Proxy, ProxySource, proxy_url};

use crate::secrets::Secrets;

/// The server that a request is for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Destination<'d> {
    pub(super) is_secure: bool,
    pub(super) host: &'d str,
    pub(super) port: u16,
    /// The host's address, if it was looked up.
    pub(super) address: Option<IpAddr>,
}

/// Returns the proxy for a request, or `None` for a direct connection.
pub(super) fn choose(
    secrets: &Secrets,
    proxy: &Proxy,
    to: Destination<'_>,
) -> Result<Option<HttpProxy>, String> {
    let url = match &proxy.source {
        ProxySource::Url { url, no_proxy } if no_proxy.is_empty() => Some(url.clone()),
        ProxySource::Url { url, no_proxy } => (!is_direct(no_proxy, to)).then(|| url.clone()),
        ProxySource::Environment => {
            variable(if to.is_secure { "HTTPS_PROXY" } else { "HTTP_PROXY" })
                .filter(|_| !is_direct(&variable("NO_PROXY").unwrap_or_default(), to))
        }
    };
    let Some(url) = url else { return Ok(None) };
    let url = proxy_url(&url)?;
    let decode = |text| percent_encoding::percent_decode_str(text).decode_utf8_lossy();
    Ok(Some(HttpProxy {
        url: url.without_credentials,
        username: decode(&url.username).into_owned(),
        password_secret_ref: secrets.store_temporarily(&decode(&url.password)),
    }))
}

fn variable(name: &str) -> Option<String> {
    let read = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    read(name).or_else(|| read(&name.to_lowercase()))
}

/// Whether a request avoids the proxy. With a list of exceptions, this host is always one of them.
pub(super) fn is_direct(no_proxy: &str, to: Destination<'_>) -> bool {
    let host = to.host.trim_matches(['[', ']']).to_ascii_lowercase();
    let address = host.parse().ok().or(to.address).map(|ip: IpAddr| ip.to_canonical());
    let matches = |entry: &str| {
        if let Ok(network) = entry.parse::<IpNet>() {
            return address.is_some_and(|address| network.contains(&address));
        }
        let (name, port) = match entry.rsplit_once(':') {
            Some((name, port)) if name.ends_with(']') || !name.contains(':') => (name, port),
            Some(_) | None => (entry, ""),
        };
        if !port.is_empty() && port.parse() != Ok(to.port) {
            return false;
        }
        if let Ok(ip) = name.trim_matches(['[', ']']).parse::<IpAddr>() {
            return address == Some(ip.to_canonical());
        }
        // `.example.com` and `*.example.com` stand only for the names below `example.com`.
        let below = name.strip_prefix("*.").or_else(|| name.strip_prefix('.'));
        let is_below = host.strip_suffix(below.unwrap_or(name)).is_some_and(|h| h.ends_with('.'));
        entry == "*" || !name.is_empty() && (is_below || host == name)
    };
    host == "localhost"
        || address.is_some_and(|address| address.is_loopback())
        || no_proxy.to_ascii_lowercase().split(',').map(str::trim).any(matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_has_names_addresses_networks_and_ports() {
        for (no_proxy, host, direct) in [
            ("shop.test", "shop.test", true),
            ("x, Shop.Test", "www.shop.test", true),
            ("shop.test", "myshop.test", false),
            (".shop.test", "shop.test", false),
            ("*.shop.test", "a.shop.test", true),
            ("shop.test:443", "shop.test", true),
            ("shop.test:80", "shop.test", false),
            ("192.0.2.0/24", "shop.test", true),
            ("192.0.2.0/30", "shop.test", false),
            ("192.0.2.7:443", "shop.test", true),
            ("2001:db8::/32", "[2001:db8::1]", true),
            ("[2001:db8::1]:443", "[2001:db8::1]", true),
            ("2001:db8::2", "[2001:db8::1]", false),
            ("*", "shop.test", true),
            (",", "shop.test.", false),
            ("other", "localhost", true),
            ("other", "127.0.0.9", true),
        ] {
            let address = Some(IpAddr::from([192, 0, 2, 7]));
            let to = Destination { is_secure: true, host, port: 443, address };
            assert_eq!(is_direct(no_proxy, to), direct, "{host} with {no_proxy:?}");
        }
    }
}
