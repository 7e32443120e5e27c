//! Whether a text may say that the runs of an episode fail now (rule R15).

use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{CountUnit, EpisodeRecord};

use crate::alerting::outages::outage::{Outage, Status};

/// Whether the latest runs of a burn alert are good, but too few to prove a recovery.
pub(super) fn seems_over(episode: &EpisodeRecord, outage: &Outage) -> bool {
    let fired = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    matches!(fired, Some(Problem::Burn(burn)) if burn.unit() == CountUnit::Runs)
        && outage.awaits_confirmation
}

/// Whether the runs of an episode fail now.
pub(super) fn is_failing(episode: &EpisodeRecord, outage: &Outage) -> bool {
    outage.status == Status::Failing && !seems_over(episode, outage)
}
