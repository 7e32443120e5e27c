//! Words for a message that is also about the other alerts of an incident.

use std::collections::BTreeSet;

use probity_proto::v1::*;

use super::failing::is_failing;
use super::problem;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::outages::ending;
use crate::alerting::outages::outage::{self, Kind};
use crate::state::State;

/// Names what still fails in the incident of a resolved episode. Without that, the newest message
/// of a chat would say that all is well.
pub fn still_failing(state: &State, episode: &EpisodeRecord) -> Option<String> {
    const NAMED_MAX: usize = 5;
    /// In a storm, this many episodes are examined. Those that recover come last.
    const EXAMINED_MAX: usize = 200;
    let ids = state.index.episodes.of_incident(episode.incident);
    let mut open = Vec::from_iter(ids.filter_map(|id| state.episodes.get(id)));
    open.retain(|other| other.namespace == episode.namespace && other.is_ongoing());
    let is_recovering = |other: &&&EpisodeRecord| ending::is_recovering(state, other);
    let failing = open.iter().filter(|other| !is_recovering(other));
    let examined = failing.chain(open.iter().filter(is_recovering)).take(EXAMINED_MAX).copied();
    let name = |other: &EpisodeRecord| {
        let outage = outage::of(state, other).filter(|outage| is_failing(other, outage))?;
        let how = if outage.kind == Kind::Slow { " (slow)" } else { "" };
        Some(format!("{}{how}", problem::subject(other)))
    };
    let names: BTreeSet<String> = examined.filter_map(name).collect();
    if names.is_empty() {
        return None;
    }
    let named: Vec<&str> = names.iter().take(NAMED_MAX).map(String::as_str).collect();
    let least = if open.len() > EXAMINED_MAX { "at least " } else { "" };
    match names.len() - named.len() {
        0 => Some(named.join(", ")),
        more => Some(format!("{} and {least}{more} more", named.join(", "))),
    }
}

/// What the title of an episode says after its subject, as of its firing: ` is down from eu`.
pub fn predicate(episode: &EpisodeRecord) -> Option<String> {
    let parts = problem::at_firing(episode, episode.evidence.as_ref()?);
    let headline = if episode.resolved_at_us == 0 { parts.present } else { parts.past };
    headline.strip_prefix(&problem::subject(episode)).map(str::to_owned)
}
