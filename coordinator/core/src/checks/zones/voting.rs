//! Keeps the vote of each zone on a check.
//!
//! A zone's vote outlives its probers. One that says nothing keeps its failing vote until it has
//! another, or until its probers are deleted or have moved. So the loss of a zone never ends an
//! outage (rule R10).

use probity_evaluator::Zone;
use probity_proto::v1::*;

use super::evaluation::{CountedZone, Evaluation};
use super::record;
use crate::checks::conversions::{load_verdict, load_zone_state, store_zone_state};
use crate::checks::{assign, electorate};
use crate::state::State;

/// Stores the present vote of each zone.
pub(crate) fn update(state: &mut State, name: &str) {
    let Some(check) = state.checks.get(name).filter(|check| check.zones.is_some()) else { return };
    let evaluation = Evaluation::of(state, name);
    let mut changed = Vec::new();
    for zone in record::all(check) {
        let counted =
            evaluation.counted_zones.iter().find(|counted| counted.zone.name == zone.name);
        let vote = counted.map_or(ZoneVote::None, |counted| vote_of(state, check, counted));
        if vote == zone.vote() {
            continue;
        }
        let mut new = ZoneRecord { vote: vote as i32, failing_since_us: 0, ..zone.clone() };
        // A maintenance window that pauses the check removes no zone.
        let is_removed = zone.vote() == ZoneVote::Fails
            && !zone.is_placed
            && record::all(check).iter().any(|other| other.is_placed);
        new.removed_at_us = if is_removed { state.now() } else { 0 };
        match vote {
            ZoneVote::None => new.working_since_us = 0,
            ZoneVote::Works => new.working_since_us = state.now(),
            ZoneVote::Fails => {
                let voters =
                    counted.iter().flat_map(|s| &s.voters).filter_map(|a| evaluation.voter(a));
                // A vote outlasts its streak by a good run.
                let down = voters.filter(|voter| voter.voice() == Verdict::Down);
                let starts = down.map(|voter| match voter.failing_since_us {
                    0 => voter.last_bad_at_us,
                    since_us => since_us,
                });
                new.failing_since_us = starts.max().unwrap_or(state.now());
            }
        }
        changed.push((zone.failing_since_us != new.failing_since_us, new));
    }
    for (concerns_alerts, new) in changed {
        record::change(state, name, &new.name.clone(), |zone| *zone = new);
        if concerns_alerts {
            state.current.zones_turned.insert(name.to_owned());
        }
    }
}

fn vote_of(state: &State, check: &CheckRecord, counted: &CountedZone<'_>) -> ZoneVote {
    let is_withdrawn = counted.fails() && is_withdrawn(state, check, counted);
    let previous = if is_withdrawn { ZoneVote::None } else { counted.zone.vote() };
    let zone =
        Zone { state: load_zone_state(previous), is_present: counted.is_heard, ..Zone::default() };
    let votes =
        counted.voters.iter().map(|a| electorate::effective_vote(state, &a.check, &a.prober));
    store_zone_state(zone.next_state(votes.map(load_verdict)))
}

/// Whether a failing vote came from a prober that was sick by then.
fn is_withdrawn(state: &State, check: &CheckRecord, counted: &CountedZone<'_>) -> bool {
    let mut open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    open.any(|a| {
        let Some(prober) = state.probers.get(&a.prober) else { return false };
        let began_us = counted.zone.failing_since_us.saturating_add_unsigned(a.interval_us);
        probity_proto::zone::of(prober) == counted.zone.name
            && prober.sick
            && prober.sick_since_us <= began_us
    })
}
