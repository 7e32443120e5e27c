//! Reads how often a probe runs.

use probity_core::{State, checks};

/// The time between two runs of a probe on one prober.
pub(crate) fn interval_seconds(state: &State, namespace: &str, probe: &str) -> f64 {
    let first = checks::records_of_probe(state, namespace, probe).next();
    first.map_or(0.0, |check| check.interval_us as f64 / 1e6)
}
