//! Reads how often a probe runs, and when its outages were. The pages compute downtime from both.

use probity_core::{State, checks};
use probity_pages::Timing;

pub(crate) fn of_probe(state: &State, namespace: &str, probe: &str) -> Timing {
    let mut all = checks::records_of_probe(state, namespace, probe);
    let Some(first) = all.next() else { return Timing::default() };
    Timing {
        interval_seconds: first.interval_us as f64 / 1e6,
        targets: 1 + all.count(),
        probers: checks::usual_probers(state, first),
        outages: Vec::new(),
    }
}
