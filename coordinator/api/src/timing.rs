//! Reads how often a probe runs, and when its outages were.

use probity_core::alerting::news;
use probity_core::alerting::outage::{self, Outage};
use probity_core::{State, checks};
use probity_proto::key;
use probity_proto::v1::EpisodeRecord;
use probity_proto::v1::alert_evidence::Problem;

/// The time between two runs of a probe on one prober.
pub(crate) fn interval_seconds(state: &State, namespace: &str, probe: &str) -> f64 {
    let first = checks::records_of_probe(state, namespace, probe).next();
    first.map_or(0.0, |check| check.interval_us as f64 / 1e6)
}

/// Whether an alert counts slow runs. These are good, and so are not downtime.
fn counts_slow_runs(episode: &EpisodeRecord) -> bool {
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    matches!(problem, Some(Problem::Slow(_)))
        || matches!(problem, Some(Problem::Burn(burn)) if burn.max_duration_us > 0)
}

/// The outages that the alerts of a probe have recorded. They can overlap.
pub fn outages(state: &State, namespace: &str, probe: &str) -> Vec<Outage> {
    let episodes = state.episodes.prefix(&key::prefix(&[namespace]));
    let own = episodes.filter(|e| news::probe_of(state, e) == Some(probe) && !counts_slow_runs(e));
    own.flat_map(|episode| outage::periods(state, episode)).collect()
}
