//! Classifies a host by where its name or address means the same machine. Only the text decides,
//! because a public name can have a private address inside its own network.

use std::net::IpAddr;

/// The last labels of names that the public DNS does not resolve.
const PRIVATE_ENDINGS: [&str; 8] =
    ["arpa", "corp", "home", "internal", "lan", "local", "localdomain", "svc"];

/// Where a host means the same machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostScope {
    /// Only on one host.
    Loopback,
    /// Only in one network.
    Private,
    /// Everywhere.
    Public,
}

impl HostScope {
    /// Classifies a name, or an address without brackets.
    pub fn of(host: &str) -> HostScope {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let ending = host.rsplit('.').next().unwrap_or_default();
        let is_private = match host.parse().map(|ip: IpAddr| ip.to_canonical()) {
            Ok(ip) if ip.is_loopback() || ip.is_unspecified() => return HostScope::Loopback,
            Err(_) if ending == "localhost" => return HostScope::Loopback,
            // VPNs use the shared range 100.64.0.0/10.
            Ok(IpAddr::V4(ip)) => {
                ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..128, ..])
            }
            Ok(IpAddr::V6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local(),
            Err(_) => ending == host || PRIVATE_ENDINGS.contains(&ending),
        };
        if is_private { HostScope::Private } else { HostScope::Public }
    }
}

/// Whether a host is a Service of Kubernetes, such as `web.shop.svc.cluster.local`.
pub fn is_kubernetes_service(host: &str) -> bool {
    host.split('.').skip(2).any(|label| label.eq_ignore_ascii_case("svc"))
        && HostScope::of(host) == HostScope::Private
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_has_a_namespace_and_no_public_domain() {
        for (host, expected) in [
            ("web.shop.svc", true),
            ("db-0.db.shop.SVC.cluster.local.", true),
            ("api.eu.svc.example.com", false),
            ("web.svc.internal", false),
        ] {
            assert_eq!(is_kubernetes_service(host), expected, "{host}");
        }
    }
}
