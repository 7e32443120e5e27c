//! The addresses by which other machines reach this host or pod.

use std::collections::BTreeSet;
use std::net::IpAddr;

use nix::net::if_::InterfaceFlags;

const ADDRESSES_MAX: usize = 16;
/// The interfaces of kube-proxy and keepalived, which hold the addresses of services.
const OF_SERVICES: [&str; 2] = ["kube-ipvs", "vrrp"];

/// Lists those of this thread's network namespace, separated by commas. An interface gives only its
/// first IPv4 address, because a further one usually floats between hosts.
pub fn list() -> String {
    let mut with_v4 = BTreeSet::new();
    let mut all = Vec::new();
    for found in nix::ifaddrs::getifaddrs().into_iter().flatten() {
        let name = found.interface_name.split(':').next().unwrap_or_default();
        let Some(address) = found.address else { continue };
        if found.flags.contains(InterfaceFlags::IFF_LOOPBACK)
            || OF_SERVICES.iter().any(|other| name.starts_with(other))
        {
            continue;
        }
        if let Some(v4) = address.as_sockaddr_in().filter(|v4| !v4.ip().is_link_local())
            && with_v4.insert(name.to_owned())
        {
            all.push(IpAddr::V4(v4.ip()));
        } else if let Some(v6) =
            address.as_sockaddr_in6().filter(|v6| !v6.ip().is_unicast_link_local())
        {
            all.push(IpAddr::V6(v6.ip()));
        }
    }
    Vec::from_iter(all.iter().take(ADDRESSES_MAX).map(IpAddr::to_string)).join(",")
}
