//! Words for the alert of a mesh, which stands for a group of links.

use probity_proto::v1::*;
use probity_proto::zone;

use crate::alerting::HasSource;
use crate::alerting::conditions::probe_alerts::mesh;
use crate::alerting::outages::subjects;
use crate::state::State;

/// The links for which an episode has fired.
pub(super) fn group_of(episode: &EpisodeRecord) -> Option<&LinkGroup> {
    episode.evidence.as_ref()?.links.as_deref()
}

/// `the link between ams and lon`, or `each link of lon`.
pub(super) fn subject(group: &LinkGroup) -> String {
    let name = zone::shown(&group.zone);
    match &group.peer {
        Some(peer) => format!("the link between {name} and {}", zone::shown(peer)),
        None => format!("each link of {name}"),
    }
}

/// Adds to the finding of a failing link that the fault is not in one of its zones.
pub(super) fn complete_finding(
    state: &State,
    episode: &EpisodeRecord,
    finding: Option<String>,
) -> Option<String> {
    const CLEAN: &str = "The other links of both zones are clean.";
    if are_others_clean(state, episode) != Some(true) {
        return finding;
    }
    Some(finding.map_or_else(|| CLEAN.to_owned(), |finding| format!("{finding} {CLEAN}")))
}

fn are_others_clean(state: &State, episode: &EpisodeRecord) -> Option<bool> {
    let group = group_of(episode)?;
    let check = *subjects::checks_of(state, &episode.namespace, episode.source()).first()?;
    Some(mesh::are_others_clean(state, check, group))
}
