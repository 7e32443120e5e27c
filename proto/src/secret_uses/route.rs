//! Describes how a request reaches its server.
//!
//! A host name alone does not say who receives a request: a resource can map the name, use a proxy,
//! or trust any certificate. A route has the name, the port and all such settings. An address that
//! two parsers might read differently has no known host.

use std::collections::BTreeSet;

use crate::v1::{Header, HttpProxy, NetOptions, ResolverServer, ResolverTransport, TlsOptions};

/// A server, and the settings with which a resource connects to it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Route {
    /// The name or address in lower case. `None` if it can be any host.
    pub host: Option<String>,
    /// `None` if it is not known.
    pub port: Option<u16>,
    /// Empty for a direct connection with verified TLS.
    pub settings: BTreeSet<Setting>,
    /// What stands for the server in a resource that does not name it.
    pub stand_in: Option<StandIn>,
}

/// What a resource has in the place of a server's name. A grant identifies the server by this.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StandIn {
    /// An address with references, or with another ambiguous part.
    Text(String),
    /// The name of the secret that is the URL.
    UrlSecret(String),
}

/// A setting of a resource that can change who receives a request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Setting {
    /// The request is sent without TLS.
    Plaintext,
    /// An entry of `hosts`, as `NAME:ADDRESS`.
    Hosts(String),
    /// The URL of a DNS server.
    Resolver(String),
    /// The certificates of `resolver.ca`.
    ResolverCa(String),
    /// The URL of a proxy.
    Proxy(String),
    /// Any certificate is accepted.
    SkipVerify,
    /// The certificates of `ca`.
    Ca(String),
    /// The name of the secret with the certificates of `ca`.
    CaSecret(String),
    /// The name that the certificate must have.
    ServerName(String),
    /// The header `Host`, by which a shared server chooses a site.
    HostHeader(String),
}

impl Route {
    /// The route of a secret whose destination cannot be seen.
    pub fn unknown() -> Route {
        Route::default().with([Setting::Plaintext])
    }

    fn to_text(text: &str) -> Route {
        Route { stand_in: Some(StandIn::Text(text.to_owned())), ..Route::unknown() }
    }

    /// The route to `HOST` or `HOST:PORT`, without TLS.
    pub fn to_address(address: &str) -> Route {
        let Some((host, port)) = split_authority(address) else { return Route::to_text(address) };
        Route { host: Some(host.to_ascii_lowercase()), port, ..Route::unknown() }
    }

    /// The route to the server of a URL. `trust` applies if the URL can use TLS.
    pub fn to_url(url: &str, trust: impl IntoIterator<Item = Setting>) -> Route {
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        let plain = Route::to_address(rest.split(['/', '?', '#']).next().unwrap_or_default());
        let or_port = |port| plain.port.or(plain.host.as_ref().and(Some(port)));
        match scheme.to_ascii_lowercase().as_str() {
            "https" | "wss" => Route { port: or_port(443), ..plain }.with_tls(trust),
            "http" | "ws" => Route { port: or_port(80), ..plain },
            "socks5" => plain,
            _ => Route::to_text(url).with(trust),
        }
    }

    /// The same route with TLS.
    pub fn with_tls(mut self, trust: impl IntoIterator<Item = Setting>) -> Route {
        self.settings.remove(&Setting::Plaintext);
        self.with(trust)
    }

    /// The same route with additional settings.
    pub fn with(mut self, settings: impl IntoIterator<Item = Setting>) -> Route {
        self.settings.extend(settings);
        self
    }
}

/// Splits `HOST` or `HOST:PORT`. `None` for any other text, such as one with a user or a reference.
pub fn split_authority(text: &str) -> Option<(&str, Option<u16>)> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, Some(port.parse().ok()?)),
        Some(_) | None => (text, None),
    };
    let address = host.strip_circumfix('[', ']');
    let (inner, marks) = address.map_or((host, "._-"), |address| (address, "._-:%"));
    let is_valid = inner.chars().all(|c| c.is_alphanumeric() || marks.contains(c));
    (is_valid && !inner.is_empty()).then_some((host, port))
}

impl Setting {
    /// The settings for lookups. Each entry of `hosts` counts, because a redirect can use any.
    pub fn of_net(net: &NetOptions) -> Vec<Setting> {
        let hosts = net.hosts.iter().map(|(name, ip)| Setting::Hosts(format!("{name}:{ip}")));
        let mut all = Vec::from_iter(hosts);
        all.extend(net.resolver_servers.iter().map(|server| Setting::Resolver(server.url())));
        all.extend(given(&net.resolver_ca_pem).map(Setting::ResolverCa));
        all
    }

    /// The settings that change which certificate a probe accepts.
    pub fn of_tls(tls: Option<&TlsOptions>) -> Vec<Setting> {
        let Some(tls) = tls else { return Vec::new() };
        let mut all = Vec::from_iter(tls.skip_verify.then_some(Setting::SkipVerify));
        all.extend(Setting::of_ca(&tls.ca_pem));
        all.extend(given(&tls.server_name).map(Setting::ServerName));
        all
    }

    /// The setting for additional certificates, if there are any.
    pub fn of_ca(pem: &str) -> Option<Setting> {
        given(pem).map(Setting::Ca)
    }

    /// The setting for a secret with additional certificates, if the name is not empty.
    pub fn of_ca_secret(name: &str) -> Option<Setting> {
        given(name).map(Setting::CaSecret)
    }

    /// The setting for a resource's own proxy.
    pub fn of_proxy(proxy: Option<&HttpProxy>) -> Option<Setting> {
        proxy.map(|proxy| Setting::Proxy(proxy.url.clone()))
    }

    /// The setting for a header, if its name is `Host`.
    pub fn of_header(name: &str, value: &str) -> Option<Setting> {
        name.eq_ignore_ascii_case("host").then(|| Setting::HostHeader(value.to_owned()))
    }

    /// The settings for the headers of a request.
    pub fn of_headers(headers: &[Header]) -> impl Iterator<Item = Setting> {
        headers.iter().filter_map(|header| Setting::of_header(&header.name, &header.value))
    }
}

fn given(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

impl ResolverServer {
    /// The server as a probe's `resolver.servers` names it.
    pub fn url(&self) -> String {
        let scheme = match self.transport() {
            ResolverTransport::Udp => "udp",
            ResolverTransport::Tcp => "tcp",
            ResolverTransport::Tls => "tls",
            ResolverTransport::Https => "https",
        };
        let url = format!("{scheme}://{}{}#{}", self.address, self.path, self.server_name);
        url.trim_end_matches('#').to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unambiguous_url_has_a_known_server() {
        for (url, host, port) in [
            ("https://A.test/$(captures.x)", Some("a.test"), Some(443)),
            ("ws://a.test?x=https://b.test", Some("a.test"), Some(80)),
            ("http://[::1]:81", Some("[::1]"), Some(81)),
            ("https://[::1]", Some("[::1]"), Some(443)),
            ("https://a.test$(captures.x)", None, None),
            ("https://a.test:443@b.test/", None, None),
            ("https://b.test\\.a.test/", None, None),
            ("b.test/?x=https://a.test", None, None),
            ("https:///a.test", None, None),
        ] {
            let route = Route::to_url(url, None);

            assert_eq!((route.host.as_deref(), route.port), (host, port), "{url}");
        }
    }
}
