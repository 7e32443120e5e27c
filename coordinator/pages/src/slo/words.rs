//! The words for what an SLO counts, and for its window. The list, the page and the report share
//! them, so none of them speaks of runs where an SLO counts events or time.

use maud::{Html, html};
use probity_api::{Object, Slo, SloUnit};
use probity_proto::{percent, times};

use crate::ui::shell::probe_path;
use crate::ui::words::{count, duration, percent as rounded_percent, text, thousands};

/// The noun for a unit: `runs`, `events` or `time`.
pub(crate) fn counted(unit: &SloUnit) -> String {
    text(unit.as_str())
}

/// A number of runs or events, or a duration.
pub(crate) fn amount(unit: &SloUnit, amount: f64) -> String {
    unit.amount_words(amount, duration, thousands)
}

/// A bad amount with its noun: `432 bad runs`.
pub(crate) fn bad_amount(unit: &SloUnit, bad: f64) -> String {
    count(bad.round() as u64, &format!("bad {}", counted(unit).trim_end_matches('s')))
}

/// A share with all its digits, because 99.995 % is another objective than 99.99 %.
pub(crate) fn exact_percent(ppm: u32) -> String {
    format!("{}\u{a0}%", percent::number(ppm.into(), 4))
}

/// The remaining share of a known budget: `31 %`, or `at least 31 %`.
pub(crate) fn left_share(slo: &Slo) -> String {
    let share = rounded_percent(slo.left().unwrap_or_default());
    format!("{}{share}", probity_api::AtLeast(slo.budget.estimated))
}

/// The window: `over 30 d`, or `in 2026-11 (Europe/London)`.
pub(crate) fn window(slo: &Slo) -> String {
    text(&slo.window_words(times::measured))
}

/// The target and the window.
pub(crate) fn goal(slo: &Slo) -> String {
    match slo.unit == SloUnit::Composite {
        true => window(slo),
        false => format!("{} {}", exact_percent(slo.target_ppm), window(slo)),
    }
}

/// A link to the SLO's probe, or else what it measures.
pub(crate) fn measures(Object { metadata, status, .. }: &Object<Slo>) -> Html {
    html! {
        @if status.unit == SloUnit::Composite || status.probe.is_empty() {
            (text(&status.measures()))
        } @else {
            a href=(probe_path(&metadata.namespace, &status.probe)) { (text(&status.probe)) }
        }
    }
}
