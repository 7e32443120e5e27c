//! Writes the plan, the timeline and the report of a game day for a terminal.

use probity_api::{GameDay, GameDayPhase, Happening, HappeningKind, Object, Plan, PlannedStep};
use probity_pages::{exploration_words, gameday_words as words};
use probity_proto::commands::is_helper;

use super::tables;
use crate::render::cells::{cell, optional, seconds};
use crate::render::output::{Column, Line, Table, paint};

/// For each step, a line such as "demo: proxy.reset on shop-http, 30 s, 1 host (demo-a), undo
/// automatic", and a line for each of its targets.
pub(crate) fn plan_lines(plan: &Plan) -> Vec<Line> {
    let mut lines = Vec::new();
    for step in plan.load.iter().chain(&plan.steps) {
        if is_helper(&step.fault) {
            let hosts = cell(step.hosts.join(", "));
            lines.push(format!("{}: {}, on {hosts}", step.name, words::action(step)).into());
            continue;
        }
        let action =
            Line::from(format!("step {}: {}", words::step_name(step), words::action(step)));
        if step.targets.is_empty() {
            // A gate, the command of `observe`, or a step of a stored plan.
            let (hold, hosts) = (seconds(step.hold_seconds), step.hosts.join(", "));
            let more =
                if step.gate.is_some() { String::new() } else { format!(", {hold} on {hosts}") };
            lines.push(action.then(more));
            continue;
        }
        lines.push(Line::from(format!(
            "{}: {}{}, {}, {} host{} ({}), undo {}",
            cell(&plan.cluster),
            cell(&step.fault),
            step.object.as_ref().map(|object| format!(" on {object}")).unwrap_or_default(),
            seconds(step.hold_seconds),
            step.hosts.len(),
            if step.hosts.len() == 1 { "" } else { "s" },
            if step.hosts.is_empty() { "no choice now".to_owned() } else { step.hosts.join(", ") },
            step.undo,
        )));
        lines.push(action.indented());
        let mut table = Table::new(&["TARGET", "FAULT", "HOW"]);
        for target in &step.targets {
            let by = format!("by {}, undo {}", optional(&target.mechanism), step.undo);
            let (fault, how) = match &target.refusal {
                Some(refusal) => ("would refuse", refusal.clone()),
                None if target.chosen && step.where_up.is_some() => ("gets it now", by),
                None if step.where_up.is_some() => ("if it is up then", by),
                None if target.chosen => ("gets it", by),
                None => ("not chosen", by),
            };
            table.row([cell(&target.name), fault.to_owned(), how]);
        }
        lines.extend(table.lines().into_iter().map(Line::indented));
        if let more @ 1.. = step.targets_omitted {
            lines.push(Line::from(format!("{more} more targets do not get the fault")).indented());
        }
    }
    lines.extend(plan.notes.iter().cloned().map(Line::from));
    lines.extend(plan.costs.iter().map(cost_line));
    lines.extend(warning_lines(plan));
    lines
}

pub(crate) fn warning_lines(plan: &Plan) -> Vec<Line> {
    let mut lines = Vec::from_iter(plan.unconfirmed_labels.iter().map(|why| {
        Line::from(format!(
            "warning: these pods had the labels at their start, and may have others now ({why}): \
             check with `kubectl get pods --show-labels`"
        ))
    }));
    lines.extend(plan.warnings.iter().map(|warning| Line::from(format!("warning: {warning}"))));
    lines
}

fn cost_line(cost: &probity_api::PlannedCost) -> Line {
    let [full, left] = [cost.full_outage_ppm, cost.left_ppm].map(|ppm| ppm as f64 / 10_000.0);
    let full = if full < 0.1 { "less than 0.1".to_owned() } else { format!("{full:.1}") };
    let (verb, but) =
        if cost.excluded { ("would cost", ", but is excluded") } else { ("costs", "") };
    let left = format!("{}{left:.1}%", probity_api::AtLeast(cost.estimated));
    format!("budget of {}: a full outage {verb} {full}%{but}; {left} is left", cost.slo).into()
}

