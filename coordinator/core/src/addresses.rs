//! Reads the host and the port in the target of a check. The core looks up no names.

pub(crate) use probity_proto::endpoint::{host_and_port, ip};
use probity_proto::host_scope::HostScope;
use probity_proto::lower;
use probity_proto::v1::CheckRecord;

/// The target of a check, as `describe` shows it.
pub(crate) fn target_of(check: &CheckRecord) -> String {
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref());
    kind.map(|kind| lower::describe(kind).1).unwrap_or_default()
}

/// Whether a host means another machine to each prober.
pub(crate) fn is_loopback(host: &str) -> bool {
    host.rsplit('.').next() == Some("localhost") || ip(host).is_some_and(|ip| ip.is_loopback())
}

/// The hosts that a check names, without brackets.
pub(crate) fn hosts(check: &CheckRecord) -> impl Iterator<Item = &str> {
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref()?.kind.as_ref());
    let texts = kind.into_iter().flat_map(|kind| kind.description().addresses()).map(|a| a.text);
    let hosts = texts.map(|text| if ip(text).is_some() { text } else { host_and_port(text).0 });
    hosts.map(|host| host.trim_matches(['[', ']'])).filter(|host| !host.is_empty())
}

/// Whether a check has an address that means another machine in each network.
pub(crate) fn is_private(check: &CheckRecord) -> bool {
    hosts(check).any(|host| HostScope::of(host) == HostScope::Private)
}

/// What related hosts have in common: the last two labels of a name, or else the address.
pub(crate) fn site(host: &str) -> &str {
    match host.rmatch_indices('.').nth(1) {
        Some((at, _)) if ip(host).is_none() => &host[at + 1..],
        Some(_) | None => host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_has_a_site_and_can_be_loopback() {
        for (target, expected) in [
            ("https://www.shop.example/a.b.c", ("shop.example", false)),
            ("10.1.2.3:80", ("10.1.2.3", false)),
            ("http://[::1]:80/", ("[::1]", true)),
            ("app.localhost:80", ("app.localhost", true)),
        ] {
            let host = host_and_port(target).0;
            assert_eq!((site(host), is_loopback(host)), expected, "{target}");
        }
    }
}
