//! Converts the times, numbers and words of the state to those of the API.

use jiff::Timestamp;
use probity_api as wire;
use probity_core::account::AccountView;
use probity_proto::reason;
use probity_proto::v1::{AlertState, UndoClass, Verdict};

use crate::dates;
pub(super) use crate::dates::timestamp;

/// The date of a log time, as RFC 3339 in UTC with microseconds.
pub(crate) fn rfc3339(us: i64) -> String {
    Timestamp::from_microsecond(dates::date_us(us)).map(|t| format!("{t:.6}")).unwrap_or_default()
}

/// A time, or `None` for 0, which means that the event has not happened yet.
pub(super) fn time(us: i64) -> Option<Timestamp> {
    (us != 0).then(|| timestamp(us))
}

pub(super) fn seconds(us: i64) -> f64 {
    us as f64 / 1e6
}

pub(super) fn seconds_u(us: u64) -> f64 {
    us as f64 / 1e6
}

/// Converts thousandths to a number.
pub(super) fn milli(value: u64) -> f64 {
    value as f64 / 1e3
}

/// A text, or `None` if it is empty.
pub(super) fn text(value: &str) -> Option<String> {
    (!value.is_empty()).then(|| value.to_owned())
}

pub(super) fn runs(view: &AccountView) -> wire::Runs {
    let missed = view.missed.iter();
    let missed =
        missed.map(|(number, count)| (reason::from_number(*number as i32).label(), *count));
    wire::Runs {
        planned: view.planned,
        good: view.good,
        bad: view.bad,
        missed: missed.collect(),
        pending: view.pending,
        extra: view.extra,
        retried: view.retried,
        unexplained: view.unexplained,
    }
}

pub(super) fn verdict(verdict: Verdict) -> wire::Verdict {
    match verdict {
        Verdict::Up => wire::Verdict::Up,
        Verdict::Down => wire::Verdict::Down,
        Verdict::Unknown => wire::Verdict::Unknown,
    }
}

pub(super) fn alert_state(state: AlertState) -> wire::AlertState {
    match state {
        AlertState::Inactive => wire::AlertState::Inactive,
        AlertState::Pending => wire::AlertState::Pending,
        AlertState::Firing => wire::AlertState::Firing,
        AlertState::CoolingDown => wire::AlertState::CoolingDown,
    }
}

pub(super) fn undo(class: UndoClass) -> wire::UndoClass {
    match class {
        UndoClass::Automatic => wire::UndoClass::Automatic,
        UndoClass::Supervised => wire::UndoClass::Supervised,
        UndoClass::Permanent => wire::UndoClass::Permanent,
        UndoClass::Unspecified => wire::UndoClass::Unknown,
    }
}
