//! The line of a notification that says when its problem began and ended.

use std::iter::successors;

use probity_proto::key;
use probity_proto::times::LocalTime;
use probity_proto::v1::*;

use super::clock;
use crate::alerting::outages::outage::Outage;
use crate::state::State;

/// Says when a problem began, when it last came back, and when it ended.
pub(super) fn since(
    episode: &EpisodeRecord,
    start_us: i64,
    outage: Option<Outage>,
    state: &State,
    zone: LocalTime<'_>,
) -> String {
    let moment = |at_us: i64| clock::moment(state, zone, at_us);
    let mut first = moment(start_us);
    if let Some(earlier_us) = start_before_spread(state, episode).filter(|at| *at < start_us)
        && moment(earlier_us) != first
    {
        first = format!("{}; worse from {first}", moment(earlier_us));
    }
    let end_us = match outage {
        Some(outage) => outage.good_us.map(|_| outage.end_us),
        None => Some(episode.resolved_at_us).filter(|at_us| *at_us != 0),
    };
    if let Some(end_us) = end_us.filter(|_| episode.ending() == Ending::Recovered) {
        return format!("{first}, until {}", moment(end_us));
    }
    match episode.outage.filter(|_| !episode.earlier_outages.is_empty()) {
        Some(newest) => format!("{first}; again from {}", moment(newest.first_us)),
        None => first,
    }
}

/// The start of a failure that got this episode when it spread.
fn start_before_spread(state: &State, episode: &EpisodeRecord) -> Option<i64> {
    let prefix = key::prefix(&[&episode.namespace, &episode.slo]);
    let replaced_by = |later: &EpisodeRecord| {
        state.episodes.prefix(&prefix).find(|earlier| {
            earlier.rule == later.rule
                && earlier.number < later.number
                && earlier.ending() == Ending::Replaced
                && earlier.resolved_at_us == later.fired_at_us
                && earlier.outage.is_some_and(|runs| runs.good_after == 0)
        })
    };
    let first = successors(replaced_by(episode), |later| replaced_by(later)).last()?;
    first.outage.map(|runs| runs.first_us)
}
