//! Defines the network options that probes of all kinds share: address family, source, resolver and
//! static addresses.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use probity_proto::v1::*;

use super::tls;
use crate::define::*;

/// Limit for the number of DNS servers in one list.
pub(super) const SERVERS_MAX: usize = 8;

/// The values of `family`.
pub const FAMILIES: &[(&str, AddressFamily)] = &[
    ("any", AddressFamily::Any),
    ("4", AddressFamily::V4),
    ("6", AddressFamily::V6),
    ("prefer4", AddressFamily::PreferV4),
    ("prefer6", AddressFamily::PreferV6),
    ("both", AddressFamily::Both),
];

fields! {
    pub(super) struct NetFields {
        /// Address family. any is Happy Eyeballs (RFC 8305). With both, IPv4 and IPv6 are probed
        /// separately, and both must be good.
        family: AddressFamily = words(FAMILIES).or("any"),
        // The range is that of RFC 8305, section 8.
        /// How long to wait for a connection before the next address is tried in parallel.
        attempt_delay: u64 = duration_in("10ms", "2s").by_default("250ms"),
        /// Source address and network interface on the prober's host.
        source: (Option<IpAddr>, String) = object(|f: SourceFields, _| (f.address, f.interface)),
        /// DNS servers that resolve the target's name.
        resolver: (Vec<ResolverServer>, String) = object(resolver).by_default("the host's"),
        /// Fixed addresses as NAME: ADDRESS, as in a hosts file. These names are not resolved.
        hosts: BTreeMap<String, String> =
            map_of(100, None, string(|text| ip(text).map(|_| text.to_owned()), "10.0.0.7")),
    }
}

fields! {
    struct SourceFields {
        /// An IP address of the prober's host. It also selects the address family.
        address: Option<IpAddr> = string(ip, "10.0.0.7"),
        /// A network interface of the prober's host, such as eth0.
        interface: String = parsed(interface, "eth0"),
    }
}

pub(super) fn net(f: NetFields, errors: &mut ValidationErrors) -> Option<NetOptions> {
    let (source, source_interface) = f.source;
    let differs = |ip: &IpAddr| match f.family {
        AddressFamily::V4 => ip.is_ipv6(),
        AddressFamily::V6 => ip.is_ipv4(),
        AddressFamily::Both => true,
        AddressFamily::Any | AddressFamily::PreferV4 | AddressFamily::PreferV6 => false,
    };
    if let Some(ip) = source.filter(differs) {
        let message = format!("source address {ip} does not match the address family");
        let hint = "leave family out: the source address determines it";
        f.here.reject(errors, "source.address", message, hint);
    }
    let net = NetOptions {
        family: f.family.into(),
        attempt_delay_us: f.attempt_delay,
        source_address: source.map(|ip| ip.to_string()).unwrap_or_default(),
        source_interface,
        resolver_servers: f.resolver.0,
        resolver_ca_pem: f.resolver.1,
        hosts: f.hosts.into_iter().map(|(name, ip)| (name.to_ascii_lowercase(), ip)).collect(),
    };
    (net != NetOptions::default()).then_some(net)
}

fields! {
    struct ResolverFields {
        /// Servers as udp://10.0.0.53 (TCP for truncated responses), tcp://10.0.0.53,
        /// tls://1.1.1.1#NAME or https://1.1.1.1/dns-query#NAME, where NAME is the name in the
        /// server's certificate.
        servers: Vec<ResolverServer> =
            list_of(1..=SERVERS_MAX, "servers", string(resolver_server, "udp://10.0.0.53"))
                .required(),
        /// Additional certificate authorities for tls:// and https:// servers, in PEM.
        ca: String = tls::ca(),
    }
}

fn resolver(f: ResolverFields, errors: &mut ValidationErrors) -> (Vec<ResolverServer>, String) {
    if f.servers.iter().all(is_plain) {
        f.here.warn_unused(errors, &["ca"], "without a tls:// or https:// server");
    }
    (f.servers, f.ca)
}

/// Whether a server is queried without TLS.
pub(super) fn is_plain(server: &ResolverServer) -> bool {
    matches!(server.transport(), ResolverTransport::Udp | ResolverTransport::Tcp)
}

