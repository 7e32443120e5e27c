//! Remembers a gap in log time, and doubts it for a day.
//!
//! The core cannot tell a pause from a clock that was set wrongly, and a single coordinator has no
//! second clock to ask. So whatever the gap would push out of its retention stays for a day, in
//! which a person can correct the clock.

use probity_proto::times::{DAY_US, MINUTE_US};
use probity_proto::v1::LogGap;

use super::State;

/// Notes the time since the previous command, which was applied at `before`.
pub(crate) fn note(state: &mut State, before: i64) {
    let length_us = state.now() - before;
    if length_us < MINUTE_US || !state.has_version() {
        return;
    }
    if doubted(state).is_none_or(|known| known.until_us - known.from_us < length_us) {
        state.meta_mut().log_gap = Some(LogGap { from_us: before, until_us: state.now() });
    }
}

/// The longest gap of the last day.
pub(crate) fn doubted(state: &State) -> Option<LogGap> {
    state.meta().log_gap.filter(|gap| state.now() - gap.until_us < DAY_US)
}

/// The time by which stored data ages: the present, without a doubted gap.
pub(crate) fn aged_until_us(state: &State) -> i64 {
    state.now() - doubted(state).map_or(0, |gap| gap.until_us - gap.from_us)
}
