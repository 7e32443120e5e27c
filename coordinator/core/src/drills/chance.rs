//! Draws the requests that fail in `partial_errors` and `packet_loss`, and their second looks.
//!
//! Real errors do not come in turn, so a forecast is repeated with other draws. A page is sure if
//! each trial has it, and the limit leaves room for their spread once more:
//!
//! | The trials page after | `pageWithin: 1h` | `pageWithin: 10m` |
//! |---|---|---|
//! | 2 to 5 min | sure | sure |
//! | 2 to 9 min | sure | sometimes: 9 + 7 is above 10 |
//! | 8 to 50 min, and one never | sometimes | sometimes |

use probity_proto::drill_mode::PARTIAL_ONE_IN;
use probity_proto::repeats::{ALL_GOOD_AFTER, FOLLOW_UP_RUNS_MAX, LOOK_PAUSE_US, REPEATS_MAX};
use probity_proto::times::SECOND_US;
use probity_proto::v1::*;

use super::pings;
use crate::checks::{looks, prober_state};
use crate::pair_key;
use crate::ranking::mix;
use crate::state::State;

/// How often a forecast is made.
pub(super) const TRIALS: u32 = 8;
/// How long the look takes that follows up on a share of failures.
const FOLLOW_UP_US: i64 = 27 * SECOND_US;

/// Whether chance decides the runs of a copy.
pub(super) fn decides(copy: &DrillCopy) -> bool {
    let is_partial = |a: &DrillAssignment| a.mode() == DrillMode::PartialErrors;
    copy.assignments.iter().any(is_partial) || pings::is_lossy(copy)
}

/// A random number for a request at `at_us`. It depends on no name and no date.
pub(super) fn seed(copy: &DrillCopy, a: &AssignmentRecord, at_us: i64) -> u64 {
    mix(mix(copy.trials.into(), a.id), at_us.abs_diff(copy.since_us))
}

/// Whether the request at `at_us` fails.
pub(super) fn fails(copy: &DrillCopy, a: &AssignmentRecord, at_us: i64) -> bool {
    let seed = seed(copy, a, at_us);
    match copy.ping {
        Some(ping) if pings::is_lossy(copy) => pings::draw(ping, seed).is_bad,
        Some(_) | None => seed.is_multiple_of(PARTIAL_ONE_IN),
    }
}

/// The look that a prober takes after this run, if any.
pub(super) fn look(
    state: &State,
    copy: &DrillCopy,
    a: &AssignmentRecord,
    run: &RunDetail,
) -> Option<SecondLook> {
    let spec = state.checks.get(&a.check)?.spec.as_ref()?;
    let voter = state.voters.get(&pair_key(&a.check, &a.prober))?;
    let (last_us, last) = looks::repeats(a, voter).next_back().unwrap_or_default();
    let follows_up = last.fails_partly() && !prober_state::of(voter).has_passed(FOLLOW_UP_RUNS_MAX);
    let pause_us = if follows_up { FOLLOW_UP_US } else { LOOK_PAUSE_US };
    let is_wanted = follows_up || run.reason() != Reason::Good;
    if spec.second_look() == LookMode::None || !is_wanted || run.started_at_us - last_us < pause_us
    {
        return None;
    }
    let mut repeats = Repeats::default();
    for repeat in 1..=REPEATS_MAX {
        if fails(copy, a, run.started_at_us + i64::from(repeat)) {
            repeats.failed += 1;
        } else {
            repeats.good += 1;
        }
        if repeats.failed == 0 && repeats.good == ALL_GOOD_AFTER {
            break;
        }
    }
    Some(SecondLook { n: run.n, reason: run.reason, repeats: Some(repeats), ..Default::default() })
}

/// Whether a page that the trials had at these times comes within `limit_us`.
pub(super) fn is_sure(times_us: &[u64], limit_us: u64) -> bool {
    let ends = times_us.iter().min().zip(times_us.iter().max());
    times_us.len() == TRIALS as usize
        && ends.is_some_and(|(first_us, last_us)| last_us + (last_us - first_us) <= limit_us)
}

pub(super) fn median_us(times_us: &[u64]) -> Option<u64> {
    let mut sorted = times_us.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_sure_only_with_room_for_its_spread() {
        let times = [2, 3, 3, 4, 4, 5, 6, 9];

        assert_eq!([15, 16].map(|limit| is_sure(&times, limit)), [false, true]);
        assert!(!is_sure(&times[1..], 60), "one trial has no page");
    }
}
