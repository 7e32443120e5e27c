//! The table of checks and zones, and the zones that checks lack.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::mesh::Mesh;
use crate::health::runs::Outcome;
use crate::health::status::HealthState;
use crate::probe::probes::{Verdict, Voter};
use crate::probe::recent_runs::ZoneCondition;
use crate::read::time::OptionalTime;

/// One page of the table of checks and zones. The counts cover all pages.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneTable {
    /// The number of matching checks. Push checks have no zones, and are left out.
    pub total: usize,
    /// How many of them are down, or fail in a zone that counts.
    pub failing: usize,
    /// How many others lack a verdict, or a zone that counts.
    pub incomplete: usize,
    /// How many have `count: 1`, although other zones could check their public address too.
    pub confined: usize,
    /// The number of this page, from 1.
    pub page: usize,
    /// The number of pages.
    pub pages: usize,
    /// The columns: the zones with failures, then those with gaps, then the others.
    pub zones: Vec<ZoneColumn>,
    /// The checks of this page, trouble first.
    pub rows: Vec<ZoneRow>,
    /// The first 10 meshes with a matching link. Their links are not among the checks above.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub meshes: Vec<Mesh>,
}

/// One zone in the table.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneColumn {
    /// The name. Empty for the probers without a zone.
    pub name: String,
    /// How many checks fail there.
    pub failing: usize,
    /// How many checks count on the zone, and get no runs from it.
    pub lacking: usize,
}

/// One check in the table.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneRow {
    /// The namespace.
    pub namespace: String,
    /// The name of the probe.
    pub probe: String,
    /// The name of the probe, followed by `/KEY` if it has `targets`.
    pub name: String,
    /// Like `name`, with the display name of the probe. Absent if the probe has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// The status that pages and commands show.
    #[serde(default)]
    pub state: HealthState,
    /// The votes of all zones combined.
    pub verdict: Verdict,
    /// Whether a maintenance window pauses the probe.
    pub paused: bool,
    /// The zones that run the check, or should do so.
    pub cells: Vec<ZoneCell>,
}

impl ZoneRow {
    /// The cell in a column.
    pub fn cell(&self, zone: &ZoneColumn) -> Option<&ZoneCell> {
        self.cells.iter().find(|cell| cell.zone == zone.name)
    }

    /// Sums up the cells outside these columns, such as `9 of 10 up`.
    pub fn others(&self, shown: &[ZoneColumn]) -> Option<String> {
        let others = self.cells.iter().filter(|c| shown.iter().all(|zone| zone.name != c.zone));
        let up = others.clone().filter(|cell| cell.condition == ZoneCondition::Up).count();
        let all = others.count();
        (all > 0).then(|| format!("{up} of {all} up"))
    }
}

/// One check in one zone.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneCell {
    /// The name of the zone.
    pub zone: String,
    /// How the check stands there.
    pub condition: ZoneCondition,
    /// Whether the zone's runs vote, and cost budget.
    pub counts: bool,
    /// Why the check does not work there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Outcome>,
    /// When the failure began. A silent zone keeps this.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<Timestamp>,
    /// The duration of the latest run, if that was good.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_seconds: Option<f64>,
}

/// The checks that lack one zone for one cause.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneGap {
    /// The name of the zone.
    pub zone: String,
    /// The cause.
    pub condition: ZoneCondition,
    /// Whether the zone counts for these checks. Only then is the cluster degraded.
    pub counts: bool,
    /// The number of checks.
    pub checks: usize,
    /// The gap in words, with the first checks. The wording can change.
    pub message: String,
}

impl Voter {
    /// The zone in which the prober votes.
    pub fn voting_zone(&self) -> Option<&str> {
        self.pool.as_deref().or(self.zone.as_deref())
    }
}
