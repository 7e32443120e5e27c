//! Runs the subcommands of `probity slo`, and implements `explain`. That command shows an SLO's
//! goal (such as 99.9%), its alert rules, and its remaining error budget.

pub(crate) mod args;
mod budget;
pub(crate) mod export;
mod report;
mod sensitivity;
mod verify;

use std::process::ExitCode;

use probity_api::{AlertState, Object, Rule, Slo, SloUnit, Window};

use crate::Outcome;
use crate::args::{Output, SloCommand};
use crate::client::api::{Api, encode, print_answer};
use crate::client::kind::Kind;
use crate::render::cells::{cell, date_time, decimal, duration};
use crate::render::output::{Column, Line, Table};
use crate::render::slo_words;
use crate::render::slo_words::{amount, left, target, window};

/// The columns of the table of groups.
const GROUP_COLUMNS: &[Column<Object<Slo>>] = &[
    ("GROUP", |g| cell(&g.metadata.name)),
    ("LABELS", |g| g.status.measures()),
    ("BUDGET LEFT", |g| left(&g.status)),
    ("FIRING", |g| {
        let firing = g.status.rules.iter().filter(|rule| rule.state == AlertState::Firing);
        cell(firing.map(|rule| rule.name.as_str()).collect::<Vec<_>>().join(", "))
    }),
];
/// The columns of the table of alert rules.
const RULE_COLUMNS: &[Column<Rule>] = &[
    ("RULE", |r| cell(&r.name)),
    ("SEVERITY", |r| cell(&r.severity)),
    ("BURN RATE", |r| match r.for_seconds > 0.0 {
        true => format!("{}x for {}", decimal(r.burn_rate), duration(r.for_seconds)),
        false => format!("{}x", decimal(r.burn_rate)),
    }),
    ("LONG/SHORT", |r| format!("{}/{}", duration(r.long_seconds), duration(r.short_seconds))),
    ("NOW", |r| match r.burn_unknown {
        true => "unknown".to_owned(),
        false => format!("{}x/{}x", decimal(r.long_burn), decimal(r.short_burn)),
    }),
    ("STATE", |r| cell(&r.state)),
];
const OUTAGE_COLUMN: Column<Rule> =
    ("FULL OUTAGE ALERTS AFTER", |r| duration(r.full_outage_fires_after_seconds));
const RUNS_COLUMN: Column<Rule> = ("BAD RUNS TO ALERT", |r| match r.one_failure_fires {
    true => "1: a single bad run alerts".to_owned(),
    false => cell(r.failures_to_fire),
});

pub(super) async fn run(api: &mut Api, command: SloCommand, output: Output) -> Outcome {
    let (format, namespace) = (output.format(), encode(&api.namespace));
    let path = |word: &str, name: &str| format!("/api/v1/{word}/{namespace}/{}", encode(name));
    match command {
        SloCommand::Explain { name } => {
            print_answer(format, &api.read(&api.item_path(Kind::SLO, &name)).await?, explanation)?;
            Ok(ExitCode::SUCCESS)
        }
        SloCommand::Budget { name, min_left } => {
            budget::show(&api.read(&path("budget", &name)).await?, min_left, format)
        }
        SloCommand::Report { name, month, all_namespaces } => {
            let month = month.map(|month| format!("month={}", month.strftime("%Y-%m")));
            let only =
                (name.is_none() && !all_namespaces).then(|| format!("namespace={namespace}"));
            let query = month.into_iter().chain(only).collect::<Vec<_>>().join("&");
            let list = name.map_or("/api/v1/compliance".to_owned(), |of| path("compliance", &of));
            report::show(&api.read(&format!("{list}?{query}")).await?, output, all_namespaces)
        }
        SloCommand::Sensitivity { name } => {
            let slo: Object<Slo> = api.get(&api.item_path(Kind::SLO, &name)).await?;
            let answer = api.read(&path("sensitivity", &name)).await?;
            print_answer(format, &answer, |all| sensitivity::lines(all, &slo))?;
            Ok(ExitCode::SUCCESS)
        }
        SloCommand::Export(command) => export::run(api, command).await,
        SloCommand::Verify { name } => {
            verify::show(&api.read(&path("verification", &name)).await?, format)
        }
    }
}

pub(super) fn headline(Object { metadata, status, .. }: &Object<Slo>) -> String {
    let goal = match status.unit == SloUnit::Composite {
        true => "the weighted sum of its objectives".to_owned(),
        false => target(status.target_ppm),
    };
    let budget = match status.why_unknown() {
        Some(why) => format!("budget unknown: {why}"),
        None => format!("budget left {}", left(status)),
    };
    format!("SLO {}: {goal} {}, {budget}", metadata.name, window(status))
}

