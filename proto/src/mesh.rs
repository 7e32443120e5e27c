//! Names the parts of a mesh: a ping probe whose targets are the links between the zones.
//!
//! A link is an ordered pair of zones. Its target has the address of one prober of the second zone,
//! and labels with both zones. The probe's placement refers to the first label, so only the
//! probers of that zone run the link's check.

use crate::v1::discovery::Source;
use crate::v1::{LinkGroup, MeshLink, ProbeSpec, ProberRecord, Target};
use crate::zone::ZONES_MAX;

/// The label of a link's target with the zone that pings.
pub const FROM_LABEL: &str = "from";
/// The label of a link's target with the zone that responds.
pub const TO_LABEL: &str = "to";
/// The number of links between the most zones that a mesh can have.
pub const LINKS_MAX: usize = ZONES_MAX * (ZONES_MAX - 1);
/// The capability whose detail is the address at which other zones ping a prober.
pub const PING_ADDRESS: &str = "target/ping-address";

/// Whether the targets of a probe are the links between the zones.
pub fn is_mesh(probe: &ProbeSpec) -> bool {
    matches!(probe.discovery.as_ref().and_then(|d| d.source.as_ref()), Some(Source::Mesh(_)))
}

/// The address at which other zones ping a prober. A prober of an earlier release has none.
pub fn ping_address(prober: &ProberRecord) -> Option<&str> {
    let announced = prober.capabilities.iter().find(|c| c.available && c.name == PING_ADDRESS);
    announced.map(|capability| capability.detail.as_str())
}

impl MeshLink {
    /// The link that a target of a mesh stands for.
    pub fn of(target: &Target) -> Option<MeshLink> {
        let from = target.labels.get(FROM_LABEL)?.clone();
        Some(MeshLink { from, to: target.labels.get(TO_LABEL)?.clone() })
    }

    /// The key of the link's target, such as `ams-to-lon`.
    pub fn key(&self) -> String {
        format!("{}-to-{}", self.from, self.to)
    }

    /// The target that pings `address` over this link.
    pub fn into_target(self, address: String) -> Target {
        let key = self.key();
        let labels = [(FROM_LABEL.to_owned(), self.from), (TO_LABEL.to_owned(), self.to)].into();
        Target { key, address, labels }
    }

    /// The other end, if one end of the link is `zone`.
    pub fn peer_of(&self, zone: &str) -> Option<&str> {
        if self.from == zone {
            Some(&self.to)
        } else if self.to == zone {
            Some(&self.from)
        } else {
            None
        }
    }
}

impl LinkGroup {
    /// Whether a link belongs to the group.
    pub fn contains(&self, link: &MeshLink) -> bool {
        link.peer_of(&self.zone)
            .is_some_and(|other| self.peer.as_ref().is_none_or(|peer| peer == other))
    }
}

/// The name of the mesh that `probity add --mesh` and the web pages write.
pub const USUAL_NAME: &str = "sites";

/// The YAML document of a mesh with the usual settings.
pub fn definition(name: &str) -> String {
    let options = crate::packets::USUAL_OPTIONS;
    let loss_alert = crate::packets::usual_loss_alert("10m");
    format!(
        "\
apiVersion: probity/v1
kind: Probe
metadata: {{name: {name}}}
spec:
  targets: {{probers: {{}}}} # each zone pings each other zone
  interval: 10s
  timeout: 6s
  {options}
  alerts:
    - {loss_alert}
    - {{downFor: 2m, severity: ticket}}
"
    )
}
