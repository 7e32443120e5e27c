//! Writes the report of a game day as JUnit XML. Each expectation is a test case, and the result is
//! one more.

use probity_api::{GameDay, GameDayResult, Object};
use probity_pages::gameday_words::{self as words, Judgement};

use super::tables::{self, Row};
use crate::render::junit::{Case, CaseResult, Suite};

fn of_expectation(class: &str, (m, judgement): &Row) -> Case {
    let names = m.step.iter().chain(&m.subject).chain([&m.what]);
    let mut message = format!("measured: {}", tables::measured(m));
    if m.within_seconds.is_some() || m.limit.is_some() {
        message += &format!("; limit: {}", tables::limit(m));
    }
    message.extend(m.note.iter().map(|note| format!("; {note}")));
    Case {
        class: class.to_owned(),
        name: names.cloned().collect::<Vec<_>>().join(": "),
        seconds: m.measured_seconds.unwrap_or(0.0),
        result: match judgement {
            Judgement::Met => CaseResult::Passed,
            Judgement::Missed => CaseResult::Failed,
            Judgement::Unknown => CaseResult::Unknown,
        },
        message,
        details: Vec::new(),
    }
}

fn of_result(class: &str, day: &GameDay) -> Case {
    use GameDayResult::*;
    let result = match day.result {
        Some(Passed) => CaseResult::Passed,
        Some(Failed) => CaseResult::Failed,
        Some(Aborted | Inconclusive | Other(_)) | None => CaseResult::Unknown,
    };
    let mut message = day.result.as_ref().map_or("still running", |r| r.as_str()).to_owned();
    message.extend(day.summary().map(|reason| format!(": {reason}")));
    let (class, name) = (class.to_owned(), "result".to_owned());
    Case { class, name, seconds: 0.0, result, message, details: Vec::new() }
}

pub(crate) fn report(Object { metadata, status: day, .. }: &Object<GameDay>) -> String {
    let class = format!("{}.{}", metadata.namespace, day.plan.scenario);
    let mut cases: Vec<Case> =
        tables::rows(day).iter().map(|row| of_expectation(&class, row)).collect();
    cases.push(of_result(&class, day));
    let suite = Suite {
        name: &metadata.name,
        started: day.started_at,
        seconds: day.ended_at.map_or(0.0, |end| end.duration_since(day.started_at).as_secs_f64()),
        properties: tables::facts(day),
        cases,
        log: log(day),
    };
    suite.xml()
}

/// The parts of the report that are not tests.
fn log(day: &GameDay) -> Vec<String> {
    fn line<T>(columns: &[crate::render::output::Column<T>], item: &T) -> String {
        let cells =
            columns.iter().map(|(name, of)| format!("{}: {}", name.to_lowercase(), of(item)));
        cells.collect::<Vec<_>>().join("; ")
    }
    let mut lines = Vec::from_iter(words::lead(day).into_iter().chain([words::sentence(day)]));
    lines.extend(tables::steps(day).iter().map(|step| line(tables::STEPS, step)));
    lines.extend(tables::pages(day).iter().map(|page| line(tables::PAGES, page)));
    lines.extend(tables::remarks(day));
    lines.extend(day.responses.iter().map(|one| line(tables::RESPONSES, one)));
    for (heading, quoted) in tables::quotations(day) {
        lines.push(heading);
        lines.extend(quoted.iter().map(|line| format!("  {line}")));
    }
    for event in &day.timeline {
        lines.push(format!("+{:.1} s {} {}", event.offset_seconds, event.what, event.detail));
    }
    lines
}
