//! Resolves names with the system's resolver, as other programs on the host do.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};

use probity_scenario::host::parse_peer;

/// The addresses of a name, sorted and without repeats.
pub(crate) fn addresses_of(name: &str) -> io::Result<Vec<IpAddr>> {
    let mut addresses: Vec<IpAddr> = (name, 0).to_socket_addrs()?.map(|found| found.ip()).collect();
    addresses.sort_unstable();
    addresses.dedup();
    Ok(addresses)
}

/// The peers in a list such as `db:5432,10.0.0.0/8` that need a lookup.
pub(crate) fn names_in(peers: &str) -> Vec<String> {
    let is_name =
        |peer: &&str| parse_peer(peer, |_| Ok(Vec::new())).is_ok_and(|found| found.is_empty());
    peers.split(',').map(str::trim).filter(is_name).map(str::to_owned).collect()
}

/// The name servers of this host.
pub(crate) fn name_servers() -> Vec<IpAddr> {
    // With systemd-resolved, the first file names only a local cache.
    let files = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];
    let text = files.map(|file| std::fs::read_to_string(file).unwrap_or_default()).join("\n");
    text.lines().filter_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok()).collect()
}
