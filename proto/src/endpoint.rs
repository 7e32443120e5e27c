//! Names the server that a check contacts first. Coordinators and probers must agree on it, because
//! the limits of extra requests apply to each host.

use std::net::IpAddr;

use crate::v1::CheckSpec;

/// Splits an address or a URL.
pub fn host_and_port(target: &str) -> (&str, Option<&str>) {
    let (scheme, rest) = target.trim().split_once("://").unwrap_or(("", target.trim()));
    let authority = rest.split(['/', '?']).next().unwrap_or_default();
    match (authority.rsplit_once(':'), scheme) {
        (Some((host, port)), _) if !port.ends_with(']') => (host, Some(port)),
        (_, "http") => (authority, Some("80")),
        (_, "https") => (authority, Some("443")),
        _ => (authority, None),
    }
}

/// The address of a host that is not a name.
pub fn ip(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// The host and the port of a check. `None` if it names no server.
pub fn of_check(spec: &CheckSpec) -> Option<(&str, Option<&str>)> {
    let address = spec.kind.as_ref()?.kind.as_ref()?.description().endpoint();
    if address.is_empty() {
        return None;
    }
    Some(if ip(address).is_some() { (address, None) } else { host_and_port(address) })
}

/// The key by which a prober limits the extra requests of a check: its host, or else its own name.
pub fn rate_limit_key<'a>(check: &'a str, spec: &'a CheckSpec) -> &'a str {
    of_check(spec).map_or(check, |(host, _)| host)
}
