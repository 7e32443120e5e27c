//! The command `slo budget`: what spent the budget, and the gate for deploys.

use std::process::ExitCode;

use probity_api::{
    Answer, AtLeast, BudgetPart, BudgetPartKind, BudgetUse, List, Object, Slo, SloUnit,
};
use probity_proto::percent;
use serde_json::Value;

use crate::args::Format;
use crate::client::api::parse;
use crate::render::cells::{date_time, duration, optional, percent};
use crate::render::output::{Line, Table, print_error, print_result};
use crate::render::slo_words::{amount, data_note, warning, window};
use crate::{Outcome, exit};

/// The gate does not trust a coordinator whose state is older than this, as `--stale` can give.
const STATE_AGE_MAX_SECONDS: f64 = 60.0;
/// The gate needs metrics for a tenth of the window. Prometheus keeps 15 days by default, so half
/// of a window is usual.
const COVERED_PPM_MIN: u64 = 100_000;
/// With less than this, the budget says how much data it has.
const COVERED_PPM_FULL: u64 = 950_000;
/// With a longer delay of its source, the budget says how old its data is.
const USUAL_DELAY_SECONDS_MAX: f64 = 90.0;

pub(super) fn show(value: &Value, min_left_ppm: Option<u32>, format: Format) -> Outcome {
    let answer: Answer<List<BudgetUse>> = parse(value)?;
    let decision = min_left_ppm.map(|min| decide(&answer, min));
    let sentence = decision.as_ref().map(|(Ok(text) | Err(text))| Line::from(text));
    print_result(format, value, || {
        let objectives = answer.body.items.iter().map(lines);
        let all: Vec<_> =
            sentence.iter().map(|line| vec![line.clone()]).chain(objectives).collect();
        all.join(&Line::default())
    });
    if matches!(format, Format::Json | Format::Yaml) {
        sentence.into_iter().for_each(print_error);
    }
    Ok(if matches!(decision, Some(Err(_))) { ExitCode::from(exit::NO) } else { ExitCode::SUCCESS })
}

/// Returns the sentence for yes, or as an error the one for no.
fn decide(answer: &Answer<List<BudgetUse>>, min_left_ppm: u32) -> Result<String, String> {
    let age_seconds = answer.as_of.age_seconds;
    if age_seconds > STATE_AGE_MAX_SECONDS {
        return Err(format!("No: the coordinator's state is {} old.", duration(age_seconds)));
    }
    let all = || answer.body.items.iter().map(|item| (&item.metadata.name, &item.status.slo));
    if let Some((name, doubt)) = all().find_map(|(name, slo)| Some((name, doubt(slo)?))) {
        return Err(format!("No: the budget of {name} is not known: {doubt}."));
    }
    // The objectives of a composite count only through its own budget.
    let judged = all().enumerate().filter(|(place, (_, slo))| *place == 0 || slo.weight.is_none());
    let (_, (name, least)) = judged
        .min_by_key(|(_, (_, slo))| slo.budget.left_ppm)
        .ok_or("No: the SLO has no budget yet.")?;
    let is_estimated = least.budget.estimated;
    let left = format!("{}{}", AtLeast(is_estimated), percent(least.budget.left_ppm));
    let min = percent(min_left_ppm);
    match least.budget.left_ppm >= i64::from(min_left_ppm) {
        true => Ok(format!("Yes: {left} of the budget of {name} is left, and {min} is required.")),
        false if is_estimated => Err(format!(
            "No: as little as {} of the budget of {name} may be left, but {min} is required.",
            percent(least.budget.left_ppm.max(0))
        )),
        false if least.is_spent() => Err(format!("No: the budget of {name} is spent.")),
        false => Err(format!("No: {left} of the budget of {name} is left, but {min} is required.")),
    }
}

/// Why the gate cannot rely on a budget.
fn doubt(slo: &Slo) -> Option<String> {
    let runs = &slo.window;
    let is_empty = slo.unit == SloUnit::Runs && runs.good + runs.bad + runs.excluded == 0;
    slo.why_unknown()
        .or_else(|| data_note(slo))
        .or_else(|| slo.no_data.then(|| "too much data is missing".to_owned()))
        .or_else(|| is_empty.then(|| "no run has been counted".to_owned()))
        .or_else(|| short_data(slo, COVERED_PPM_MIN))
}

