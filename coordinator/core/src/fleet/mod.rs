//! The fleet: which probers are alive. Probers send heartbeats, which the leader tracks only in
//! memory. The leader proposes a command only when a prober joins, falls silent, or has a new
//! result of its self-check.
//!
//! When a prober falls silent, the same command moves its checks to other suitable probers. If none
//! is suitable, the silent prober keeps its assignments. It might still be running them (rule R9).
//! If not, it reports the gap when it comes back. Either way, each slot is accounted for (rule R1).
//! The last prober of a zone keeps its checks for a minute, so that a short cut changes nothing.
//!
//! A prober that comes back must stay alive for a while before it gets checks again. The wait grows
//! each time the prober drops out. It does not wait for a check that lacks probers.
//!
//! A restart of the whole fleet is a special case: no prober has to wait. Once one prober is back,
//! the others have a short time to reconnect and keep their assignments.

pub mod blindness;
mod choice;
pub(crate) mod closing;
mod comparison;
pub mod copies;
pub(crate) mod extra_runs;
mod flapping;
pub mod lineage;
pub(crate) mod lost_slots;
mod older_stores;
mod older_unanswered;
pub(crate) mod outliers;
mod overload_tickets;
pub mod placement;
pub(crate) mod prober_health;
pub mod push;
pub(crate) mod rebalance;
pub mod rows;
pub mod runner_notes;
pub(crate) mod service_names;
mod silent_tickets;
mod standings;
pub mod trials;
mod zone_renames;

use std::collections::BTreeSet;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;
use probity_proto::zone;

use crate::alerting::built_in::{self, BuiltInAlert};
use crate::checks::{assign, votes};
use crate::offers;
use crate::ranking;
use crate::refusal::refused;
use crate::state::presence::{
    FLAPS_RESET_US, FORGET_AFTER_US, UNTIL_ANY_RETURNS, eligible, forget_at, keeps_checks,
    relieved_at, silent_alert_at, stable_at,
};
use crate::state::{Rule, State, events, hosts, invited};

/// When a silent prober comes back, it must stay alive this long before it gets checks again. The
/// wait doubles each time the prober drops out and comes back, up to `RETURN_MAX_US`.
///
/// This is also the grace period after an outage of all probers. Once the first prober is back, the
/// absent probers keep their checks this long.
const RETURN_US: i64 = 30 * 1_000_000;
/// Upper limit on the time that a returning prober must stay alive before checks are assigned to it
/// again. That time starts at `RETURN_US`, and doubles whenever the prober drops out again.
const RETURN_MAX_US: i64 = 600 * 1_000_000;
/// A zone that has been silent for this long is not heard any more. A restart takes less time.
const AWAITED_US: i64 = 60 * 1_000_000;
/// Maximum number of removed probers for which the state remembers the last accepted row. A prober
/// that returns may have missed the acknowledgement of that row, and would send it again.
pub const DEPARTED_KEPT: usize = 1_000;
/// If the record of a long-silent prober must stay, the deletion is tried again after this long.
const FORGET_RETRY_US: i64 = 24 * 3_600 * 1_000_000;

