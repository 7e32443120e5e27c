//! The flags of `probe` and `add` for the connection. Names and formats follow curl.

use std::net::IpAddr;

use clap::Args;
use probity_proto::v1::{AddressFamily, NetOptions, ResolverServer};
use probity_resources::{FAMILIES, choose, interface, resolver_server};
use serde_json::{Map, Value, json};

use super::document::{given, word};

const CONNECTION: &str = "Connection";

#[derive(Debug, Clone, Args)]
pub(super) struct NetArgs {
    /// Use IPv4 only
    #[arg(short = '4', conflicts_with_all = ["ipv6", "family"], help_heading = CONNECTION)]
    ipv4: bool,
    /// Use IPv6 only
    #[arg(short = '6', conflicts_with = "family", help_heading = CONNECTION)]
    ipv6: bool,
    /// Address family: any (Happy Eyeballs), 4, 6, prefer4, prefer6, or both (each is probed
    /// separately)
    #[arg(long, value_parser = family, value_name = "FAMILY", help_heading = CONNECTION)]
    family: Option<AddressFamily>,
    /// Source address, which must belong to this host
    #[arg(long, value_name = "ADDRESS", help_heading = CONNECTION)]
    source: Option<IpAddr>,
    /// Network interface to use
    #[arg(long, value_parser = interface, value_name = "NAME", help_heading = CONNECTION)]
    interface: Option<String>,
    /// DNS server to use instead of the host's: udp://10.0.0.53, tcp://10.0.0.53,
    /// tls://1.1.1.1#NAME or https://1.1.1.1/dns-query#NAME; repeatable
    #[arg(long, value_parser = resolver_server, value_name = "SERVER", help_heading = CONNECTION)]
    resolver: Vec<ResolverServer>,
    /// Use a fixed address for a name, as 'host:address' or curl's 'host:port:address'; repeatable
    #[arg(
        long,
        value_parser = host_address,
        value_name = "HOST:ADDRESS",
        help_heading = CONNECTION
    )]
    resolve: Vec<(String, IpAddr)>,
}

impl NetArgs {
    fn family(&self) -> AddressFamily {
        match (self.ipv4, self.ipv6) {
            (true, _) => AddressFamily::V4,
            (_, true) => AddressFamily::V6,
            _ => self.family.unwrap_or_default(),
        }
    }

    /// The fields of a probe's `spec`.
    pub(super) fn fields(&self) -> Value {
        let servers = Vec::from_iter(self.resolver.iter().map(ResolverServer::url));
        let hosts = self.resolve.iter().map(|(host, ip)| (host.clone(), json!(ip)));
        json!({
            "family": word(FAMILIES, self.family()),
            "source": given(json!({"address": self.source, "interface": self.interface})),
            "resolver": given(json!({"servers": servers})),
            "hosts": Map::from_iter(hosts),
        })
    }

    pub(super) fn options(&self) -> NetOptions {
        NetOptions {
            family: self.family() as i32,
            source_address: self.source.map(|ip| ip.to_string()).unwrap_or_default(),
            source_interface: self.interface.clone().unwrap_or_default(),
            resolver_servers: self.resolver.clone(),
            hosts: self.resolve.iter().map(|(host, ip)| (host.clone(), ip.to_string())).collect(),
            ..NetOptions::default()
        }
    }
}

fn family(text: &str) -> Result<AddressFamily, String> {
    choose(FAMILIES, text)
}

/// Parses a host name and the fixed IP address to use for it, such as `example.com:10.0.0.7`. Also
/// accepts curl's form, `example.com:443:10.0.0.7`. The port is ignored: a run has only one target,
/// so it does not need a different address for each port.
fn host_address(text: &str) -> Result<(String, IpAddr), String> {
    let (host, rest) = text.split_once(':').unwrap_or((text, ""));
    let parse_ip = |t: &str| t.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let after_port = || {
        rest.split_once(':')
            .filter(|(port, _)| port.parse::<u16>().is_ok())
            .and_then(|(_, address)| parse_ip(address))
    };
    let found = after_port().or_else(|| parse_ip(rest)).filter(|_| !host.is_empty());
    found
        .map(|ip| (host.to_ascii_lowercase(), ip))
        .ok_or_else(|| "expected host:address, for example shop.example.com:10.0.0.7".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_addresses_have_the_format_of_curl() {
        let parsed = |text: &str| host_address(text).ok().map(|(host, ip)| format!("{host} {ip}"));
        assert_eq!(parsed("Shop.test:10.0.0.7").as_deref(), Some("shop.test 10.0.0.7"));
        assert_eq!(parsed("shop.test:443:10.0.0.7").as_deref(), Some("shop.test 10.0.0.7"));
        assert_eq!(parsed("shop.test:443:[::1]").as_deref(), Some("shop.test ::1"));
        assert_eq!(parsed("shop.test:[2001:db8::1]").as_deref(), Some("shop.test 2001:db8::1"));
        assert!(["shop.test", ":1.1.1.1", "shop.test:x"].iter().all(|t| host_address(t).is_err()));
    }
}
