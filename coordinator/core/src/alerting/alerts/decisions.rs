//! The transitions by which the later stages store their decisions in an episode.
//!
//! Each stage decides by itself, and calls one of these. All do nothing if the episode is gone.

use std::collections::BTreeSet;

use probity_proto::v1::*;

use super::labels;
use super::permit::{self, episodes_mut};
use crate::state::{Rule, State};

/// An alert follows the reminders and the escalation of at most this many routes.
const ROUTES_MAX: usize = 100;

/// Where an episode belongs.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    pub(crate) incident: u64,
    pub(crate) is_consequence: bool,
}

/// The alert has resolved, but its outage goes on.
pub(crate) fn await_outage_end(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.calming = true;
}

/// The last outage of the episode is over.
pub(crate) fn mark_over(state: &mut State, id: &str) {
    let now = state.now();
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.calming = false;
    episode.over_at_us = now;
}

/// The outage of the episode is final, unless late runs correct it.
pub(crate) fn close_outage(state: &mut State, id: &str, outage: ClosedOutage) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.closed = Some(Box::new(outage));
}

/// The burn alert fires only because its windows hold an outage that is over.
pub(crate) fn mark_echo(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.is_echo = true;
}

/// New failures would fire the burn alert by themselves.
pub(crate) fn end_echo(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.is_echo = false;
}

/// The episode is about the failures since `onset_us`, and not about the whole outage.
pub(crate) fn date_onset(state: &mut State, id: &str, onset_us: i64) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.onset_us = onset_us;
}

/// The episode has replaced another one, because of the failures since `onset_us`.
pub(crate) fn mark_renewed(state: &mut State, id: &str, onset_us: i64) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.onset_us = onset_us;
    // The alert has fired all along, whatever happened before it.
    if let Some(context) = episode.evidence.as_mut().and_then(|e| e.context.as_mut()) {
        context.resolved_before_us = 0;
    }
}

/// The episode joins an incident, or moves to another.
pub(crate) fn place_in_incident(state: &mut State, id: &str, place: Place) {
    permit::reindex(state, id, |episode| {
        match episode.continued_in {
            0 => episode.incident = place.incident,
            _ => episode.continued_in = place.incident,
        }
        episode.is_consequence = place.is_consequence;
    });
    // A silence can name an incident.
    if state.follows(Rule::OnlyWhatChanged)
        && let Some(episode) = state.episodes.get(id)
    {
        state.current.recheck_source(&episode.namespace, &episode.slo);
    }
}

/// An acknowledgement covers the episode. `None` withdraws it.
pub(crate) fn acknowledge(state: &mut State, id: &str, given: Option<Acknowledgement>) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.acknowledgement = given;
}

/// A maintenance or a silence excuses the failure.
pub(crate) fn excuse(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.held_by_maintenance = true;
}

/// The service fails, although its maintenance or silence has ended.
pub(crate) fn end_excuse(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.held_by_maintenance = false;
}

/// The notifications of the episode must wait.
pub(crate) fn hold(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.held = true;
}

/// The notifications may go. The timers of routes count from the first release.
pub(crate) fn release(state: &mut State, id: &str) {
    let now = state.now();
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.held = false;
    if episode.routed_at_us == 0 {
        episode.routed_at_us = now;
    }
}

/// A game day has caused the episode.
pub(crate) fn begin_rehearsal(state: &mut State, id: &str, rehearsal: Rehearsal) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.labels.insert(labels::GAME_DAY.to_owned(), rehearsal.game_day.clone());
    episode.rehearsal = Some(rehearsal);
    state.meta_mut().has_rehearsals = true;
}

/// The game day also explains the bad runs up to `until_us`.
pub(crate) fn extend_rehearsal(state: &mut State, id: &str, until_us: i64) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    if let Some(rehearsal) = &mut episode.rehearsal {
        rehearsal.explained_until_us = until_us;
    }
}

/// The failure has outlasted the faults of its game day.
pub(crate) fn outlast_rehearsal(state: &mut State, id: &str) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    if let Some(rehearsal) = &mut episode.rehearsal {
        rehearsal.outlasted = true;
    }
}

/// The episode stands for the alerts of blind checks, and has these of their `labels`.
pub(crate) fn inherit(state: &mut State, id: &str, labels: Vec<String>, inheritance: Inheritance) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    episode.inherited_labels = labels;
    episode.inheritance = Some(inheritance);
}

/// The episode also follows the reminders and the escalation of these routes.
pub(crate) fn inherit_routes(state: &mut State, id: &str, added: &BTreeSet<String>) {
    let Some(episode) = episodes_mut(state).get_mut(id) else { return };
    let routes = &mut episode.inheritance.get_or_insert_default().routes;
    let before = routes.len();
    for route in added {
        if routes.len() < ROUTES_MAX && !routes.contains(route) {
            routes.push(route.clone());
        }
    }
    if routes.len() > before {
        let namespace = episode.namespace.clone();
        state.current.routed.insert(namespace);
    }
}
