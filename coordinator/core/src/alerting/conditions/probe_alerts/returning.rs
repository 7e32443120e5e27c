//! Finds a failure that keeps returning, although none of its parts lasts for `downFor`.
//!
//! A target that flaps, or fails a third of its requests, is broken for its users. So `downFor`
//! also fires if three separate failures among the newest 20 runs have more bad runs together than
//! it needs in a row. With `downFor: 1m` and a run every 30 s, three in a row or four in all fire:
//!
//! | Newest runs | Fires |
//! |---|---|
//! | `....xx......xx` | no: these are two restarts |
//! | `..x....x.....x` | no: these are three bad runs |
//! | `..x...xx.....x` | yes |

use probity_proto::reason::Class;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use crate::checks::{self, verdict, votes};
use crate::slo::bad_runs;
use crate::state::{Rule, State};
use crate::table::pair_prefix;

/// The newest runs of a prober that count, unless they are older than `WINDOW_MAX_US`.
const WINDOW_RUNS: i64 = 20;
const WINDOW_MAX_US: i64 = 10 * MINUTE_US;
const FAILURES_MIN: usize = 3;
const BAD_RUNS_MIN: u64 = 4;

/// The bad runs of a check, if a quorum of its probers sees its failures keep returning.
pub(crate) fn failures(state: &State, check: &str, for_us: u64) -> Option<BadRuns> {
    let record = state.checks.get(check).filter(|c| checks::push_spec(c).is_none())?;
    if !state.follows(Rule::DownForCountsRuns) {
        return None;
    }
    let rule = verdict::rule(state, check);
    let in_a_row = (for_us.div_ceil(record.interval_us.max(1)) + 1).max(rule.down_after.into());
    let needed = BAD_RUNS_MIN.max(in_a_row + 1);
    let window_us = (record.interval_us as i64).saturating_mul(WINDOW_RUNS).min(WINDOW_MAX_US);
    // Missing results must not end the alert, so the window ends with the newest result.
    let voters = state.voters.prefix(&pair_prefix(check));
    let newest_us = voters.map(|voter| voter.last_at_us).max()?;
    let mut spans = votes::recent_spans(state, check, newest_us - window_us + 1);
    spans.retain(|span| span.reason.class() != Class::Missed);
    let sees_it = |own: &&[checks::assign::SlotSpan<'_>]| {
        let streaks = own.chunk_by(|a, b| a.reason.class() == b.reason.class());
        let bad = streaks.filter(|streak| streak[0].reason.class() == Class::Bad);
        let lengths: Vec<u64> = bad.map(|streak| streak.iter().map(|s| s.count).sum()).collect();
        lengths.len() >= FAILURES_MIN && lengths.iter().sum::<u64>() >= needed
    };
    let witnesses = spans.chunk_by(|a, b| a.assignment.id == b.assignment.id).filter(sees_it);
    let quorum = (rule.quorum as usize).min(verdict::deciding(state, check).count()).max(1);
    if witnesses.count() < quorum {
        return None;
    }
    spans.sort_by_key(|span| span.reason.class() != Class::Bad);
    let mut runs = None;
    spans.iter().for_each(|span| bad_runs::count_in_period(&mut runs, span, span.reason.class()));
    runs
}
