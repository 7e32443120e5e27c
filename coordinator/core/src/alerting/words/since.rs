//! The line of a notification that says when its problem began and ended.

use probity_proto::times::LocalTime;
use probity_proto::v1::*;

use super::clock;
use crate::alerting::outages::outage::Outage;
use crate::state::State;

/// An alert on packets resolves minutes after its problem, whose end is therefore unknown.
pub(super) fn ends_later(episode: &EpisodeRecord) -> bool {
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    matches!(problem, Some(probity_proto::v1::alert_evidence::Problem::Packets(_)))
}

/// Says when a problem began, when it grew or last came back, and when it ended.
pub(super) fn since(
    episode: &EpisodeRecord,
    start_us: i64,
    outage: Option<Outage>,
    worse_from_us: Option<i64>,
    state: &State,
    zone: LocalTime<'_>,
) -> String {
    let moment = |at_us: i64| clock::moment(state, zone, at_us);
    let first = moment(start_us);
    let end_us = match outage {
        Some(outage) => outage.good_us.map(|_| outage.end_us),
        None if ends_later(episode) => None,
        None => Some(episode.resolved_at_us).filter(|at_us| *at_us != 0),
    };
    if let Some(end_us) = end_us.filter(|_| episode.ending() == Ending::Recovered) {
        return format!("{first}, until {}", moment(end_us));
    }
    if let Some(outage) = outage.filter(|outage| outage.recurrences > 0) {
        return format!("{first}; again from {}", moment(outage.latest_start_us));
    }
    match worse_from_us.map(moment).filter(|worse| *worse != first) {
        Some(worse) => format!("{first}; worse from {worse}"),
        None => first,
    }
}
