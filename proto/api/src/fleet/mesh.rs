//! The matrix of a mesh, and the texts of its cells.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::packets::Packets;
use crate::health::status::HealthState;
use crate::read::time::Time;

/// The links between the zones of one probe.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Mesh {
    /// The namespace.
    pub namespace: String,
    /// The name of the probe.
    pub probe: String,
    /// The rows and the columns, sorted.
    pub zones: Vec<String>,
    /// The start of the time that the figures cover: 10 to 15 minutes ago.
    #[serde(with = "Time")]
    pub since: jiff::Timestamp,
    /// One entry for each ordered pair of zones, unless the second has no usable address.
    pub links: Vec<MeshLink>,
}

/// The probers of one zone ping a prober of another.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshLink {
    /// The zone that pings.
    pub from: String,
    /// The zone that responds.
    pub to: String,
    /// The key of the link's target, for its history.
    pub target: String,
    /// The status of the link's check.
    pub state: HealthState,
    /// Whether no run has ever succeeded, as towards a zone behind NAT. Such a link does not alert.
    pub never_worked: bool,
    /// The recent packets.
    pub packets: Packets,
}

impl Mesh {
    /// The text of a pair of different zones without a link.
    pub const NO_LINK: &str = "no address";

    /// The cell in a row and a column.
    pub fn link(&self, from: &str, to: &str) -> Option<&MeshLink> {
        self.links.iter().find(|link| link.from == from && link.to == to)
    }
}

impl MeshLink {
    /// The median round trip, or the status if that says more: `7.9 ms`, `down`.
    pub fn headline(&self) -> String {
        if self.never_worked {
            return "never worked".to_owned();
        }
        let round_trip = self.packets.round_trip_words().filter(|_| self.has_figures());
        round_trip.unwrap_or_else(|| self.state.to_string())
    }

    /// `5.2 % loss`, if a link that responds has lost packets.
    pub fn loss(&self) -> Option<String> {
        self.packets.loss_words().filter(|_| self.has_figures())
    }

    fn has_figures(&self) -> bool {
        !matches!(self.state, HealthState::Down | HealthState::NoData | HealthState::Paused)
    }
}
