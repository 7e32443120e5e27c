//! Version 3 looks at a recovered service every ten seconds, while a timer of a route is due.

use probity_proto::v1::EpisodeRecord;

use crate::alerting::outage::{self, Status, checks_of};
use crate::alerting::{HasSource, labels};
use crate::checks;
use crate::slo::bad_runs;
use crate::state::State;

const RECOVERED_RECHECK_US: i64 = 10 * 1_000_000;

/// When to look at a recovered service again.
pub(crate) fn next_look_us(now: i64) -> i64 {
    now - now.rem_euclid(RECOVERED_RECHECK_US) + RECOVERED_RECHECK_US
}

/// Whether the runs behind an open alert are good again.
pub(crate) fn has_recovered(state: &State, episode: &EpisodeRecord) -> bool {
    outage::newest(state, episode).is_some_and(|outage| match outage.status {
        Status::Recovered { .. } => true,
        // Missing runs after a recovery have their own alerts.
        Status::Unknown => outage.is_end_seen,
        Status::Failing | Status::Ended => false,
    })
}

/// Whether the runs have failed again after a recovery, but too briefly to call a person. Blips
/// that keep coming are a problem, and so is each failed run of a job.
pub(crate) fn is_blip(state: &State, episode: &EpisodeRecord) -> bool {
    /// The number of relapses of an episode that can pass as blips.
    const BLIPS_MAX: usize = 3;
    let checks = || checks_of(state, &episode.namespace, episode.source());
    (1..=BLIPS_MAX).contains(&episode.earlier_outages.len())
        && episode.outage.is_some_and(|runs| !bad_runs::is_sustained(&runs))
        && checks().iter().all(|check| checks::push_spec(check).is_none())
        && episode.labels.get("alertname").is_none_or(|name| name != labels::PROBE_DOWN)
}
