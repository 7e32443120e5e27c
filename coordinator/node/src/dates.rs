//! Converts log times to dates where they leave this process, and dates to log times where they
//! enter it.
//!
//! Like a time zone, the difference applies to each time that the process shows. So it is kept
//! once, and the replica's thread copies it from the state.

use std::sync::{PoisonError, RwLock};

use jiff::Timestamp;
use probity_proto::calendar_time::CalendarTime;
use probity_proto::v1::ClockEra;

static ERAS: RwLock<Vec<ClockEra>> = RwLock::new(Vec::new());

fn read<T>(look: impl FnOnce(CalendarTime<'_>) -> T) -> T {
    look(CalendarTime(&ERAS.read().unwrap_or_else(PoisonError::into_inner)))
}

/// Takes the differences of the replicated state.
pub(crate) fn follow(time: CalendarTime<'_>) {
    if read(|known| known.0 != time.0) {
        *ERAS.write().unwrap_or_else(PoisonError::into_inner) = time.0.to_vec();
    }
}

/// How far log time is ahead of calendar time at present.
pub fn ahead_us() -> i64 {
    read(|time| time.ahead_us())
}

/// The date of a log time, in microseconds since 1970.
pub fn date_us(log_us: i64) -> i64 {
    read(|time| time.date_us(log_us))
}

/// The date of a log time.
pub fn timestamp(log_us: i64) -> Timestamp {
    Timestamp::from_microsecond(date_us(log_us)).unwrap_or_default()
}

/// The log time of a date.
pub fn log_us(date_us: i64) -> i64 {
    read(|time| time.log_us(date_us))
}

/// The date of a time in a ledger or a history, which have the present difference throughout.
pub fn of_ledger(log_us: i64) -> Timestamp {
    Timestamp::from_microsecond(log_us.saturating_sub(ahead_us())).unwrap_or_default()
}
