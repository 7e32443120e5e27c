//! Turns a probe with `targets.probers` into a mesh.

use probity_proto::mesh::{FROM_LABEL, LINKS_MAX, TO_LABEL};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use crate::define::*;

/// Gives the probe the links as its targets, and places each link in its first zone.
pub(super) fn complete(
    spec: &mut ProbeSpec,
    probers: Selector,
    probe: &Here,
    errors: &mut ValidationErrors,
) {
    let kind = spec.kind.as_ref().and_then(|kind| kind.kind.as_ref());
    if kind.is_some_and(|kind| !matches!(kind, Kind::Icmp(_))) {
        probe.reject(errors, "targets.probers", "a mesh can only ping", "write icmp: {count: 20}");
    }
    if spec.invert {
        let hint = "leave it out, or list the addresses that must be unreachable";
        probe.reject(errors, "invert", "a mesh cannot be inverted", hint);
    }
    let placement = spec.placement.get_or_insert_default();
    if placement.selector.is_some() || placement.all_zones || !placement.zones.is_empty() {
        let message = "each link of a mesh runs in its own zone";
        let hint = "remove selector and zones, and select the probers with targets.probers";
        probe.reject(errors, "placement", message, hint);
    }
    placement.selector = Some(probers);
    placement.zones = vec![format!("$(target.labels.{FROM_LABEL})")];
    spec.discovery = Some(Box::new(Discovery {
        source: Some(discovery::Source::Mesh(MeshDiscovery {})),
        labels: vec![FROM_LABEL.to_owned(), TO_LABEL.to_owned()],
        max: LINKS_MAX as u32,
        ..Discovery::default()
    }));
}
