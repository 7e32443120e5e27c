//! Reads how often a probe runs, and when its outages were. The pages compute downtime from both.

use probity_core::alerting::news;
use probity_core::alerting::outage::{self, Outage};
use probity_core::{State, account, checks};
use probity_pages::Timing;
use probity_proto::key;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{EpisodeRecord, Reason};

use crate::convert::timestamp;

/// The timing of a probe's checks.
pub fn of_probe(state: &State, namespace: &str, probe: &str) -> Timing {
    let mut all = checks::records_of_probe(state, namespace, probe);
    let Some(first) = all.next() else { return Timing::default() };
    let period = |outage: Outage| timestamp(outage.start_us)..timestamp(outage.end_us);
    let prefix = key::prefix(&[namespace]);
    let down = state.episodes.prefix(&prefix).filter(|episode| {
        let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
        matches!(problem, Some(Problem::Down(_)))
            && !is_regional(episode)
            && news::probe_of(state, episode) == Some(probe)
    });
    let runs = account::of_check(state, &first.check, state.now());
    let silences = runs.bad_by_reason.get(&(Reason::JobSilent as u32)).copied().unwrap_or(0);
    Timing {
        interval_seconds: first.interval_us as f64 / 1e6,
        targets: 1 + all.count(),
        probers: checks::usual_probers(state, first),
        is_job: checks::push_spec(first).is_some(),
        silent_share: silences as f64 / runs.bad.max(1) as f64,
        lifetime: Some(timestamp(first.created_at_us)..timestamp(state.now())),
        down: down.flat_map(|episode| outage::periods(state, episode)).map(period).collect(),
        outages: outages(state, namespace, probe).into_iter().map(period).collect(),
    }
}

/// Whether the target worked in some zones. Such an outage costs only its share of the runs.
fn is_regional(episode: &EpisodeRecord) -> bool {
    episode.evidence.as_ref().is_some_and(|evidence| {
        evidence.is_regional || evidence.observed.iter().any(|seen| !seen.working_zones.is_empty())
    })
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