/// Handles the prober timers that expired when the current command advanced the clock. `before` is
/// the clock's old value. Each timer has one of these effects:
///
/// - A prober that came back becomes eligible for checks again.
/// - An alert reports a silent prober.
/// - The record of a long-silent prober is deleted.
/// - A prober loses its checks, because it did not reconnect in time after a restart of all
///   probers.
pub(crate) fn apply_due_changes(state: &mut State, before: i64) {
    let now = state.now();
    let turns = state
        .index
        .turns
        .range((before.saturating_add(1), String::new())..)
        .take_while(|(at, _)| *at <= now);
    let turned: BTreeSet<String> = turns.map(|(_, name)| name.clone()).collect();
    if turned.is_empty() {
        return;
    }
    remove_leavers(state);
    let passed = |at: i64| at > before && at <= now;
    let mut placed = Vec::new();
    for prober in
        turned.iter().filter_map(|name| state.probers.get(name).cloned()).collect::<Vec<_>>()
    {
        if passed(if prober.alive { prober.eligible_at_us } else { prober.kept_until_us })
            || !prober.alive && passed(prober.awaited_until_us)
        {
            placed.push(prober.name.clone());
        }
        if !prober.alive && passed(prober.awaited_until_us) {
            votes::abstain(state, &prober.name);
        }
        if !prober.alive && passed(silent_alert_at(&prober)) && !invited::may_leave(state, &prober)
        {
            silent_tickets::open(state, &prober);
        }
        if stable_at(&prober).is_some_and(passed) {
            flapping::on_stable(state, &prober);
        }
        if !prober.alive && passed(forget_at(&prober)) {
            forget(state, prober.clone());
        }
        // This comes last, because the steps above store their own copy of the record.
        if relieved_at(&prober).is_some_and(passed) {
            overload_tickets::on_relief(state, &prober.name);
        }
    }
    let absent = placed.iter().filter(|name| state.probers.get(name).is_some_and(|p| !p.alive));
    let moved: BTreeSet<String> = absent.flat_map(|name| open_checks(state, name)).collect();
    let fleet = placement::Fleet::of(state);
    for check in &moved {
        rebalance::place_or_defer(state, &fleet, check);
    }
    if !placed.is_empty() {
        rebalance::compare_newcomers(state, placed);
    }
}

/// Tries to delete the record of a prober that has been silent for a long time. The record must
/// stay while some of the prober's slots have no outcome, and while its whole zone is silent: its
/// ticket reports the lost zone. In both cases, tries again after [`FORGET_RETRY_US`].
fn forget(state: &mut State, prober: ProberRecord) {
    let is_missed = is_zone_silent(state, &prober) && !invited::may_leave(state, &prober);
    if is_missed || assign::of_prober(state, &prober.name).next().is_some() {
        let forget_at_us = state.now().saturating_add(FORGET_RETRY_US);
        state.put_prober(ProberRecord { forget_at_us, ..prober });
        return;
    }
    drop_record(state, &prober.name);
    events::record(
        state,
        "prober",
        "",
        &format!("Prober/{}", prober.name),
        "was silent for a week, its record is removed".to_owned(),
    );
}

/// Removes the invited probers that are not missed, when others would get a ticket. A revoked one
/// cannot return, so it goes at once, with its last votes.
pub(crate) fn remove_leavers(state: &mut State) {
    let has_left = |prober: &&ProberRecord| {
        let is_revoked = || invited::terms(state, &prober.name).is_some_and(|t| t.probers_revoked);
        !prober.alive
            && (silent_alert_at(prober) <= state.now() || is_revoked())
            && invited::may_leave(state, prober)
    };
    for name in Vec::from_iter(state.probers.iter().filter(has_left).map(|p| p.name.clone())) {
        // A prober whose assignments are just ending goes with the next change of the fleet.
        let _ = remove(state, &name);
    }
}

fn is_zone_silent(state: &State, prober: &ProberRecord) -> bool {
    state.probers.iter().all(|other| !other.alive || zone::of(other) != zone::of(prober))
}

fn drop_record(state: &mut State, name: &str) {
    if let Some(old) = state.probers.remove(name) {
        state.index.remove_prober(&old);
        state.desired.forget(name);
        state.current.are_links_due = true;
        // A silent zone has left its votes in checks that it no longer runs.
        if state.follows(Rule::Zones) && is_zone_silent(state, &old) {
            rebalance::place_all(state);
        }
        let zone = Some(zone::of(&old).to_owned());
        let ProberRecord { name, spool_id, last_sequence, retired_spools, .. } = old;
        state.departed.put(DepartedProberRecord {
            name,
            spool_id,
            last_sequence,
            retired_spools,
            gone_at_us: state.now(),
            zone,
        });
        if state.departed.len() > DEPARTED_KEPT
            && let Some(oldest) =
                state.departed.iter().min_by_key(|d| d.gone_at_us).map(|d| d.name.clone())
        {
            state.departed.remove(&oldest);
        }
    }
    built_in::resolve(state, BuiltInAlert::ProberSilent { prober: name });
    built_in::resolve(state, BuiltInAlert::ProberSick { prober: name });
    built_in::resolve(state, BuiltInAlert::ProberFlapping { prober: name });
    built_in::resolve(state, BuiltInAlert::ProberOverloaded { prober: name });
}

