//! Names the server that a check contacts, from the typed options of its kind.

use probity_proto::v1::CheckRecord;

/// The server that a check contacts first.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub(crate) host: String,
    pub(crate) port: Option<String>,
}

impl Endpoint {
    fn new((host, port): (&str, Option<&str>)) -> Endpoint {
        Endpoint { host: host.to_owned(), port: port.map(str::to_owned) }
    }
}

/// `None` if the check names no server, like a DNS query to the prober's own resolver.
pub(crate) fn endpoint(check: &CheckRecord) -> Option<Endpoint> {
    probity_proto::endpoint::of_check(check.spec.as_ref()?).map(Endpoint::new)
}

/// The key by which a prober limits the extra runs of a check: its host, or else its own name.
pub(crate) fn rate_limit_key(check: &CheckRecord) -> String {
    endpoint(check).map_or_else(|| check.check.clone(), |endpoint| endpoint.host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_does_not_depend_on_the_displayed_target() {
        use probity_proto::v1::check_kind::Kind;
        use probity_proto::v1::{CheckKind, CheckSpec, DnsCheck, IcmpCheck};
        let dns = |server: &str| {
            let name = "shop.example".to_owned();
            Kind::Dns(DnsCheck { server: server.to_owned(), name, ..Default::default() })
        };
        let ping = Kind::Icmp(IcmpCheck { host: "fd00::1".to_owned(), ..Default::default() });
        for (kind, expected) in [
            (dns(""), None),
            (dns("10.0.0.1:53"), Some(("10.0.0.1", Some("53")))),
            (ping, Some(("fd00::1", None))),
        ] {
            let spec =
                CheckSpec { kind: Some(CheckKind { kind: Some(kind) }), ..Default::default() };
            let check = CheckRecord { spec: Some(spec), ..Default::default() };
            assert_eq!(endpoint(&check), expected.map(Endpoint::new));
        }
    }
}
