//! Decides whether one check is blind. The cause is only a detail for the message, so a cause that
//! this file does not know still makes a check blind.

use probity_proto::bugs::{self, Bug};
use probity_proto::text::shorten;
use probity_proto::v1::*;
use probity_proto::zone;

use crate::checks::details;
use crate::checks::recency::{self, RECENT_MIN_US};
use crate::checks::zones::record;
use crate::checks::{self, assign, links, prober_state, verdict};
use crate::fleet::placement;
use crate::state::State;
use crate::{maintenance, pair_key, pair_prefix};

const ERROR_BYTES_MAX: usize = 256;

/// Returns the record of a check that is blind now.
pub(super) fn find(state: &State, check: &CheckRecord) -> Option<BlindCheckRecord> {
    if links::has_never_worked(check) {
        return None;
    }
    let now = recency::now(state);
    let open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    let result_us = open.map(|a| a.result_us).fold(check.awaited_from_us, i64::max);
    let expiry_us = recency::expiry_us(check, result_us);
    // One missed run makes a job blind, because three of its intervals can be weeks.
    let is_recent = now < expiry_us && checks::push_spec(check).is_none();
    let (cause, reason) = if lacks_probers(state, check) {
        (BlindCause::NoProber, Reason::Good)
    } else if is_recent
        || bugs::is_active(Bug::VotesNeverAge)
        || bugs::is_active(Bug::SilentProberRunsChecks)
    {
        return None;
    } else {
        cause_of_age(state, check)?
    };
    let known = state.blind_checks.get(&check.check).cloned();
    let stays = |known: &BlindCheckRecord| {
        (known.cause(), known.reason()) == (cause, reason)
            || known.cause() == BlindCause::Unplaceable
                && cause != BlindCause::Missed
                && is_just_placed(state, check)
    };
    if known.as_ref().is_some_and(stays) {
        return known;
    }
    let record = known.unwrap_or_else(|| BlindCheckRecord {
        check: check.check.clone(),
        since_us: result_us.saturating_add_unsigned(check.interval_us).min(now),
        tell_at_us: expiry_us.min(now + RECENT_MIN_US),
        ..BlindCheckRecord::default()
    });
    let error =
        shorten(&error_of(state, check, cause, reason).unwrap_or_default(), ERROR_BYTES_MAX);
    let (cause, reason) = (cause as i32, reason as i32);
    // Another cause can have another audience.
    Some(BlindCheckRecord { cause, reason, error, told_revision: 0, ..record })
}

/// Whether a check is about to get its probers, or they have had no time for a result. Its alert
/// stays as it is until then, because another cause would page for the repair.
fn is_just_placed(state: &State, check: &CheckRecord) -> bool {
    let open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
    match open.map(|a| a.from_us).min() {
        Some(placed_us) => state.now() < recency::expiry_us(check, placed_us),
        None => state
            .probers
            .iter()
            .any(|prober| prober.alive && state.now() < recency::expiry_us(check, prober.since_us)),
    }
}

/// What the placement or a prober says about a cause.
fn error_of(
    state: &State,
    check: &CheckRecord,
    cause: BlindCause,
    reason: Reason,
) -> Option<String> {
    match cause {
        BlindCause::Unplaceable => placement::explain_unplaceable(state, check.placement.as_ref()?),
        BlindCause::Missed => {
            let runs = state.voters.prefix(&pair_prefix(&check.check)).flat_map(details::of);
            let missed = runs.filter(|run| run.reason() == reason);
            Some(missed.max_by_key(|run| run.started_at_us)?.message)
        }
        BlindCause::NoProber => lost_zones(state, check),
        BlindCause::Unreported | BlindCause::Source | BlindCause::Discovery => None,
    }
}

/// Names the zones on which a check depends, if the fleet has others.
fn lost_zones(state: &State, check: &CheckRecord) -> Option<String> {
    let worked = record::all(check).iter().filter(|zone| zone.worked_at_us != 0);
    let names: Vec<&str> = worked.map(|known| zone::shown(&known.name)).collect();
    let has_others = state.probers.iter().any(|p| p.alive && !record::counts(check, zone::of(p)));
    has_others.then(|| format!("it has only ever worked from {}", names.join(", ")))
}

/// Why a check has no recent result. `None` for a job that is not due yet: its schedule can have
/// long pauses, and its silence after that is a bad run.
fn cause_of_age(state: &State, check: &CheckRecord) -> Option<(BlindCause, Reason)> {
    let open = || verdict::counting(state, &check.check);
    let trusted = open().filter(|a| verdict::is_trusted(state, &a.prober));
    let mut voters = trusted.filter_map(|a| state.voters.get(&pair_key(&a.check, &a.prober)));
    if let Some(voter) = voters.find(|voter| prober_state::of(voter).is_missing_runs()) {
        return Some((BlindCause::Missed, voter.last_reason()));
    }
    if checks::push_spec(check).is_some() {
        return None;
    }
    let cause =
        if open().next().is_some() { BlindCause::Unreported } else { BlindCause::Unplaceable };
    Some((cause, Reason::Good))
}

/// Whether the probers that could run a check are all silent or sick. No result can come then, so
/// the check is blind at once, however long its interval is.
pub(super) fn lacks_probers(state: &State, check: &CheckRecord) -> bool {
    let mut open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0).peekable();
    if open.peek().is_some() {
        return !open
            .any(|a| a.standing() == Standing::Counts && verdict::is_trusted(state, &a.prober))
            && !bugs::is_active(Bug::SilentProberRunsChecks);
    }
    if maintenance::pause_of_check(state, check).is_some() {
        return false;
    }
    // The removal of its dead probers does not end the blindness of a check.
    let is_placeable = |wanted| placement::explain_unplaceable(state, wanted).is_none();
    state.blind_checks.get(&check.check).is_some_and(|blind| blind.cause() == BlindCause::NoProber)
        || check.placement.as_ref().is_some_and(is_placeable)
}
