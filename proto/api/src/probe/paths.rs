//! The network paths of a check.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::time::{OptionalTime, Time};

/// The network path from one zone to the target of a check.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZonePath {
    /// The zone. Empty for the probers without one.
    pub zone: String,
    /// The address of each hop, or null for a silent one. Empty if the path is not known.
    pub hops: Vec<Option<String>>,
    /// When the reported trace ran. An unchanged path is reported once an hour.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub traced_at: Option<Timestamp>,
    /// The latest changes, latest first.
    pub changes: Vec<PathChange>,
    /// While pings are lost: a sentence that says where the loss begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss_finding: Option<String>,
}

/// A change of a network path.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct PathChange {
    /// When a trace first showed the new path.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The hops of the former path.
    pub before: Vec<Option<String>>,
    /// The hops of the new path.
    pub after: Vec<Option<String>>,
}
