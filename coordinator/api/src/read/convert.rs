//! Converts the times, numbers and words of the state to those of the API.

use jiff::Timestamp;
use probity_api as wire;
use probity_coordinator_node::dates;
pub(crate) use probity_coordinator_node::dates::timestamp;
use probity_core::account::AccountView;
use probity_proto::reason;
use probity_proto::v1::{AlertState, UndoClass, Verdict};

/// The date of a log time, as RFC 3339 in UTC with microseconds.
pub fn rfc3339(us: i64) -> String {
    Timestamp::from_microsecond(dates::date_us(us)).map(|t| format!("{t:.6}")).unwrap_or_default()
}

/// A time, or `None` for 0, which means that the event has not happened yet.
pub(crate) fn time(us: i64) -> Option<Timestamp> {
    (us != 0).then(|| timestamp(us))
}

pub(crate) fn seconds(us: i64) -> f64 {
    us as f64 / 1e6
}

pub(crate) fn seconds_u(us: u64) -> f64 {
    us as f64 / 1e6
}

/// Converts thousandths to a number.
pub(crate) fn milli(value: u64) -> f64 {
    value as f64 / 1e3
}

/// A text, or `None` if it is empty.
pub(crate) fn text(value: &str) -> Option<String> {
    (!value.is_empty()).then(|| value.to_owned())
}

pub(crate) fn runs(view: &AccountView) -> wire::Runs {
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

pub(crate) fn verdict(verdict: Verdict) -> wire::Verdict {
    match verdict {
        Verdict::Up => wire::Verdict::Up,
        Verdict::Down => wire::Verdict::Down,
        Verdict::Unknown => wire::Verdict::Unknown,
    }
}

pub(crate) fn alert_state(state: AlertState) -> wire::AlertState {
    match state {
        AlertState::Inactive => wire::AlertState::Inactive,
        AlertState::Pending => wire::AlertState::Pending,
        AlertState::Firing => wire::AlertState::Firing,
        AlertState::CoolingDown => wire::AlertState::CoolingDown,
    }
}

pub(crate) fn undo(class: UndoClass) -> wire::UndoClass {
    match class {
        UndoClass::Automatic => wire::UndoClass::Automatic,
        UndoClass::Supervised => wire::UndoClass::Supervised,
        UndoClass::Permanent => wire::UndoClass::Permanent,
        UndoClass::Unspecified => wire::UndoClass::Unknown,
    }
}
