//! Tells in which zone and on which host a prober stands.
//!
//! The label `zone` names the zone. The three probers of `probity up` have the labels `a`, `b` and
//! `c`, on which selectors and history rely. But they share one machine, so they are one zone,
//! which has the name of their host.

use crate::bugs::{self, Bug};
use crate::names::HOST_LABEL;
use crate::v1::ProberRecord;

/// The label that names the zone of a prober.
pub const LABEL: &str = "zone";
/// A check runs in at most this many zones, and its history keeps as many.
pub const ZONES_MAX: usize = 16;
/// The capability of a prober that takes only the checks that select it.
pub const FAULTS_ONLY: &str = "probe/only-selected";

/// The zone of a prober. The probers without a label share the zone with the empty name.
pub fn of(prober: &ProberRecord) -> &str {
    let is_of_up = matches!(prober.name.split_once('-'), Some(("local" | "demo", "a" | "b" | "c")));
    if is_of_up
        && !bugs::is_active(Bug::ProbersOfUpVoteApart)
        && let Some(host) = prober.labels.get(HOST_LABEL)
    {
        return host;
    }
    prober.labels.get(LABEL).map_or("", String::as_str)
}

/// The host of a prober. A prober without the label `host` has a host of its own.
pub fn host_of(prober: &ProberRecord) -> &str {
    prober.labels.get(HOST_LABEL).unwrap_or(&prober.name)
}

/// Whether a prober takes only the checks that select it.
pub fn is_for_faults_only(prober: &ProberRecord) -> bool {
    prober.capabilities.iter().any(|capability| capability.name == FAULTS_ONLY)
}

/// The hint for a name that [`is_valid_name`] rejects.
pub const NAME_HINT: &str = "expected up to 63 letters, digits, -, . and _, and not the word all";

/// Whether an invitation can name this zone. In `placement.zones`, `all` means every zone.
pub fn is_valid_name(name: &str) -> bool {
    name != "all" && crate::names::check_party(name).is_ok()
}

/// The name of a zone for people.
pub fn shown(zone: &str) -> &str {
    if zone.is_empty() { "(no zone)" } else { zone }
}

/// The capability whose detail lists the IP addresses of a prober's host, separated by commas.
pub const ADDRESSES: &str = "target/addresses";

/// The addresses that a prober has announced for its host.
pub fn addresses_of(prober: &ProberRecord) -> impl Iterator<Item = &str> {
    let announced = prober.capabilities.iter().filter(|capability| capability.name == ADDRESSES);
    announced.flat_map(|capability| capability.detail.split_terminator(','))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_probers_of_up_take_the_name_of_their_host() {
        for (name, labels, zone) in [
            ("local-b", &[("zone", "b"), ("host", "office")][..], "office"),
            ("demo-b", &[("zone", "b")], "b"),
            ("edge-b", &[("zone", "b"), ("host", "edge")], "b"),
            ("edge", &[], ""),
        ] {
            let labels = labels.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
            let prober = ProberRecord { name: name.to_owned(), labels, ..Default::default() };
            assert_eq!(of(&prober), zone, "{name}");
        }
    }

    #[test]
    fn all_is_not_the_name_of_a_zone() {
        assert_eq!(["eu-1", "all", "New York"].map(is_valid_name), [true, false, false]);
    }
}
