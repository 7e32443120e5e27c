//! Version 3 reads the status of an outage from the runs of each episode.

use probity_proto::key;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use crate::alerting::HasSource;
use crate::alerting::course::Course;
use crate::alerting::outages::period::{Status, keeps_returning};
use crate::alerting::outages::subjects::checks_of;
use crate::checks;
use crate::slo::{self, bad_runs, burn, policy};
use crate::state::State;
use crate::table::path_key;

pub(crate) fn status(state: &State, episode: &EpisodeRecord, runs: &BadRuns) -> Status {
    if let Some(status) = status_of_points(state, episode, runs) {
        return status;
    }
    let checks = checks_of(state, &episode.namespace, episode.source());
    if let [job] = checks[..]
        && checks::push_spec(job).is_some()
    {
        return status_of_job(job, runs);
    }
    let with = |verdict: Verdict| checks.iter().filter(|c| c.verdict() == verdict).count();
    let timeout_us = checks.first().and_then(|c| c.spec.as_ref()).map_or(0, CheckSpec::longest_us);
    let unknown = with(Verdict::Unknown);
    if unknown == checks.len() || bad_runs::is_stale(runs, timeout_us, state.now()) {
        return Status::Unknown;
    }
    if !bad_runs::is_over(runs) || with(Verdict::Down) > 0 || keeps_returning(episode) {
        return Status::Failing;
    }
    // The good runs may all come from other targets than the one that failed.
    if unknown > 0 {
        return Status::Unknown;
    }
    Status::Recovered { since_us: runs.first_good_us }
}

/// The status of an outage of an objective that does not count single runs.
fn status_of_points(state: &State, episode: &EpisodeRecord, runs: &BadRuns) -> Option<Status> {
    let Some(Problem::Burn(fired)) = &episode.evidence.as_ref()?.problem else { return None };
    if fired.unit() == CountUnit::Runs {
        return None;
    }
    let (_, spec) = slo::find(state, &episode.namespace, &episode.slo)?;
    let ledger = state.ledgers.get(&path_key([&episode.namespace, &episode.slo]))?;
    let rule = BurnRateRule { short_us: fired.short_us, ..BurnRateRule::default() };
    let short = burn::over(state, ledger, spec, policy::bucket_width_us(&rule), rule.short_us);
    // The errors of a small group can vanish in the sum.
    let is_failing_group = |other: &EpisodeRecord| {
        slo::split_group(&other.slo).is_some_and(|(whole, _)| whole == episode.slo)
            && other.is_acute()
            && other.outage.is_some_and(|runs| !bad_runs::is_over(&runs))
    };
    let has_failing_group = !spec.group_by.is_empty()
        && state.episodes.prefix(&key::prefix(&[&episode.namespace])).any(is_failing_group);
    Some(match bad_runs::is_over(runs) && !has_failing_group {
        false if short.bad > 0 => Status::Failing,
        true if burn::source_error(state, ledger, spec).is_none()
            && slo::partial::of_newest(ledger).is_none() =>
        {
            Status::Recovered { since_us: runs.first_good_us }
        }
        true | false => Status::Unknown,
    })
}

/// The newest run of a push check decides, however old it is: the next one may be due in a week,
/// and silence is a run too.
fn status_of_job(job: &CheckRecord, runs: &BadRuns) -> Status {
    match job.verdict() {
        Verdict::Unknown => Status::Unknown,
        Verdict::Up if runs.good_after > 0 => Status::Recovered { since_us: runs.first_good_us },
        Verdict::Up | Verdict::Down => Status::Failing,
    }
}
