//! Writes the times of the log in the time zone of a reader.

use probity_proto::times::LocalTime;

use crate::state::State;

pub(super) fn moment(state: &State, zone: LocalTime<'_>, log_us: i64) -> String {
    let calendar = state.calendar();
    zone.moment(calendar.date_us(log_us), calendar.date_us(state.now()))
}
