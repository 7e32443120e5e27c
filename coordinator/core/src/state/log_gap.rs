//! Remembers a gap in log time, and doubts it for a day.
//!
//! The core cannot tell a pause from a clock that was set wrongly, and a single coordinator has no
//! second clock to ask. So whatever the gap would push out of its retention stays for a day, in
//! which a person can correct the clock.

use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US};
use probity_proto::v1::LogGap;

use super::State;

/// Notes the time since the previous command, which was applied at `before`.
pub(crate) fn note(state: &mut State, before: i64) {
    let length_us = state.now() - before;
    if length_us < MINUTE_US || !state.has_version() {
        return;
    }
    if doubted(state).is_none_or(|known| known.until_us - known.from_us < length_us) {
        let ahead_us = plausible_ahead_us(state);
        state.meta_mut().log_gap =
            Some(LogGap { from_us: before, until_us: state.now(), ahead_us });
    }
}

/// The present difference to calendar time. A large one that no corrected step explains counts as
/// 0: it comes from a clock that is behind, as with a dead battery.
fn plausible_ahead_us(state: &State) -> i64 {
    let era = state.meta().clock_eras.last();
    era.filter(|era| era.after_us != 0 || era.ahead_us < DAY_US).map_or(0, |era| era.ahead_us)
}

/// Whether the calendar has stepped within the last hour. Such a step need not leave a gap. The
/// doubt cannot last a day, because ledgers keep only two spare hours for closing a period.
pub(crate) fn is_date_doubted(state: &State) -> bool {
    let stepped_at_us = state.meta().clock_stepped_at_us;
    stepped_at_us != 0 && state.now() - stepped_at_us < HOUR_US
}

/// The longest gap of the last day.
pub(crate) fn doubted(state: &State) -> Option<LogGap> {
    state.meta().log_gap.filter(|gap| state.now() - gap.until_us < DAY_US)
}

/// The time by which stored data ages: the present, without a doubted gap.
pub(crate) fn aged_until_us(state: &State) -> i64 {
    state.now() - doubted(state).map_or(0, |gap| gap.until_us - gap.from_us)
}
