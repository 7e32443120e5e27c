//! The data of the table of probes.

use std::collections::BTreeMap;

use probity_api::{Check, HealthState, Metadata};

/// How many rows a page of the table has. Each row reads the series of its probers.
pub const PROBES_PER_PAGE: usize = 50;

/// One page of the probes that match a search.
#[derive(Debug, Clone, Default)]
pub struct ProbeTable {
    /// The only status that the viewer wants to see.
    pub status: Option<HealthState>,
    /// The number of the page, from 1.
    pub page: usize,
    /// The number of pages.
    pub pages: usize,
    /// How many matching probes have each status, on all pages and regardless of `status`.
    /// The banner shows the same numbers.
    pub counts: BTreeMap<HealthState, usize>,
    /// The probes of this page, worst first.
    pub rows: Vec<ProbeRow>,
}

impl ProbeTable {
    /// How many matching probes have this status.
    pub(crate) fn count(&self, state: &HealthState) -> usize {
        self.counts.get(state).copied().unwrap_or(0)
    }
}

/// One probe in the table.
#[derive(Debug, Clone, Default)]
pub struct ProbeRow {
    /// The probe's names.
    pub metadata: Metadata,
    /// Its status.
    pub state: HealthState,
    /// `http`, `tcp` and so on.
    pub kind: &'static str,
    /// How many targets it has.
    pub targets: usize,
    /// How many of them are down.
    pub targets_down: usize,
    /// Its worst check, with the latest runs.
    pub check: Check,
    /// The time between two runs.
    pub interval_seconds: f64,
    /// Why a job cannot be monitored.
    pub problem: Option<String>,
    /// The uptime in the last 30 days, if it is known.
    pub uptime: Option<f64>,
    /// The remaining share of the error budget of its worst SLO.
    pub budget_left: Option<f64>,
    /// Whether `budget_left` is a lower bound.
    pub is_budget_estimated: bool,
    /// Whether neither the probe nor an SLO has an alert for its outages.
    pub is_unnotified: bool,
    /// Whether an outage would page a receiver.
    pub can_page: bool,
}
