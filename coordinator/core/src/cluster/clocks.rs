//! Applies a step of the members' wall clocks.
//!
//! After a step forward, log time has followed, and the waiting times are restored. After a step
//! back, log time stays ahead by the committed difference, and all that waits for a date moves.
//!
//! A step back often corrects an earlier step forward, which left a gap in the log. The new
//! difference then holds from that gap on, and earlier events keep their dates.

use probity_proto::times::{MINUTE_US, duration};
use probity_proto::v1::*;

use super::{access, silent_members, tokens};
use crate::fleet::push;
use crate::gameday::launch;
use crate::slo::clock_steps;
use crate::state::{State, events};

/// How many differences are kept. Events before the oldest one get its difference.
const ERAS_KEPT: usize = 16;

/// Applies the leader's finding. If the difference has changed, returns the eras before the change.
pub(crate) fn set(state: &mut State, op: &SetClock) -> Option<Vec<ClockEra>> {
    let ahead_us = op.ahead_us.clamp(0, state.now());
    let skipped_us = op.skipped_us.clamp(0, state.now());
    let back_us = ahead_us - state.calendar().ahead_us();
    record_event(state, skipped_us.saturating_sub(back_us));
    if skipped_us > 0 {
        push::on_time_skipped(state, skipped_us);
        silent_members::on_new_leader(state, state.meta().leader_id);
    }
    if back_us == 0 {
        return None;
    }
    state.meta_mut().latest_date_us = access::latest_date_us(state);
    if back_us.abs() >= MINUTE_US {
        state.meta_mut().clock_stepped_at_us = state.now();
    }
    let before = state.meta().clock_eras.clone();
    let corrected = store_difference(state.meta_mut(), ahead_us, back_us);
    clock_steps::follow(state, back_us, corrected);
    if let Some(gap) = corrected {
        tokens::restore_expiry(state, gap, wrong_part_us(&gap, ahead_us, back_us));
    }
    push::on_dates_moved(state);
    launch::on_dates_moved(state);
    // The leader plans windows and periods when this number changes.
    state.meta_mut().resource_revision += 1;
    Some(before)
}

/// The part of a gap that a step back corrects. The step forward has used up an earlier difference
/// first, and only the rest became the gap.
fn wrong_part_us(gap: &LogGap, ahead_us: i64, back_us: i64) -> i64 {
    back_us.min(ahead_us - gap.ahead_us)
}

/// Returns the gap that the step corrects, if there is one.
fn store_difference(meta: &mut MetaRecord, ahead_us: i64, back_us: i64) -> Option<LogGap> {
    let corrected = meta.log_gap.take_if(|gap| {
        let rest_us = wrong_part_us(gap, ahead_us, back_us);
        (0..=gap.until_us - gap.from_us).contains(&(rest_us - MINUTE_US))
    });
    let eras = &mut meta.clock_eras;
    if let Some((gap, last)) = corrected.zip(eras.last_mut()) {
        last.ahead_us = last.ahead_us.max(gap.ahead_us);
    }
    let after_us = match corrected {
        Some(gap) => gap.from_us,
        None => eras.pop().map_or(0, |last| last.after_us),
    };
    eras.push(ClockEra { after_us, ahead_us });
    if eras.len() > ERAS_KEPT {
        eras.remove(0);
        eras[0].after_us = 0;
    }
    corrected
}

fn record_event(state: &mut State, forward_us: i64) {
    if forward_us == 0 {
        return;
    }
    let direction = if forward_us > 0 { "forward" } else { "back" };
    let message =
        format!("the clocks stepped {direction} by {}", duration(forward_us.unsigned_abs()));
    events::record(state, "cluster", "", "Cluster/cluster", message);
}
