//! Learns from the runs of a check where it works, and which hosts cannot run it.
//!
//! Only a run shows whether a host has a secret, may reach an address, or is refused by the target.
//! So this works with probers of any release, and notices a repair without a restart.

use probity_proto::reason::Class;
use probity_proto::run_steps::RunStep;
use probity_proto::v1::*;
use probity_proto::zone;
use prost::Message;

use super::record;
use crate::checks::assign::{self, SlotSpan};
use crate::number_key;
use crate::state::State;

/// A check remembers this many hosts. A further one that cannot run it keeps it, and misses runs.
const HOSTS_MAX: usize = 64;

/// Notes what the runs of `span` show. Returns whether the check must be placed again.
pub(crate) fn learn(state: &mut State, span: &SlotSpan<'_>) -> bool {
    let a = span.assignment;
    let check = state.checks.get(&a.check);
    let Some((check, prober)) = check.zip(state.probers.get(&a.prober)) else { return false };
    let is_good = span.reason == Reason::Good;
    if check.zones.is_none()
        || check.generation != a.generation && !(is_good && had_same_target(state, check, a))
    {
        return false;
    }
    // A good run can be reported after its zone has lost the check.
    let former;
    let known = match record::find(check, zone::of(prober)) {
        Some(known) => known,
        None if is_good => {
            former = ZoneRecord { name: zone::of(prober).to_owned(), ..ZoneRecord::default() };
            &former
        }
        None => return false,
    };
    let has_run = span.reason.class() != Class::Missed;
    if !has_run && !span.reason.is_inability() {
        return false;
    }
    let (was_host, host) = (record::of_host(check, zone::host_of(prober)), of_host(state, span));
    let zone = of_zone(state.now(), check, known, span);
    let begins_search = should_search(check, span.reason);
    if zone.is_none() && host == was_host && !begins_search {
        return false;
    }
    let is_unable = |host: Option<Reason>| host.is_some_and(Reason::is_inability);
    let standing = |zone: &ZoneRecord| (zone.worked_at_us, zone.obstacle() == Reason::Good);
    let must_place = begins_search
        || is_unable(host) != is_unable(was_host)
        || zone.as_ref().is_some_and(|zone| standing(zone) != standing(known));
    let host_name = zone::host_of(prober).to_owned();
    let Some(zones) = state.checks.get_mut(&a.check).and_then(|c| c.zones.as_mut()) else {
        return false;
    };
    zones.is_searching = (zones.is_searching || begins_search) && !is_good;
    match host {
        Some(reason) => zones.hosts.insert(host_name, reason as i32),
        None => zones.hosts.remove(&host_name),
    };
    if let Some(zone) = zone {
        let stored = record::entry(&mut zones.all, &zone.name);
        *stored = zone;
    }
    must_place
}

/// Whether an assignment from before an edit had the check's present host and port.
fn had_same_target(state: &State, check: &CheckRecord, a: &AssignmentRecord) -> bool {
    let stored = state.assignments.get(&number_key(a.id));
    let spec = stored.and_then(|a| CheckSpec::decode(&a.spec[..]).ok());
    record::is_same_target(check, &CheckRecord { spec, ..CheckRecord::default() })
}

/// What to remember of the prober's host.
fn of_host(state: &State, span: &SlotSpan<'_>) -> Option<Reason> {
    let a = span.assignment;
    let check = state.checks.get(&a.check)?;
    let known = record::of_host(check, zone::host_of(state.probers.get(&a.prober)?));
    if known.is_none() && check.zones.as_ref()?.hosts.len() >= HOSTS_MAX {
        return None;
    }
    if span.reason.is_inability() {
        return Some(span.reason);
    }
    let is_first_good =
        span.reason == Reason::Good && state.assignments.get(&number_key(a.id))?.good == 0;
    if known == Some(Reason::Good)
        || (is_first_good || known.is_some()) && record::is_loopback(check)
    {
        return Some(Reason::Good);
    }
    None
}

/// The new record of the prober's zone, if it changes.
fn of_zone(
    now: i64,
    check: &CheckRecord,
    known: &ZoneRecord,
    span: &SlotSpan<'_>,
) -> Option<ZoneRecord> {
    if span.reason != Reason::Good {
        let is_unproven_link = record::link(check).is_some()
            && known.worked_at_us == 0
            && span.reason.class() == Class::Bad;
        let counts = record::counts(check, &known.name) && !is_unproven_link;
        if known.obstacle() == span.reason || counts {
            return None;
        }
        return Some(ZoneRecord { obstacle: span.reason as i32, ..known.clone() });
    }
    let met_us = span.assignment.thresholds_us.get(span.slower_than as usize).copied();
    let faster_us = met_us.filter(|met_us| !(1..=*met_us).contains(&known.fast_us));
    if known.worked_at_us != 0 && faster_us.is_none() {
        return None;
    }
    Some(ZoneRecord {
        worked_at_us: if known.worked_at_us == 0 { now } else { known.worked_at_us },
        fast_us: faster_us.unwrap_or(known.fast_us),
        obstacle: Reason::Good as i32,
        ..known.clone()
    })
}

/// Whether a check must now try each zone. A request that is not safe to repeat does so only if it
/// has not reached its target.
fn should_search(check: &CheckRecord, reason: Reason) -> bool {
    reason.class() == Class::Bad
        && check.zones.as_ref().is_some_and(|zones| !zones.is_searching)
        && !record::has_worked(check)
        && !record::is_chosen(check)
        && (record::is_safe_to_repeat(check)
            || matches!(reason.step(), Some(RunStep::Dns | RunStep::Connect)))
}

/// Returns the runs as they count. They are missed if they fail where the check has never worked,
/// and not slow where it was never fast.
pub(crate) fn as_counted<'a>(state: &State, span: SlotSpan<'a>) -> SlotSpan<'a> {
    let a = span.assignment;
    if span.reason.class() != Class::Bad && span.slower_than == 0 {
        return span;
    }
    let Some(check) = state.checks.get(&a.check) else { return span };
    let zone = record::zone_of(state, &a.prober);
    // The record can be younger than the assignment, as after the return of a removed target.
    let has_worked = state.assignments.get(&number_key(a.id)).is_some_and(|a| a.good > 0);
    if span.reason.class() == Class::Bad && !has_worked && !record::counts(check, zone) {
        return SlotSpan { reason: Reason::NeverWorked, slower_than: 0, ..span };
    }
    let exceeded = a.thresholds_us.iter().take(span.slower_than as usize).next_back();
    if exceeded.is_some_and(|limit_us| !record::counts_as_slow(check, zone, *limit_us)) {
        return SlotSpan { slower_than: 0, ..span };
    }
    span
}

/// The open assignments of a check whose standing is outdated, each with the right one.
pub(crate) fn new_standings(state: &State, check: &CheckRecord) -> Vec<(u64, Standing)> {
    let open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    let open: Vec<_> = open.filter_map(|a| Some((a, state.probers.get(&a.prober)?))).collect();
    let is_run = open.iter().any(|(_, prober)| {
        record::inability(check, prober).is_none() && record::counts(check, zone::of(prober))
    });
    let mut changed = Vec::new();
    for (a, prober) in open {
        let zone = zone::of(prober);
        let new = if is_run && record::inability(check, prober).is_some() {
            Standing::Excluded
        } else if record::counts(check, zone) {
            Standing::Counts
        } else if record::find(check, zone).is_some_and(|zone| zone.obstacle() != Reason::Good) {
            Standing::Excluded
        } else {
            Standing::Untried
        };
        if new != a.standing() {
            changed.push((a.id, new));
        }
    }
    changed
}
