//! The ticket `ProbityPageUnrouted`: no route has matched an urgent alert for two minutes. A
//! namespace has at most one, which goes to all its routed receivers. The ticket ends when no such
//! alert is left.
//!
//! Only a command that has planned the pages of a namespace examines its alerts here. The two
//! minutes end by the timer of the routes, so the ticket needs no state of its own.

use std::collections::BTreeSet;

use probity_proto::key;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{Ending, EpisodeRecord, UnroutedPages};

use super::firing;
use crate::alerting::alerts::catalog::{ALL_RECEIVERS, BuiltInAlert};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::observations::EXAMPLES_MAX;
use crate::alerting::pages;
use crate::alerting::recipients::routes;
use crate::state::{Rule, State};
use crate::table::{Record, pair_prefix};

/// How long an urgent alert may lack a route. A change of labels and routes can take two applies.
const ROUTE_WITHIN_US: i64 = 2 * MINUTE_US;

/// Fires and resolves the tickets of these namespaces. Returns whether any has changed.
pub(crate) fn update(state: &mut State, namespaces: &BTreeSet<String>) -> bool {
    if !state.follows(Rule::UnroutedPages) {
        return false;
    }
    let mut has_changed = false;
    for namespace in namespaces {
        has_changed |= update_namespace(state, namespace);
    }
    has_changed
}

fn update_namespace(state: &mut State, namespace: &str) -> bool {
    let ticket = BuiltInAlert::PageUnrouted { namespace };
    let is_open = state.alerts.holds(&ticket.record().key());
    if routes::other_receivers(state, namespace, ALL_RECEIVERS).next().is_none() {
        firing::end(state, ticket, Ending::Deleted);
        return is_open;
    }
    let unrouted = find_unrouted(state, namespace);
    let Some(since_us) = unrouted.iter().map(|episode| episode.routed_at_us).min() else {
        firing::resolve(state, ticket);
        return is_open;
    };
    if is_open {
        return false;
    }
    let due_us = since_us.saturating_add(ROUTE_WITHIN_US);
    if due_us > state.now() {
        pages::plan_at(state, due_us);
        return false;
    }
    let episodes = unrouted.iter().take(EXAMPLES_MAX).map(|episode| episode.id.clone()).collect();
    let found = UnroutedPages { count: unrouted.len() as u64, episodes };
    firing::open(state, ticket, Problem::UnroutedPages(found));
    true
}

/// The pages that reach no receiver for lack of a route.
fn find_unrouted<'a>(state: &'a State, namespace: &str) -> Vec<&'a EpisodeRecord> {
    let episodes = state.episodes.prefix(&key::prefix(&[namespace]));
    episodes.filter(|episode| should_page(episode) && !is_routed(state, episode)).collect()
}

fn should_page(episode: &EpisodeRecord) -> bool {
    let is_real = episode.rehearsal.as_ref().is_none_or(|rehearsal| rehearsal.outlasted);
    let is_suppressed = episode.held || episode.is_consequence;
    // `ProbityBlind` needs no route: each receiver of the blind checks gets an alert of its own.
    let needs_route = episode.inheritance.is_none();
    episode.is_ongoing() && episode.is_urgent() && is_real && needs_route && !is_suppressed
}

/// A route that is outside its hours, or that only escalates, matches without a notification.
fn is_routed(state: &State, episode: &EpisodeRecord) -> bool {
    state.outbox.prefix(&pair_prefix(&episode.id)).next().is_some()
        || !routes::of_episode(state, episode).is_empty()
}
