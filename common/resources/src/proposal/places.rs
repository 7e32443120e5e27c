//! Chooses where a proposed probe runs, so that its file needs no edit when a zone joins.
//!
//! A public target runs in each zone. Other targets stay on one prober, unless the fleet has a pool
//! of hosts: there the default placement keeps one bad host from paging. Only the address as it is
//! written decides, because a public name can have a private address inside its own network.

use probity_proto::host_scope::HostScope;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::v1::CheckSpec;
use probity_proto::v1::check_kind::Kind;

use super::subject::place_of;

pub(super) const ALL_ZONES: &str = "placement: {zones: all}  # also those that join later";
pub(super) const ONE_PROBER: &str = "placement: {count: 1}  # it stays in the zone where it works";

/// From where it makes sense to run a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Vantage {
    /// Its address means another service on each host.
    OneHost,
    /// Its address is private, its requests may change the target, or it asks a registry.
    OneZone,
    /// Each further zone adds to what is known.
    AllZones,
}

impl Vantage {
    /// Examines the kind and the address of a check.
    pub fn of(check: &CheckSpec) -> Vantage {
        let Some(kind) = check.kind.as_ref().and_then(|kind| kind.kind.as_ref()) else {
            return Vantage::OneZone;
        };
        let suits_zones = kind.is_safe_to_repeat() && kind.probe_kind() != ProbeKind::Domain;
        let widest = if suits_zones { Vantage::AllZones } else { Vantage::OneZone };
        Vantage::of_addresses(kind).min(widest)
    }

    fn of_addresses(kind: &Kind) -> Vantage {
        let target = kind.description().target_text();
        let mut addresses = vec![target.as_str()];
        if let Kind::Dns(dns) = kind {
            addresses = vec![&dns.name, &dns.server];
        }
        addresses.retain(|address| !address.is_empty());
        addresses
            .iter()
            .map(|a| Vantage::of_host(place_of(a).0))
            .fold(Vantage::AllZones, Vantage::min)
    }

    fn of_host(host: &str) -> Vantage {
        match HostScope::of(host) {
            HostScope::Loopback => Vantage::OneHost,
            HostScope::Private => Vantage::OneZone,
            HostScope::Public => Vantage::AllZones,
        }
    }
}

/// Whether another zone can have another machine at the address of a check.
pub(super) fn is_private(check: &CheckSpec) -> bool {
    let kind = check.kind.as_ref().and_then(|kind| kind.kind.as_ref());
    kind.is_some_and(|kind| Vantage::of_addresses(kind) == Vantage::OneZone)
}

/// The line that keeps a probe in one zone.
pub(super) fn in_zone(zone: &str, probers: u32) -> String {
    let count = if probers == 1 { ", count: 1" } else { "" };
    let zone = serde_json::Value::from(zone);
    format!("placement: {{zones: [{zone}]{count}}}  # the address is private to this zone")
}
