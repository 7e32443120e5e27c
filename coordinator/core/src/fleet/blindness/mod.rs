//! Finds the blind checks (rule R17). A check is blind if no working prober has a recent result of
//! it: an outage of its target would alert nobody.
//!
//! Every 10 s a round examines all checks, and has `alerting/` tell people. A round needs no
//! event, so it also finds a blindness of which nothing else in the cluster knows.

mod causes;
mod discoveries;
mod overloads;
mod sources;

use std::collections::BTreeSet;

use probity_proto::bugs;
use probity_proto::v1::*;

use crate::alerting::built_in::{blind, past_tickets, zone_notices};
use crate::checks::recency;
use crate::checks::zones::record::weight;
use crate::checks::{assign, links, verdict, votes};
use crate::maintenance;
use crate::state::State;

/// Rounds begin at multiples of this time, together with the evaluation of quiet SLOs.
const ROUND_US: i64 = 10 * 1_000_000;
/// Maximum number of checks that one command examines.
const EXAMINED_PER_COMMAND: usize = 1_000;
/// The time that probers get to find a new leader. They could not connect while there was none.
const RECONNECT_US: i64 = 30 * 1_000_000;

/// Whether no working prober has a recent result of `check`.
pub fn is_blind(state: &State, check: &str) -> bool {
    state.blind_checks.holds(check)
}

/// Returns the namespaces whose blindness stops the heartbeat: checks have been without a working
/// prober for a minute, or a page about blind checks cannot be delivered.
pub fn paged(state: &State) -> impl Iterator<Item = &BlindnessRecord> {
    let undelivered = blind::undelivered(state);
    let stops = |blind: &&BlindCheckRecord| {
        let is_due = (1..=recency::now(state)).contains(&blind.tell_at_us);
        is_due && blind.cause() == BlindCause::NoProber && !links::lacks_only_own_zone(state, blind)
            || blind.alerts.iter().any(|key| undelivered.contains(key.as_str()))
    };
    let checks = state.blind_checks.iter().filter(stops).filter_map(|b| state.checks.get(&b.check));
    let namespaces: BTreeSet<&String> = checks.map(|check| &check.namespace).collect();
    let all = state.blindness.iter();
    all.filter(move |b| namespaces.contains(&b.namespace))
}

/// Decides again for the checks of a prober that has come back.
pub(crate) fn on_return(state: &mut State, prober: &str) {
    if state.blind_checks.is_empty() {
        return;
    }
    let checks: Vec<String> = assign::of_prober(state, prober).map(|a| a.check.clone()).collect();
    checks.iter().for_each(|check| update(state, check));
}

/// Decides again whether a check is blind. Call this after a change of its assignments or of the
/// health of its probers, and when a blind check has got a good or a bad run.
pub(crate) fn update(state: &mut State, check: &str) {
    let Some(record) = state.checks.get(check) else { return };
    let is_paused = maintenance::pause_of_check(state, record).is_some();
    let from_us = if is_paused { 0 } else { recency::now(state) };
    if is_paused != (record.awaited_from_us == 0)
        && let Some(record) = state.checks.get_mut(check)
    {
        record.awaited_from_us = from_us;
    }
    if is_paused {
        return forget(state, check);
    }
    let mut found = state.checks.get(check).and_then(|record| causes::find(state, record));
    match &mut found {
        Some(blind) => overloads::on_blindness(state, blind),
        None => overloads::on_sight(state, check),
    }
    if found.as_ref() == state.blind_checks.get(check) {
        return;
    }
    match found {
        Some(blind) => put(state, blind),
        None => remove(state, check),
    }
    verdict::update(state, check, state.now(), 0);
}

fn put(state: &mut State, blind: BlindCheckRecord) {
    let Some(check) = state.checks.get(&blind.check) else { return };
    let namespace = check.namespace.clone();
    let since_us = state.now() - (recency::now(state) - blind.since_us);
    if state.blind_checks.put(blind).is_some() {
        return;
    }
    if let Some(blindness) = state.blindness.get_mut(&namespace) {
        blindness.checks += 1;
        return;
    }
    state.blindness.put(BlindnessRecord {
        namespace,
        checks: 1,
        since_us,
        ..BlindnessRecord::default()
    });
}

/// Records that a check is not blind any more. Call this before the check is removed.
pub(crate) fn forget(state: &mut State, check: &str) {
    overloads::forget(state, check);
    remove(state, check);
}

fn remove(state: &mut State, check: &str) {
    let Some(record) = state.blind_checks.remove(check) else { return };
    blind::leave(state, &record);
    let Some(namespace) = state.checks.get(check).map(|c| c.namespace.clone()) else { return };
    let Some(blindness) = state.blindness.get_mut(&namespace) else { return };
    blindness.checks = blindness.checks.saturating_sub(1);
    if blindness.checks == 0 {
        state.blindness.remove(&namespace);
    }
}

/// Puts off the next round, so that the probers can connect to the new leader first. A round is put
/// off only once, however often the leader changes.
pub(crate) fn on_new_leader(state: &mut State) {
    if !state.has_version() {
        return;
    }
    let earliest = state.now().saturating_add(RECONNECT_US);
    let watch = state.meta_mut().watch.get_or_insert_default();
    if !watch.is_put_off {
        watch.is_put_off = true;
        watch.round_at_us = earliest;
    }
}

/// Returns the time of the next round, or of the next command that keeps the watch time going.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    if state.checks.is_empty()
        && !discoveries::need_rounds(state)
        && !sources::need_rounds(state)
        && past_tickets::open(state).next().is_none()
    {
        return None;
    }
    Some(round_at_us(state).clamp(state.now(), next_round_us(state)))
}

fn round_at_us(state: &State) -> i64 {
    state.meta().watch.as_ref().map_or(0, |watch| watch.round_at_us)
}

fn next_round_us(state: &State) -> i64 {
    (state.now() / ROUND_US + 1) * ROUND_US
}

/// Examines the next checks of a round that is due. As with placement, only some commands do this.
pub(crate) fn continue_round(state: &mut State) {
    let is_due = state.current.pass_goes_on && round_at_us(state) <= state.now();
    if !is_due || !state.has_version() {
        return;
    }
    let mut watch = state.meta().watch.clone().unwrap_or_default();
    let mut room = bugs::batch_size(EXAMINED_PER_COMMAND);
    let mut batch = Vec::new();
    for check in state.checks.after(&watch.after) {
        batch.push(check.check.clone());
        room = room.saturating_sub(weight(check));
        if room == 0 {
            break;
        }
    }
    let mut probes = blind::NewProbes::default();
    for check in &batch {
        // A new check that still waits for its placement has no probers yet.
        if state.checks.get(check).is_some_and(|c| c.unsettled && c.awaited_from_us == 0) {
            continue;
        }
        update(state, check);
        votes::withdraw_stale(state, check);
        blind::tell(state, check, watch.round_at_us, &mut probes);
        zone_notices::tell(state, check);
    }
    watch.after = batch.last().cloned().unwrap_or_default();
    if state.checks.after(&watch.after).next().is_none() || batch.is_empty() {
        sources::examine(state, watch.round_at_us);
        discoveries::examine(state, watch.round_at_us);
        watch.after.clear();
        watch.round_at_us = next_round_us(state);
        watch.is_put_off = false;
        blind::forget_ended(state);
        zone_notices::refresh(state);
        past_tickets::resolve_due(state);
    }
    state.meta_mut().watch = Some(watch);
}
