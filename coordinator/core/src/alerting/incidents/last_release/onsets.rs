//! How far the acknowledgement of an alert reaches in its incident.
//!
//! It covers another alert if that failure had begun when the person looked, and is neither more
//! urgent nor the cause. A failure that ends and returns has a new beginning, so it is not covered.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;

use crate::alerting::alerts::decisions;
use crate::alerting::alerts::failure::{self, HasFailure, TOGETHER_US};
use crate::alerting::incidents::view::{self, Incident};
use crate::alerting::outages::subjects;
use crate::state::State;
use crate::table::Record;

/// Some acknowledged alerts of one incident.
struct Coverage<'a> {
    /// The namespace that may acknowledge for all.
    owner: &'a str,
    /// Each alert, with the time by which a covered failure must have begun.
    alerts: Vec<(&'a EpisodeRecord, i64)>,
}

impl<'a> Coverage<'a> {
    /// `until_us` gives that time for each alert that counts.
    fn of(
        incident: &Incident<'a>,
        until_us: impl Fn(&EpisodeRecord) -> Option<i64>,
    ) -> Coverage<'a> {
        let present = incident.current().filter(|episode| !episode.is_over());
        let mut alerts: Vec<_> = present.filter_map(|e| Some((e, until_us(e)?))).collect();
        alerts.sort_by_key(|(_, until_us)| *until_us);
        // Of alerts that are alike, the latest covers most.
        let kind = |e: &'a EpisodeRecord| {
            let rule_milli = subjects::burn(e).map_or(0, |burn| burn.rule_milli);
            (&e.namespace, e.is_urgent(), e.is_consequence, rule_milli)
        };
        let widest: BTreeMap<_, _> = alerts.into_iter().map(|one| (kind(one.0), one)).collect();
        Coverage { owner: &incident.lead().namespace, alerts: widest.into_values().collect() }
    }

    /// Finds an alert that covers `other`.
    fn covering(&self, other: &EpisodeRecord) -> Option<&'a EpisodeRecord> {
        let found = self.alerts.iter().find(|(own, until_us)| {
            other.onset() <= *until_us
                && (own.is_urgent() || !other.is_urgent())
                && !subjects::burns_faster(other, own)
                && (!own.is_consequence || other.is_consequence)
                && (own.namespace == other.namespace || own.namespace == self.owner)
        });
        found.map(|(own, _)| *own)
    }
}

/// Copies acknowledgements to those of the `new` episodes that they cover.
pub(crate) fn pass_on(state: &mut State, new: &BTreeSet<u64>) {
    if state.episodes.iter().all(|episode| episode.acknowledgement.is_none() || episode.is_over()) {
        return;
    }
    let mut covered = Vec::new();
    for incident in view::all(state).values() {
        let coverage = Coverage::of(incident, acknowledged_until_us);
        for episode in incident.open().filter(|episode| new.contains(&episode.number)) {
            let by = coverage.covering(episode);
            covered.extend(by.map(|by| (episode.key(), by.acknowledgement.clone())));
        }
    }
    for (key, acknowledgement) in covered {
        decisions::acknowledge(state, &key, acknowledgement);
    }
}

/// The acknowledgement of an episode covers the failures that had begun by this time.
fn acknowledged_until_us(episode: &EpisodeRecord) -> Option<i64> {
    let given = episode.acknowledgement.as_ref()?;
    Some(if given.covers_until_us == 0 { given.at_us } else { given.covers_until_us })
}

/// A person who acknowledges an episode at `now` knows of the failures that had begun by this time.
pub(crate) fn seen_until_us(episode: &EpisodeRecord, now: i64) -> i64 {
    let relapse_us = episode.outage.map_or(0, |runs| runs.first_us);
    now.min(episode.fired_at_us.max(relapse_us) + TOGETHER_US)
}

/// Adds the other open episodes that an acknowledgement of `named` covers.
pub(crate) fn with_covered<'a>(
    state: &'a State,
    mut named: Vec<&'a EpisodeRecord>,
) -> Vec<&'a EpisodeRecord> {
    let numbers: BTreeSet<u64> = named.iter().map(|episode| episode.number).collect();
    let is_named = |episode: &EpisodeRecord| numbers.contains(&episode.number);
    for incident in view::all(state).values() {
        let seen = |e: &EpisodeRecord| is_named(e).then(|| seen_until_us(e, state.now()));
        let coverage = Coverage::of(incident, seen);
        named.extend(
            incident.open().filter(|e| {
                !is_named(e) && !failure::is_unseen(e) && coverage.covering(e).is_some()
            }),
        );
    }
    named
}
