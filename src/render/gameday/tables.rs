//! The content of a game day's report, as facts and tables of plain text. The terminal, Markdown
//! and JUnit all take it from here, so that they say the same.

use probity_api::{FaultState, GameDay, GameDayPage, Measured, Object, PlannedStep, Responses};
use probity_pages::exploration_words;
pub(crate) use probity_pages::gameday_columns::{DEPENDENCIES, RESPONSES};
use probity_pages::gameday_words::{self as words, Judgement};

use crate::render::cells::{cell, date_time, duration, optional, pairs, seconds};
use crate::render::output::Column;

pub(crate) const STEPS: &[Column<PlannedStep>] = &[
    ("STEP", words::step_name),
    ("FOR", |step| duration(words::hold_seconds(step))),
    ("HOSTS", |step| cell(step.hosts.join(", "))),
    ("ACTION", words::action),
];

/// The alerts that fired, each with its receivers in words.
pub(crate) fn pages(day: &GameDay) -> Vec<(GameDayPage, String)> {
    day.pages.iter().flatten().map(|page| (page.clone(), words::notified(day, page))).collect()
}

pub(crate) const PAGES: &[Column<(GameDayPage, String)>] = &[
    ("ALERT", |(page, _)| words::alert(page)),
    ("STEP", |(page, _)| optional(&page.step)),
    ("FIRED AFTER", |(page, _)| duration(page.fired_after_seconds)),
    ("TOLD AFTER", |(page, _)| duration(page.told_after_seconds)),
    ("TOLD", |(_, notified)| notified.clone()),
];

/// The load and the steps.
pub(crate) fn steps(day: &GameDay) -> Vec<PlannedStep> {
    [&day.plan.load[..], &day.plan.steps].concat()
}

/// The errors of each probe, and the end of each load and check: a heading with its lines.
pub(crate) fn quotations(day: &GameDay) -> Vec<(String, Vec<String>)> {
    let mut all = Vec::new();
    for Responses { probe, errors, .. } in day.responses.iter().filter(|r| !r.errors.is_empty()) {
        let lines =
            errors.iter().map(|e| format!("+{:.1} s {}", e.offset_seconds, words::error(e)));
        all.push((format!("errors of {probe}"), lines.collect()));
    }
    all.extend(words::commands(day).into_iter().map(|(how, lines)| (how, lines.to_vec())));
    all
}

/// The outages of the game days with the same faults, if this one limits its outage.
pub(crate) fn trend(day: &GameDay, all: &[Object<GameDay>]) -> Option<String> {
    let series = words::series(day, all);
    if series.len() < 2 || !words::limits_outage(day) {
        return None;
    }
    let lengths = Vec::from_iter(series.iter().rev().map(|other| words::outage(&other.status)));
    Some(format!("outage, run by run: {} (this one)", lengths.join(", ")))
}

/// The name of the fact whose value is the link to the trace.
pub(crate) const TRACE: &str = "trace";

/// An expectation with its result.
pub(crate) type Row = (Measured, Judgement);

pub(crate) const EXPECTATIONS: &[Column<Row>] = &[
    ("STEP", |(m, _)| optional(&m.step)),
    ("OF", |(m, _)| optional(&m.subject)),
    ("EXPECTED", |(m, _)| cell(&m.what)),
    ("WITHIN", |(m, _)| limit(m)),
    ("MEASURED", |(m, _)| measured(m)),
    ("", |(_, judgement)| judgement.word().to_owned()),
    ("", |(m, _)| m.note.clone().unwrap_or_default()),
];

pub(crate) fn rows(day: &GameDay) -> Vec<Row> {
    day.measured.iter().map(|m| (m.clone(), Judgement::of(day, m))).collect()
}

pub(crate) fn limit(m: &Measured) -> String {
    m.within_seconds.map_or_else(|| optional(&m.limit), seconds)
}

/// A duration with its uncertainty, if that is at least 0.05 s, or a text such as "did not fire".
pub(crate) fn measured(m: &Measured) -> String {
    let time = optional(&m.value(seconds));
    match m.error_seconds {
        Some(error) if error >= 0.05 && m.measured_seconds > Some(0.0) => {
            format!("{time} \u{b1}{error:.1}")
        }
        Some(_) | None => time,
    }
}

/// What was run, when and by whom.
pub(crate) fn facts(day: &GameDay) -> Vec<(&'static str, String)> {
    let probes: Vec<&str> = day.accounts.iter().map(|a| a.probe.as_str()).collect();
    let mut facts = vec![
        ("namespace", day.plan.namespace.clone()),
        ("started", format!("{} UTC by {}", date_time(day.started_at), words::actors(day))),
        ("probes", probes.join(", ")),
    ];
    if !day.plan.parameters.is_empty() {
        facts.push(("parameters", pairs(&day.plan.parameters)));
    }
    if let Some(mode) = &day.plan.notifications {
        let to = day.plan.diverted_to.as_ref().map(|to| format!(" to {to}")).unwrap_or_default();
        facts.push(("notifications", format!("{mode}{to}")));
    }
    if !words::is_observed(day) {
        facts.push(("seed", day.plan.seed.to_string()));
    }
    facts.extend(day.trace_url.clone().map(|url| (TRACE, url)));
    facts.retain(|(_, value)| !value.is_empty());
    facts
}

/// The lines below the result: undos that need a person, and the runs of each probe.
pub(crate) fn remarks(day: &GameDay) -> Vec<String> {
    let mut remarks = exploration_words::undeclared(day);
    for fault in day.faults.iter().filter(|fault| fault.state == FaultState::Unknown) {
        remarks.push(format!("check {}: {}", fault.prober, optional(&fault.detail)));
    }
    if day.pages_omitted > 0 {
        remarks.push(format!("{} more alerts fired", day.pages_omitted));
    }
    if exploration_words::explores(day) {
        return remarks;
    }
    for account in &day.accounts {
        let probity_api::Account { probe, planned, missed, pending, .. } = account;
        let good = account.good + account.extra_good;
        let bad = account.bad + account.extra_bad;
        let extra = account.extra_good + account.extra_bad;
        let extra = if extra > 0 { format!(" + {extra} extra") } else { String::new() };
        let pending = if *pending > 0 { format!(" + {pending} pending") } else { String::new() };
        remarks.push(format!(
            "{probe}: {planned} planned{extra} = {good} good + {bad} bad + {missed} missed{pending}"
        ));
    }
    remarks
}
