//! What a service connects to, and what happens to it when that fails.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::words::words;

/// A server that the fault `network.watch` has seen in use.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Contact {
    /// Its address and port.
    pub address: String,
    /// Whether it got datagrams, and not connections.
    pub udp: bool,
    /// Its DNS name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether a fault on the same host can use that name.
    pub name_resolves: bool,
}

words! {
    /// What became of a probe during a fault.
    Fate {
        /// Evidence is missing.
        Unknown = "unknown",
        /// Traffic met the fault, and all runs were good.
        Survives = "survives",
        /// Some runs were bad, but the verdict stayed up.
        Failing = "failing",
        /// The verdict turned down.
        Down = "down",
    }
}

/// What one step of an exploration has done to one probe.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Impact {
    /// The name of the step.
    pub step: String,
    /// The name of the probe.
    pub probe: String,
    /// What became of the probe.
    pub fate: Fate,
    /// The good runs during the fault.
    pub good: u64,
    /// The bad runs during the fault.
    pub bad: u64,
    /// If the step was tried twice: for how long the runs failed in the first try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_try_failed_seconds: Option<f64>,
    /// The time from the undo until the runs were good again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub back_after_seconds: Option<f64>,
    /// Whether the probe still failed at the limit for its recovery.
    pub stuck: bool,
    /// The receivers that would get an urgent alert if this went on.
    pub would_page: Vec<String>,
    /// Whether the probe's `dependsOn` leads to the dependency.
    pub declared: bool,
    /// Which evidence is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
}