fn ip(text: &str) -> Result<IpAddr, String> {
    text.parse().map_err(|_| format!("invalid IP address {text:?}"))
}

/// Checks the name of a network interface by the rules of Linux.
pub fn interface(text: &str) -> Result<String, String> {
    let fine = !text.is_empty()
        && text.len() < 16
        && text.chars().all(|c| c.is_ascii_graphic() && c != '/' && c != ':');
    if fine {
        Ok(text.to_owned())
    } else {
        Err(format!("invalid network interface {text:?}: expected for example eth0"))
    }
}

/// Parses a server of a resolver: `1.1.1.1`, `udp://1.1.1.1:53`, `tcp://...`,
/// `tls://1.1.1.1:853#cloudflare-dns.com`, `https://1.1.1.1/dns-query#cloudflare-dns.com`. The text
/// after `#` is the name in the server's certificate.
pub fn resolver_server(text: &str) -> Result<ResolverServer, String> {
    let wrong = || {
        format!(
            "invalid DNS server {text:?}: expected for example udp://10.0.0.53, \
             tls://1.1.1.1#cloudflare-dns.com, https://1.1.1.1/dns-query"
        )
    };
    let (scheme, rest) = text.split_once("://").unwrap_or(("udp", text));
    let (transport, port) = match scheme {
        "udp" => (ResolverTransport::Udp, 53),
        "tcp" => (ResolverTransport::Tcp, 53),
        "tls" => (ResolverTransport::Tls, 853),
        "https" => (ResolverTransport::Https, 443),
        _ => return Err(wrong()),
    };
    let secure = matches!(transport, ResolverTransport::Tls | ResolverTransport::Https);
    let (rest, server_name) = rest.split_once('#').unwrap_or((rest, ""));
    let (address, path) = match rest.find('/') {
        Some(slash) => rest.split_at(slash),
        None => (rest, ""),
    };
    if !server_name.is_empty() && !secure
        || !path.is_empty() && transport != ResolverTransport::Https
    {
        return Err(wrong());
    }
    let address =
        match (address.parse::<SocketAddr>(), address.trim_matches(['[', ']']).parse::<IpAddr>()) {
            (Ok(address), _) => address,
            (_, Ok(ip)) => SocketAddr::new(ip, port),
            _ if address.is_empty() => return Err(wrong()),
            _ => {
                return Err(format!(
                    "invalid IP address {address:?}: a resolver is set by address, for example \
                 tls://1.1.1.1#cloudflare-dns.com"
                ));
            }
        };
    let path =
        if transport == ResolverTransport::Https && path.is_empty() { "/dns-query" } else { path };
    Ok(ResolverServer {
        transport: transport as i32,
        address: address.to_string(),
        server_name: server_name.to_owned(),
        path: path.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolver_servers_are_read_in_every_form() {
        for (text, transport, address, name, path) in [
            ("1.1.1.1", ResolverTransport::Udp, "1.1.1.1:53", "", ""),
            ("tcp://[::1]:5353", ResolverTransport::Tcp, "[::1]:5353", "", ""),
            ("tls://1.1.1.1#one.example", ResolverTransport::Tls, "1.1.1.1:853", "one.example", ""),
            ("https://1.1.1.1", ResolverTransport::Https, "1.1.1.1:443", "", "/dns-query"),
            ("https://[2606::1]/q#x", ResolverTransport::Https, "[2606::1]:443", "x", "/q"),
        ] {
            let expected = ResolverServer {
                transport: transport as i32,
                address: address.to_owned(),
                server_name: name.to_owned(),
                path: path.to_owned(),
            };
            assert_eq!(resolver_server(text), Ok(expected), "{text}");
        }
        for wrong in [
            "",
            "dns.example",
            "quic://1.1.1.1",
            "udp://1.1.1.1#x",
            "tcp://1.1.1.1/x",
            "https://dns.google/dns-query",
            "udp://",
        ] {
            assert!(resolver_server(wrong).is_err(), "{wrong}");
        }
    }
}
