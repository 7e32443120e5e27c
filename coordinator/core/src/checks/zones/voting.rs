//! Keeps the vote of each zone on a check, and makes a verdict of these votes.
//!
//! A zone's vote outlives its probers. One that says nothing keeps its failing vote until it has
//! another, or until its probers are deleted or have moved. So the loss of a zone never ends an
//! outage (rule R10).

use probity_proto::v1::*;

use super::panel::{Panel, Pattern, Seat};
use super::record;
use crate::checks::{assign, electorate};
use crate::state::State;

/// The vote of a prober. A move says nothing about the target, so a new prober upholds what is
/// known of its zone.
fn voice(state: &State, check: &CheckRecord, a: &AssignmentRecord) -> Verdict {
    let vote = electorate::effective_vote(state, &a.check, &a.prober);
    if vote != Verdict::Unknown || !electorate::is_newcomer(state, a) {
        return vote;
    }
    let zone = record::find(check, record::zone_of(state, &a.prober));
    match zone.map_or(ZoneVote::None, ZoneRecord::vote) {
        _ if check.verdict() == Verdict::Unknown => Verdict::Unknown,
        ZoneVote::Works => Verdict::Up,
        ZoneVote::Fails => Verdict::Down,
        ZoneVote::None => check.verdict(),
    }
}

/// Stores the present vote of each zone.
pub(crate) fn update(state: &mut State, name: &str) {
    let Some(check) = state.checks.get(name).filter(|check| check.zones.is_some()) else { return };
    let panel = Panel::of(state, name);
    let mut changed = Vec::new();
    for zone in record::all(check) {
        let seat = panel.seats.iter().find(|seat| seat.zone.name == zone.name);
        let vote = seat.map_or(ZoneVote::None, |seat| vote_of(state, check, seat));
        if vote == zone.vote() {
            continue;
        }
        let mut new = ZoneRecord { vote: vote as i32, failing_since_us: 0, ..zone.clone() };
        match vote {
            ZoneVote::None => new.working_since_us = 0,
            ZoneVote::Works => new.working_since_us = state.now(),
            ZoneVote::Fails => {
                let voters = seat.iter().flat_map(|s| &s.voters).filter_map(|a| panel.voter(a));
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

fn vote_of(state: &State, check: &CheckRecord, seat: &Seat<'_>) -> ZoneVote {
    match seat.vote(|a| electorate::effective_vote(state, &a.check, &a.prober)) {
        Verdict::Up => ZoneVote::Works,
        Verdict::Down => ZoneVote::Fails,
        Verdict::Unknown if seat.fails() && !is_withdrawn(state, check, seat) => ZoneVote::Fails,
        Verdict::Unknown if seat.is_heard && !seat.fails() => seat.zone.vote(),
        Verdict::Unknown => ZoneVote::None,
    }
}

/// Whether a failing vote came from a prober that was sick by then.
fn is_withdrawn(state: &State, check: &CheckRecord, seat: &Seat<'_>) -> bool {
    let mut open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    open.any(|a| {
        let Some(prober) = state.probers.get(&a.prober) else { return false };
        let began_us = seat.zone.failing_since_us.saturating_add_unsigned(a.interval_us);
        probity_proto::zone::of(prober) == seat.zone.name
            && prober.sick
            && prober.sick_since_us <= began_us
    })
}

/// The verdict of a check for which several zones count.
pub(crate) fn verdict(state: &State, check: &CheckRecord, panel: &Panel<'_>) -> Verdict {
    let voice = |a: &AssignmentRecord| voice(state, check, a);
    let is_down = |a: &AssignmentRecord| voice(a) == Verdict::Down;
    if panel.agrees(Pattern::Down, is_down) {
        return Verdict::Down;
    }
    let failing: Vec<&Seat<'_>> = panel.seats.iter().filter(|seat| seat.fails()).collect();
    let still_fails = if panel.counts_zones() {
        panel.are_enough_zones(Pattern::Down, &failing)
    } else {
        panel.is_enough(Pattern::Down, &[])
    };
    let has_votes = panel.voters.iter().any(|a| voice(a) != Verdict::Unknown);
    match check.verdict() {
        Verdict::Down if still_fails && has_votes => Verdict::Down,
        Verdict::Down | Verdict::Unknown if still_fails => Verdict::Unknown,
        // A zone without a vote says nothing about the target.
        Verdict::Up
            if panel.counts_zones() && panel.seats.iter().any(|s| s.vote(voice) == Verdict::Up) =>
        {
            Verdict::Up
        }
        Verdict::Down | Verdict::Unknown | Verdict::Up => panel.tally(voice),
    }
}
