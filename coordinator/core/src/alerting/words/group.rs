//! Words for a message that is also about the other alerts of an incident.

use std::collections::BTreeSet;

use probity_proto::v1::*;

use super::failing::is_failing;
use super::problem;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::outages::ending;
use crate::alerting::outages::outage::{self, Kind};
use crate::state::State;

const NAMED_MAX: usize = 5;
/// In a storm, this many episodes are examined. Those that recover come last.
const EXAMINED_MAX: usize = 200;

/// Names what still fails in the incident of a resolved episode. Without that, the newest message
/// of a chat would say that all is well. The caller can pause after each episode.
#[derive(Debug)]
pub struct StillFailing {
    /// The ids of the episodes that are not examined yet.
    unread: Vec<String>,
    names: BTreeSet<String>,
    has_more: bool,
}

impl StillFailing {
    /// Selects the open episodes of the incident.
    pub fn new(state: &State, episode: &EpisodeRecord) -> StillFailing {
        let ids = state.index.episodes.of_incident(episode.incident);
        let mut open = Vec::from_iter(ids.filter_map(|id| state.episodes.get(id)));
        open.retain(|other| other.namespace == episode.namespace && other.is_ongoing());
        let has_more = open.len() > EXAMINED_MAX;
        if has_more {
            open.sort_by_cached_key(|other| ending::is_recovering(state, other));
        }
        let unread = open.iter().take(EXAMINED_MAX).map(|other| other.id.clone()).collect();
        StillFailing { unread, names: BTreeSet::new(), has_more }
    }

    /// Examines episodes while `has_time` allows it. Returns whether it has examined all.
    pub fn read(&mut self, state: &State, has_time: impl Fn() -> bool) -> bool {
        while let Some(id) = self.unread.pop() {
            if let Some(other) = state.episodes.get(&id)
                && let Some(outage) = outage::of(state, other)
                && is_failing(other, &outage)
            {
                let how = if outage.kind == Kind::Slow { " (slow)" } else { "" };
                self.names.insert(format!("{}{how}", problem::subject(other)));
            }
            if !has_time() {
                break;
            }
        }
        self.unread.is_empty()
    }

    /// The names, or `None` if nothing fails.
    pub fn text(&self) -> Option<String> {
        if self.names.is_empty() {
            return None;
        }
        let named: Vec<&str> = self.names.iter().take(NAMED_MAX).map(String::as_str).collect();
        let least = if self.has_more { "at least " } else { "" };
        match self.names.len() - named.len() {
            0 => Some(named.join(", ")),
            more => Some(format!("{} and {least}{more} more", named.join(", "))),
        }
    }
}

/// What the title of an episode says after its subject, as of its firing: ` is down from eu`.
pub fn predicate(episode: &EpisodeRecord) -> Option<String> {
    let parts = problem::at_firing(episode, episode.evidence.as_ref()?);
    let headline = if episode.resolved_at_us == 0 { parts.present } else { parts.past };
    headline.strip_prefix(&problem::subject(episode)).map(str::to_owned)
}
