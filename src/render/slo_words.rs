//! The words for what an SLO counts, for its window and for its budget. All commands share them,
//! so none of them speaks of runs where an SLO counts events or time.

use std::collections::BTreeMap;

use probity_api::{Object, Slo, SloUnit};
use probity_proto::percent;

use crate::render::cells::{duration, percent};
use crate::render::output::Line;

/// How many notes about missing data follow a table.
const NOTES_MAX: usize = 5;

/// A share with all its digits. A composite has the target 0, which becomes a dash.
pub(crate) fn target(ppm: u32) -> String {
    if ppm == 0 { "-".to_owned() } else { percent::exact(ppm.into()) }
}

/// A number of runs or events, or a duration.
pub(crate) fn amount(unit: &SloUnit, amount: f64) -> String {
    unit.amount_words(amount, duration, |whole| whole.to_string())
}

/// The window: `over 30d`, or `in 2026-11 (Europe/London)`.
pub(crate) fn window(slo: &Slo) -> String {
    slo.window_words(duration)
}

/// The window for a table: `30d` or `2026-11`.
pub(crate) fn short_window(slo: &Slo) -> String {
    slo.period.as_ref().map_or_else(|| duration(slo.window_seconds), |period| period.name.clone())
}

/// The remaining budget: `13m23s (31%)`, `at least 13m23s (31%)` or `unknown`.
pub(crate) fn left(Slo { budget, unit, .. }: &Slo) -> String {
    let bound = probity_api::AtLeast(budget.estimated);
    match budget.unknown {
        true => "unknown".to_owned(),
        false if *unit == SloUnit::Composite => format!("{bound}{}", percent(budget.left_ppm)),
        false => format!("{bound}{} ({})", duration(budget.left_seconds), percent(budget.left_ppm)),
    }
}

/// What is wrong with the data of an SLO.
pub(crate) fn data_note(slo: &Slo) -> Option<String> {
    let error = slo.source_error.as_ref().map(|error| format!("no data: {error}"));
    let progress = slo.progress_ppm.map(probity_api::progress_note);
    let stale = slo.stale.as_ref().map(|why| format!("recent failures may be missing: {why}"));
    error.or(progress).or(stale).or_else(|| slo.why_unknown())
}

/// A sign that a query of an SLO is wrong.
pub(crate) fn warning(slo: &Slo) -> Option<String> {
    slo.warning.as_ref().map(|warning| format!("warning: {warning}"))
}

/// One line for each cause of missing data, with the SLOs that it concerns.
pub(crate) fn data_notes(slos: &[Object<Slo>]) -> Vec<Line> {
    let mut notes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for slo in slos.iter().filter(|slo| slo.status.unit != SloUnit::Composite) {
        if let Some(note) = data_note(&slo.status).or_else(|| warning(&slo.status)) {
            notes.entry(note).or_default().push(&slo.metadata.name);
        }
    }
    let line = |(note, names): (&String, &Vec<&str>)| match names.len() {
        1 => format!("{}: {note}", names[0]),
        count => format!("{} and {} more: {note}", names[0], count - 1),
    };
    let others: usize = notes.values().skip(NOTES_MAX).map(Vec::len).sum();
    let more = (others > 0).then(|| format!("{others} more SLOs lack data for other reasons"));
    notes.iter().take(NOTES_MAX).map(line).chain(more).map(Line::from).collect()
}