/// The lines for a person who waits. Later lines only add to the earlier ones.
pub(crate) fn progress_lines(day: &GameDay) -> Vec<Line> {
    if !exploration_words::explores(day) {
        return day.timeline.iter().map(timeline_line).collect();
    }
    let is_done = |step: &&PlannedStep| day.impacts.iter().any(|impact| impact.step == step.name);
    let line = |step: &PlannedStep| {
        let how = if exploration_words::delay(step).is_some() { "slowed" } else { "cut" };
        let outcome = exploration_words::outcome(day, &[step]);
        format!("  {} {how}: {outcome}", optional(&step.dependency)).into()
    };
    day.plan.steps.iter().filter(is_done).map(line).collect()
}

fn timeline_line(entry: &Happening) -> Line {
    use HappeningKind as What;
    let offset = format!("+{:.1} s", entry.offset_seconds);
    let word = match &entry.what {
        What::Steady => return format!("{offset:>8}  {}", cell(&entry.detail)).into(),
        What::Injected
        | What::Down
        | What::Firing
        | What::Undone
        | What::Recovered
        | What::Resolved
        | What::CommandFailed
        | What::Gate
        | What::Aborted => entry.what.as_str().to_uppercase(),
        // The smaller events are in lower case.
        other => other.as_str().replace('_', " "),
    };
    let pad = " ".repeat(10usize.saturating_sub(word.len()));
    let detail = format!("{pad} {}", cell(&entry.detail));
    Line::from(format!("{offset:>8}  ")).then(paint(&word)).then(detail)
}

/// The complete report of one game day.
pub(crate) fn report_lines(Object { metadata, status: day, .. }: &Object<GameDay>) -> Vec<Line> {
    let of = if words::is_observed(day) {
        String::new()
    } else {
        format!(" of scenario {}", day.plan.scenario)
    };
    let result = day.result.as_ref().map_or("running", |result| result.as_str());
    let sentence = words::sentence(day).replace('\u{a0}', " ");
    let outcome = day.outcome().map(|outcome| format!(": {outcome}")).unwrap_or_default();
    let mut lines = vec![format!("{}{of}: {result}{outcome}. {sentence}", metadata.name).into()];
    lines.extend(tables::facts(day).iter().map(|(name, is)| format!("  {name:<15}{is}").into()));
    lines.extend(table(tables::STEPS, &tables::steps(day)));
    lines.push(Line::default());
    lines.extend(day.timeline.iter().map(timeline_line));
    lines.extend(result_lines(day));
    lines
}

fn evidence_lines(day: &GameDay) -> Vec<Line> {
    if exploration_words::explores(day) || day.faults.is_empty() && day.checks.is_empty() {
        return Vec::new();
    }
    let mut lines = table(tables::RESPONSES, &day.responses);
    for (heading, quoted) in tables::quotations(day) {
        lines.extend([Line::default(), heading.into()]);
        lines.extend(quoted.into_iter().map(|line| Line::from(line).indented()));
    }
    lines
}

/// The end of the report, which follows the timeline.
pub(crate) fn result_lines(day: &GameDay) -> Vec<Line> {
    let (mut pages, mut rows) = (tables::pages(day), tables::rows(day));
    if exploration_words::explores(day) {
        // Its own table has the rest.
        pages.retain(|(page, _)| page.told_at.is_some());
        rows.retain(|(measured, _)| !measured.ok && !measured.unknown);
    }
    let mut lines = evidence_lines(day);
    lines.extend(table(tables::PAGES, &pages));
    lines.extend(table(tables::DEPENDENCIES, &exploration_words::rows(day)));
    lines.extend(table(tables::EXPECTATIONS, &rows));
    if rows.is_empty() {
        lines.push(Line::default());
    }
    if day.phase == GameDayPhase::Ended {
        let reason = day.outcome().map(|outcome| format!("  {outcome}")).unwrap_or_default();
        lines.push(paint(&optional(&day.result).to_uppercase()).then(reason));
        lines.extend(day.caveats().into_iter().map(|caveat| Line::from(caveat).indented()));
    } else {
        lines.push(format!("{}: still running", day.phase).into());
    }
    lines.extend(tables::remarks(day).into_iter().map(|remark| Line::from(remark).indented()));
    lines
}

/// A table below an empty line, or nothing.
fn table<T>(columns: &[Column<T>], items: &[T]) -> Vec<Line> {
    if items.is_empty() {
        return Vec::new();
    }
    let lines = Table::of(columns, items).lines().into_iter().map(Line::trimmed);
    std::iter::once(Line::default()).chain(lines).collect()
}