/// Removes a prober for good, on request. Its unreported slots become missed(prober_lost), its
/// checks move to other probers, and its name can be used again.
pub(crate) fn remove(state: &mut State, name: &str) -> Result<(), Refused> {
    let now = state.now();
    let Some(prober) = state.probers.get(name) else {
        return Err(refused(RefusalCode::NotFound, format!("prober {name:?} does not exist")));
    };
    if prober.alive {
        return Err(refused(
            RefusalCode::Invalid,
            format!("prober {name:?} is alive: stop it first, otherwise it rejoins immediately"),
        ));
    }
    // An assignment that just started, or has rows ahead of log time, ends a moment in the future.
    let ends_at = |a: &AssignmentRecord| match a.until_us {
        0 if a.next_n > a.first_n => {
            a.from_us.max(assign::schedule(a).due(a.next_n - 1).saturating_add(1))
        }
        0 => a.from_us,
        until => until,
    };
    if assign::of_prober(state, name).any(|a| ends_at(a) > now) {
        return Err(refused(
            RefusalCode::Conflict,
            format!(
                "prober {name:?} still has assignments that are ending: try again in a few seconds"
            ),
        ));
    }
    let moved: BTreeSet<String> = open_checks(state, name).into_iter().collect();
    let ids: Vec<u64> = assign::of_prober(state, name).map(|a| a.id).collect();
    for id in ids {
        closing::end(state, id);
        lost_slots::give_up_slots(state, id);
    }
    drop_record(state, name);
    let fleet = placement::Fleet::of(state);
    for check in &moved {
        votes::drop_unassigned(state, check);
        rebalance::place_or_defer(state, &fleet, check);
    }
    events::record(state, "prober", "", &format!("Prober/{name}"), "removed".to_owned());
    Ok(())
}

/// The checks that a prober runs now.
fn open_checks(state: &State, prober: &str) -> Vec<String> {
    assign::of_prober(state, prober).filter(|a| a.until_us == 0).map(|a| a.check.clone()).collect()
}

/// The next time at which a prober's state changes without a command.
pub(crate) fn next_deadline(state: &State) -> Option<i64> {
    next_change_after(state, state.now())
}

fn next_change_after(state: &State, after: i64) -> Option<i64> {
    state.index.turns.range((after.saturating_add(1), String::new())..).next().map(|(at, _)| *at)
}

/// Applies a change of the fleet: probers that joined or left, and the results of their
/// self-checks. Then places the affected checks, once for the whole change.
pub(crate) fn change(state: &mut State, op: &FleetChange) {
    state.current.are_links_due = true;
    // A prober that leaves affects its own checks only.
    let mut moved = BTreeSet::new();
    for name in &op.left {
        mark_silent(state, name, &mut moved);
    }
    let mut newcomers = Vec::new();
    let mut relabelled = false;
    for hello in op.joined.iter().filter_map(|j| j.hello.as_ref()) {
        let Some(hello) = invited::admit(state, hello) else { continue };
        let old = state.probers.get(&hello.name);
        let same = |p: &ProberRecord| {
            p.labels == hello.labels
                && zone::is_for_faults_only(p)
                    == hello.capabilities.iter().any(|c| c.name == zone::FAULTS_ONLY)
                && offers::usable(&p.capabilities).eq(offers::usable(&hello.capabilities))
                && list_needed(state, &p.capabilities) == list_needed(state, &hello.capabilities)
        };
        relabelled |= old.is_some_and(|p| !same(p));
        if old.is_none_or(|p| !p.alive) {
            newcomers.push(hello.name.clone());
        }
        join(state, &hello);
    }
    if state.probers.iter().all(|p| !p.alive) {
        keep_absent(state, UNTIL_ANY_RETURNS);
    }
    for report in &op.sickness {
        prober_health::on_self_check(state, report);
    }
    // After a change of leader all probers send a hello. A hello of a known, unchanged prober moves
    // no checks.
    let fleet =
        if moved.is_empty() { placement::Fleet::default() } else { placement::Fleet::of(state) };
    for check in &moved {
        rebalance::place_or_defer(state, &fleet, check);
    }
    // A new prober can be a better match for any check. A known prober with new labels or
    // capabilities can also lose checks, so all checks are placed again.
    if relabelled {
        rebalance::place_all(state);
    } else if !newcomers.is_empty() {
        rebalance::compare_newcomers(state, newcomers);
    }
    remove_leavers(state);
}

