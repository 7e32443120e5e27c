//! Reads which failures of a check are present ones (rule R15).
//!
//! A zone keeps its failing vote while it is silent, and across a gap in its runs, so that its page
//! stays open (rule R10). Whatever states a status reads the zones here instead.

use probity_proto::reason::Class;
use probity_proto::v1::{CheckRecord, VoterRecord};

use super::recorded::all_streaks;
use super::streaks::{Latest, Outcome};
use crate::checks::zones::record;
use crate::checks::zones::view::{self, Condition, ZoneView};
use crate::checks::{recency, verdict};
use crate::pair_key;
use crate::state::{Rule, State};

/// Whether a run at `at_us` still says how a check is now.
pub fn is_recent(state: &State, check: &CheckRecord, at_us: i64) -> bool {
    state.now() < recency::expiry_us(check, at_us)
}

/// Like [`view::of_check`], but a zone is down only if its recent runs fail.
pub fn current_zones<'a>(state: &'a State, check: &'a CheckRecord) -> Vec<ZoneView<'a>> {
    let mut zones = view::of_check(state, check);
    for zone in &mut zones {
        if zone.condition == Condition::Down && !fails_now(state, check, zone.zone) {
            zone.condition = Condition::Unknown;
        }
    }
    zones
}

/// The zones that were failing, and have no recent result.
pub fn zones_lost_while_failing<'a>(state: &'a State, check: &'a CheckRecord) -> Vec<ZoneView<'a>> {
    let is_outdated = |run: &VoterRecord| {
        run.last_reason().class() == Class::Missed || !is_recent(state, check, run.last_at_us)
    };
    let mut zones = current_zones(state, check);
    zones.retain(|zone| {
        zone.failing_since_us.is_some()
            && zone.condition != Condition::Down
            && zone.newest.is_none_or(is_outdated)
    });
    zones
}

/// The latest stored bad run of a zone.
pub fn last_bad_of_zone_us(state: &State, check: &CheckRecord, zone: &str) -> Option<i64> {
    let own = all_streaks(state, &check.check).filter(|streak| streak.zone == zone.as_bytes());
    let bad = own.filter(|streak| !matches!(streak.outcome, Outcome::Good | Outcome::Slow(_)));
    bad.map(|streak| streak.last_us).max()
}

/// Whether a check has a present failure that began outside its maintenance windows.
pub fn has_unplanned_failure(state: &State, check: &CheckRecord) -> bool {
    let Some(record) = state.open_history.get(&check.check) else { return false };
    let latest = Latest::read(&record.timeline);
    let mut failing = latest.failing();
    state.follows(Rule::PlannedFailures) && failing.any(|s| is_recent(state, check, s.last_us))
}

fn fails_now(state: &State, check: &CheckRecord, zone: &str) -> bool {
    let own = verdict::counting(state, &check.check).filter(|a| {
        verdict::is_trusted(state, &a.prober) && record::zone_of(state, &a.prober) == zone
    });
    let voters =
        Vec::from_iter(own.filter_map(|a| state.voters.get(&pair_key(&a.check, &a.prober))));
    if voters.is_empty() {
        // The votes begin anew after an edit, and when the check moves.
        let last_us = last_bad_of_zone_us(state, check, zone);
        return last_us.is_some_and(|at_us| is_recent(state, check, at_us));
    }
    voters.into_iter().any(|voter| still_fails(state, check, voter))
}

/// The first good runs after a failure await their confirmation, unless a gap lies before them.
fn still_fails(state: &State, check: &CheckRecord, voter: &VoterRecord) -> bool {
    let runs = verdict::rule(state, &check.check).recover_after;
    let recovery_us = check.interval_us.saturating_mul(runs.into());
    let is_replaced = voter.last_reason().class() == Class::Good
        && voter.last_at_us.abs_diff(voter.last_bad_at_us) >= recovery_us;
    !is_replaced && is_recent(state, check, voter.last_bad_at_us)
}
