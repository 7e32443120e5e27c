//! Judges `firesWithin` for an alert that the scenario itself keeps from its real receivers.

use probity_proto::v1::*;

use super::case::Case;
use crate::alerting::HasSource;
use crate::alerting::conditions::rehearsals;
use crate::alerting::muting::holds;
use crate::table::pair_prefix;

fn episodes<'a>(case: &'a Case<'_>) -> impl Iterator<Item = &'a EpisodeRecord> {
    case.state.episodes.iter().filter(|episode| {
        episode.rehearsal.is_some()
            && case.covers(episode.fired_at_us)
            && episode.namespace == case.plan.namespace
            && episode.source().alert_name(&episode.rule) == case.subject
    })
}

/// Returns a note if nothing but `notifications: suppress` kept the alert from a receiver. The
/// firing is then all that can be measured.
pub(super) fn suppressed(case: &Case<'_>) -> Option<String> {
    episodes(case).find_map(|episode| {
        let row = case.state.outbox.prefix(&pair_prefix(&episode.id)).next()?;
        matches!(holds::of_episode(case.state, episode)[..], [holds::Hold::GameDay(_)])
            .then(|| format!("suppressed, so {} was not notified", row.receiver))
    })
}

/// Returns a note if the alert was diverted.
pub(super) fn diverted(case: &Case<'_>) -> Option<String> {
    let receiver = episodes(case).find_map(rehearsals::diverted_to)?;
    Some(format!("diverted to {receiver}"))
}