pub(super) fn explanation(slo: &Object<Slo>) -> Vec<Line> {
    let (groups, others): (Vec<_>, Vec<_>) =
        slo.status.objectives.iter().cloned().partition(|o| o.status.group.is_some());
    let mut blocks: Vec<_> = [slo].into_iter().chain(&others).map(objective).collect();
    if !groups.is_empty() {
        blocks.push(Table::of(GROUP_COLUMNS, &groups).lines());
    }
    let mut lines = blocks.join(&Line::default());
    lines.extend(slo.status.silent.iter().flatten().map(Line::from));
    lines
}

fn objective(slo: &Object<Slo>) -> Vec<Line> {
    let status = &slo.status;
    let mut lines = vec![Line::from(headline(slo))];
    lines.extend(facts(status).into_iter().map(|fact| Line::from(fact).indented()));
    if !status.rules.is_empty() {
        let mut columns = RULE_COLUMNS.to_vec();
        columns.extend((status.unit != SloUnit::Composite).then_some(OUTAGE_COLUMN));
        columns.extend((status.unit == SloUnit::Runs).then_some(RUNS_COLUMN));
        lines.push(Line::default());
        lines.extend(Table::of(&columns, &status.rules).lines());
    }
    if status.no_data {
        let missing = if status.probe.is_empty() { "much data is" } else { "many runs are" };
        lines.push(
            format!("no data: too {missing} missing; a firing alert stays until data returns")
                .into(),
        );
    }
    lines
}

/// The lines below the headline of an objective.
fn facts(slo: &Slo) -> Vec<String> {
    let mut facts: Vec<String> = slo.description.iter().map(|text| one_line(text)).collect();
    if let Some((service, description)) = slo.service.as_ref().zip(slo.service_description.as_ref())
    {
        facts.push(format!("service {service}: {}", one_line(description)));
    }
    if slo.group.is_some() {
        facts.push(format!("the group of {}", slo.measures()));
    }
    facts.extend(counts(slo));
    facts.extend(slo_words::warning(slo));
    if slo.unit != SloUnit::Composite {
        let events = slo.budget.total.filter(|_| slo.unit == SloUnit::Events);
        let events = events.map(|bad| format!(", or {} bad events", amount(&slo.unit, bad)));
        let outage = duration(slo.budget.total_seconds);
        let events = events.unwrap_or_default();
        facts.push(format!("the whole budget is {outage} of a full outage{events}"));
    }
    facts.extend(slo.weight.map(|weight| format!("its weight in the composite is {weight}")));
    facts.extend(slo.period.iter().map(|period| {
        format!(
            "the period lasts from {} to {} UTC",
            date_time(period.start),
            date_time(period.end)
        )
    }));
    // The headline has the reason for an unknown budget.
    facts.extend(slo_words::data_note(slo).filter(|note| slo.why_unknown().as_ref() != Some(note)));
    facts
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// What the objective has counted in its window.
fn counts(slo: &Slo) -> Option<String> {
    const EXCLUDED: &str = "excluded by maintenance or game days";
    if slo.unit == SloUnit::Runs {
        let Window { planned, good, bad, missed, excluded } = slo.window;
        let excluded =
            if excluded > 0 { format!(", {excluded} {EXCLUDED}") } else { String::new() };
        return Some(format!(
            "of probe {}: {good} good, {bad} bad, {missed} missed{excluded} of {planned} planned \
             in the window",
            slo.probe
        ));
    }
    let amounts = slo.amounts.as_ref()?;
    let [good, bad, excluded] =
        [amounts.good, amounts.bad, amounts.excluded].map(|value| amount(&slo.unit, value));
    let excluded =
        if amounts.excluded > 0.0 { format!(", {excluded} {EXCLUDED}") } else { String::new() };
    let of = if slo.probe.is_empty() { String::new() } else { format!(" of probe {}", slo.probe) };
    let slices = slo.slice_seconds.map(|slice| format!(" in slices of {}", duration(slice)));
    let about = if slo.budget.estimated { "about " } else { "" };
    Some(format!(
        "{}{of}{}: {about}{good} good, {about}{bad} bad{excluded}; there is data for {} of the \
         window",
        slo.unit,
        slices.unwrap_or_default(),
        duration(slo.covered_seconds)
    ))
}