/// The capabilities of a prober whose change places all checks again.
fn list_needed(state: &State, capabilities: &[Capability]) -> Vec<&'static str> {
    let mut names = ranking::needed_capabilities(capabilities);
    if !state.follows(Rule::NewCapabilities) {
        names.retain(|name| !ranking::NEWLY_NEEDED.contains(name));
    }
    names
}

fn keep_absent(state: &mut State, until: i64) {
    let absent: Vec<ProberRecord> = state.probers.iter().filter(|p| !p.alive).cloned().collect();
    for prober in absent {
        state.put_prober(ProberRecord { kept_until_us: until, ..prober });
    }
}

fn mark_silent(state: &mut State, name: &str, moved: &mut BTreeSet<String>) {
    let now = state.now();
    let Some(mut prober) = state.probers.get(name).filter(|p| p.alive).cloned() else { return };
    if now - prober.since_us > FLAPS_RESET_US {
        prober.flaps = 0;
    }
    prober.alive = false;
    prober.since_us = now;
    prober.forget_at_us = now.saturating_add(FORGET_AFTER_US);
    if hosts::has_zones(state) && !bugs::is_active(Bug::ReturningProberWaits) {
        prober.awaited_until_us = now + AWAITED_US;
    } else {
        votes::abstain(state, name);
    }
    state.put_prober(prober);
    moved.extend(open_checks(state, name));
    events::record(state, "prober", "", &format!("Prober/{name}"), "is silent".to_owned());
}

fn join(state: &mut State, hello: &ProberHello) {
    let now = state.now();
    if state.probers.iter().all(|p| !p.alive) {
        keep_absent(state, now + RETURN_US);
    }
    let others = state.probers.iter().any(|p| p.name != hello.name && eligible(p, now));
    let known = state.probers.get(&hello.name).cloned();
    let was_known = known.is_some();
    let mut prober = ProberRecord {
        name: hello.name.clone(),
        labels: hello.labels.clone(),
        capabilities: hello.capabilities.clone(),
        proxies: hello.proxies.clone(),
        version: hello.version.clone(),
        alive: true,
        kept_until_us: 0,
        awaited_until_us: 0,
        ..known.clone().unwrap_or_default()
    };
    let message = match known {
        Some(old) if old.alive => None,
        Some(old) => {
            prober.since_us = now;
            // No wait if the prober has kept its checks, or if no other prober can run them.
            let is_awaited = now < old.awaited_until_us && is_zone_silent(state, &old);
            if others && !keeps_checks(&old, now) && !is_awaited {
                prober.flaps = old.flaps.saturating_add(1);
                let wait =
                    RETURN_US.saturating_mul(1 << (prober.flaps - 1).min(10)).min(RETURN_MAX_US);
                prober.eligible_at_us = now + wait;
            } else {
                prober.eligible_at_us = now;
            }
            flapping::on_return(state, &mut prober, &old);
            Some("is back")
        }
        None => {
            prober.since_us = now;
            if state.follows(Rule::Placement) {
                prober.joined_at_us = now;
            }
            Some("joined")
        }
    };
    zone_renames::on_join(state, &mut prober);
    if let Some(gone) = state.departed.remove(&hello.name) {
        // Its rows continue after the last accepted one, even if the prober never got the
        // acknowledgement.
        (prober.spool_id, prober.last_sequence, prober.retired_spools) =
            (gone.spool_id, gone.last_sequence, gone.retired_spools);
    } else if !was_known && !hello.cluster_id.is_empty() && hello.cluster_id == lineage::id(state) {
        // The prober was away so long that its record was dropped, but it still has its spool. Its
        // rows continue after the last one that it knows as acknowledged.
        (prober.spool_id, prober.last_sequence) = (hello.spool_id.clone(), hello.acknowledged);
    }
    state.put_prober(prober);
    built_in::resolve(state, BuiltInAlert::ProberSilent { prober: &hello.name });
    if let Some(message) = message {
        blindness::on_return(state, &hello.name);
        events::record(state, "prober", "", &format!("Prober/{}", hello.name), message.to_owned());
    }
}
