//! Failures that begin together, and that go to the same people, are one incident.
//!
//! They usually have one cause, such as a proxy. If they have two, one page still names both. Their
//! first bad runs must lie within a minute, or else their alerts: a few earlier errors of one
//! target make its failure look older than it is. Pages are compared only with pages, so a ticket
//! that has been open for days does not keep the page of its probe apart. Failures for which second
//! looks have found one cause are together too, whenever they began.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::view::current_number;
use crate::alerting::alerts::failure::{HasFailure, TOGETHER_US};
use crate::alerting::conditions::findings::shared_part;
use crate::alerting::recipients::routes;
use crate::state::State;
use crate::table::Key;

/// Tells whether a maintenance or a silence mutes an episode. The caller supplies it, because
/// silences in turn refer to incidents.
pub(crate) type IsExcused = fn(&State, &EpisodeRecord) -> bool;

/// Only alerts that are equal in all of this are compared.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Class<'a> {
    namespace: &'a str,
    is_certificate: bool,
    is_urgent: bool,
}

fn class(episode: &EpisodeRecord) -> Option<Class<'_>> {
    let is_certificate = match episode.evidence.as_ref()?.problem.as_ref()? {
        Problem::Down(_) | Problem::Slow(_) | Problem::Burn(_) => false,
        Problem::Certificate(_) => true,
        _ => return None,
    };
    if episode.rehearsal.is_some() || episode.is_over() {
        return None;
    }
    Some(Class { namespace: &episode.namespace, is_certificate, is_urgent: episode.is_urgent() })
}

fn are_together(first: &EpisodeRecord, later: &EpisodeRecord) -> bool {
    let apart_us = (first.onset() - later.onset()).abs().min(later.fired_at_us - first.fired_at_us);
    apart_us <= TOGETHER_US
        || first.is_ongoing() && shared_part(first).is_some_and(|p| Some(p) == shared_part(later))
}

/// Returns the pairs of incidents that must merge because of the episodes with the ids `new`.
pub(super) fn pairs(state: &State, new: &[Key], is_excused: IsExcused) -> Vec<(u64, u64)> {
    // A muted failure is not on the page, so nobody who acknowledges that page knows of it.
    let classified = |id: &Key| {
        let episode = state.episodes.get(id)?;
        let class = class(episode)?;
        let is_muted = episode.routed_at_us == 0 && is_excused(state, episode);
        if is_muted { None } else { Some((class, episode)) }
    };
    let new = Vec::from_iter(new.iter().filter_map(classified));
    let namespaces = BTreeSet::from_iter(new.iter().map(|(class, _)| class.namespace));
    let new = BTreeSet::from_iter(new.iter().map(|(_, episode)| episode.number));
    let parts = namespaces.iter().flat_map(|namespace| state.index.episodes.parts_in(namespace));
    let mut open = Vec::from_iter(parts.filter_map(|mut ids| ids.find_map(classified)));
    open.sort_unstable_by_key(|(_, episode)| episode.number);
    // The first episodes of the incidents, by their classes and routes.
    let mut firsts: BTreeMap<_, Vec<&EpisodeRecord>> = BTreeMap::new();
    let mut pairs = Vec::new();
    for (class, episode) in open {
        let routes = routes::signature(state, &episode.namespace, &episode.labels);
        let earlier = firsts.entry((class, routes)).or_default();
        match earlier.iter().rfind(|first| are_together(first, episode)) {
            Some(first) if new.contains(&episode.number) => {
                pairs.push((current_number(first), current_number(episode)));
            }
            Some(_) | None => earlier.push(episode),
        }
    }
    pairs
}
