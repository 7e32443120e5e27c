//! Keeps what the second looks of a prober have seen at a check.
//!
//! A look is not a run: it changes no vote, no count and no budget (rule R1). Alerts ask this file
//! how the repeats of a run ended. Without a look, each answer leaves an alert as the runs have it
//! (rule R17).

use probity_proto::reason::Class;
use probity_proto::times::{MINUTE_US, SECOND_US};
use probity_proto::v1::*;
use prost::Message;

use super::zones::evaluation::{Evaluation, Pattern};
use super::{assign, results};
use crate::pair_key;
use crate::state::State;

/// How long an alert waits for the look at the run that would fire it.
const AWAITED_US: i64 = 5 * SECOND_US;
/// A larger look counts as lost. The runs of its row still count.
const LOOK_BYTES_MAX: usize = 4_096;
/// The repeats of this many runs are kept.
const KEPT_RUNS: usize = 60;
/// A slow look with time-outs ends a minute after its run, and the next one can skip a run.
const REPEATS_AGE_MAX_US: i64 = 90 * SECOND_US;
/// A prober looks again every 5 minutes, if its budget allows that.
const FINDING_AGE_MAX_US: i64 = 15 * MINUTE_US;
/// After this many bad runs in a row, a share of failures no longer describes the check.
const SHARE_STREAK_MAX: u32 = 4;

/// Stores what a row says about looks. Returns whether it has the result of one.
pub(crate) fn keep(state: &mut State, a: &AssignmentRecord, row: &ReportRow) -> bool {
    let announced = row.details.iter().rfind(|detail| detail.is_looked_at);
    if announced.is_none() && row.look.is_none() {
        return false;
    }
    let (schedule, now) = (assign::schedule(a), state.now());
    let Some(voter) = state.voters.get_mut(&pair_key(&a.check, &a.prober)) else { return false };
    let looks = voter.looks.get_or_insert_default();
    let newest_us = looks.repeated.last().map_or(0, |run| run.at_us);
    if announced.is_some_and(|run| schedule.time_of(run.n) > newest_us) {
        looks.awaited_until_us = now + AWAITED_US;
    }
    let Some(look) = row.look.as_deref() else { return false };
    let at_us = schedule.time_of(look.n);
    if at_us <= newest_us || at_us > now + MINUTE_US || look.encoded_len() > LOOK_BYTES_MAX {
        return false;
    }
    if announced.is_none_or(|run| schedule.time_of(run.n) <= at_us) {
        looks.awaited_until_us = 0;
    }
    let surplus = (looks.repeated.len() + 1).saturating_sub(KEPT_RUNS);
    looks.repeated.drain(..surplus);
    looks.repeated.retain(|run| run.at_us > oldest_us(at_us, a));
    looks.repeated.push(RepeatedRun { at_us, repeats: look.repeats });
    let newest = ProberLook { prober: a.prober.clone(), at_us, look: Some(look.clone()) };
    looks.newest = look.finding.is_some().then_some(newest);
    true
}

fn oldest_us(newest_us: i64, a: &AssignmentRecord) -> i64 {
    newest_us.saturating_sub_unsigned(a.interval_us.saturating_mul(KEPT_RUNS as u64))
}

/// The repeats of a prober's newest runs with the times of these runs, oldest first.
pub(crate) fn repeats<'a>(
    a: &AssignmentRecord,
    voter: &'a VoterRecord,
) -> impl DoubleEndedIterator<Item = (i64, Repeats)> + use<'a> {
    let oldest_us = oldest_us(voter.last_at_us, a);
    let all = voter.looks.iter().flat_map(|looks| &looks.repeated);
    let recent = all.filter(move |run| run.at_us > oldest_us);
    recent.map(|run| (run.at_us, run.repeats.unwrap_or_default()))
}

/// Until when the look at a prober's newest bad run is awaited, if it still is.
pub(crate) fn awaited_until_us(state: &State, voter: &VoterRecord) -> Option<i64> {
    voter.looks.as_ref().map(|looks| looks.awaited_until_us).filter(|at_us| *at_us > state.now())
}

/// Whether a prober's newest look shows that a share of the requests fails now.
pub(crate) fn sees_share(a: &AssignmentRecord, voter: &VoterRecord) -> bool {
    repeats(a, voter).next_back().is_some_and(|(at_us, repeats)| {
        let age_max_us = REPEATS_AGE_MAX_US.max(results::round_us(a, voter) as i64);
        repeats.fails_partly() && voter.last_at_us - at_us <= age_max_us
    })
}

/// Whether a quorum of probers sees that a share of the requests fails now. The newest runs can
/// then be good by chance.
pub(crate) fn fails_partly(state: &State, check: &str) -> bool {
    let sees_it = |a: &AssignmentRecord| {
        state.voters.get(&pair_key(check, &a.prober)).is_some_and(|voter| sees_share(a, voter))
    };
    Evaluation::of(state, check).agrees(Pattern::Scattered, sees_it)
}

/// The look whose finding describes what a prober sees now (rule R15).
pub fn present<'a>(a: &AssignmentRecord, voter: &'a VoterRecord) -> Option<&'a ProberLook> {
    let newest = voter.looks.as_ref()?.newest.as_ref()?;
    let look = newest.look.as_ref()?;
    let age_max_us = FINDING_AGE_MAX_US.max(a.interval_us as i64);
    let is_share = sees_share(a, voter) && voter.bad_streak <= SHARE_STREAK_MAX;
    let is_same = match look.reason().class() {
        // The run has skipped an address that fails.
        Class::Good => voter.bad_streak == 0 && !look.repeats.is_some_and(Repeats::fails),
        Class::Bad | Class::Missed => {
            voter.bad_streak > 0
                && voter.failing_since_us <= newest.at_us
                && results::newest_failure(voter) == Some(look.reason())
        }
    };
    (voter.last_at_us - newest.at_us <= age_max_us && (is_share || is_same)).then_some(newest)
}