fn short_data(slo: &Slo, ppm_min: u64) -> Option<String> {
    let note = || format!("there is data for only {} of the window", duration(slo.covered_seconds));
    (slo.covered_ppm? < ppm_min).then(note)
}

fn lines(Object { metadata, status, .. }: &Object<BudgetUse>) -> Vec<Line> {
    let (name, slo) = (&metadata.name, &status.slo);
    if let Some(why) = slo.why_unknown() {
        return vec![format!("The budget of {name} is not known: {why}.").into()];
    }
    let mut lines = vec![Line::from(format!(
        "{name} has spent {}{} of its budget {}, and {}{} is left.",
        if slo.budget.estimated { "at most " } else { "" },
        percent::exact(slo.budget.spent_ppm),
        window(slo),
        AtLeast(slo.budget.estimated),
        percent::exact(u64::try_from(slo.budget.left_ppm).unwrap_or(0)),
    ))];
    let delay = slo.delay_seconds.filter(|seconds| *seconds > USUAL_DELAY_SECONDS_MAX);
    let delay = delay.map(|seconds| format!("the data is about {} old", duration(seconds)));
    let notes = [data_note(slo), delay, warning(slo), short_data(slo, COVERED_PPM_FULL)];
    lines.extend(notes.into_iter().flatten().map(|note| Line::from(note).indented()));
    let is_shown = |part: &&BudgetPart| part.bad.is_none_or(|bad| bad > 0.0);
    let parts: Vec<_> = status.parts.iter().filter(is_shown).collect();
    if parts.is_empty() && status.excluded.is_empty() {
        return lines;
    }
    let bad = if slo.unit == SloUnit::Composite { "" } else { slo.unit.as_str() };
    let bad = format!("BAD {}", bad.to_uppercase());
    let mut table = Table::new(&["SPENT ON", "BUDGET", &bad, "BEGAN (UTC)", "LASTED"]);
    for part in parts {
        let bound = if part.estimated && part.bad.is_none() { "at most " } else { "" };
        table.row(row(part, format!("{bound}{}", percent::exact(part.spent_ppm)), &slo.unit));
    }
    for part in &status.excluded {
        table.row(row(part, "excluded".to_owned(), &slo.unit));
    }
    lines.push(Line::default());
    lines.extend(table.lines());
    if let Some(note) = period_note(status) {
        lines.extend([Line::default(), note.into()]);
    }
    lines
}

/// Explains why `slo report` has another figure for a rolling window.
fn period_note(BudgetUse { slo, open_period, .. }: &BudgetUse) -> Option<String> {
    let open = open_period.as_ref().filter(|_| slo.period.is_none())?;
    let spent_ppm = open.spent_ppm.filter(|ppm| *ppm != slo.budget.spent_ppm)?;
    Some(format!(
        "This window is the last {}. `slo report` shows the month {} ({}), which has spent {} of \
         its own budget.",
        duration(slo.window_seconds),
        open.period.name,
        open.period.time_zone,
        percent::exact(spent_ppm),
    ))
}

fn row(part: &BudgetPart, share: String, unit: &SloUnit) -> [String; 5] {
    let name = match part.incidents.first().filter(|_| part.kind == BudgetPartKind::Incident) {
        Some(number) => format!("incident {number}: {}", part.name),
        None => part.name.clone(),
    };
    let about = if part.estimated { "about " } else { "" };
    let bad = part.bad.map(|bad| format!("{about}{}", amount(unit, bad)));
    let lasted = part.start.map(|_| match part.end.and(part.seconds) {
        Some(seconds) => duration(seconds.round().max(1.0)),
        None => "goes on".to_owned(),
    });
    [name, share, optional(&bad), date_time(part.start), optional(&lasted)]
}

#[cfg(test)]
mod tests {
    use probity_api::PeriodResult;

    use super::*;

    #[test]
    fn rolling_window_names_the_period_that_has_another_figure() {
        let mut open = PeriodResult { spent_ppm: Some(250_000), ..PeriodResult::default() };
        open.period.name = "2027-01".to_owned();
        open.period.time_zone = "UTC".to_owned();
        let mut budget = BudgetUse { open_period: Some(open), ..BudgetUse::default() };

        let note = period_note(&budget).expect("a note");

        assert!(note.contains("the month 2027-01 (UTC), which has spent 25% of"), "{note}");
        budget.slo.budget.spent_ppm = 250_000;
        assert_eq!(period_note(&budget), None);
    }
}
