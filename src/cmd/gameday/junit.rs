//! Writes the report of a game day as JUnit XML, which CI systems show as test results.
//!
//! Each expectation is a test case, and the result is one more. An unknown result is an error and
//! not a skipped test, because CI systems show skipped tests as a success (rule R15).

use probity_api::{GameDay, GameDayResult, Object};
use probity_pages::gameday_words::{self as words, Judgement};
use probity_proto::text::printable;

use super::tables::{self, Row};

struct Case {
    name: String,
    seconds: f64,
    judgement: Judgement,
    message: String,
}

fn of_expectation((m, judgement): &Row) -> Case {
    let names = m.step.iter().chain(&m.subject).chain([&m.what]);
    let mut message = format!("measured: {}", tables::measured(m));
    if m.within_seconds.is_some() || m.limit.is_some() {
        message += &format!("; limit: {}", tables::limit(m));
    }
    message.extend(m.note.iter().map(|note| format!("; {note}")));
    Case {
        name: names.cloned().collect::<Vec<_>>().join(": "),
        seconds: m.measured_seconds.unwrap_or(0.0),
        judgement: *judgement,
        message,
    }
}

fn of_result(day: &GameDay) -> Case {
    use GameDayResult::*;
    let judgement = match day.result {
        Some(Passed) => Judgement::Met,
        Some(Failed) => Judgement::Missed,
        Some(Aborted | Inconclusive | Other(_)) | None => Judgement::Unknown,
    };
    let mut message = day.result.as_ref().map_or("still running", |r| r.as_str()).to_owned();
    message.extend(day.reason.iter().map(|reason| format!(": {reason}")));
    Case { name: "result".to_owned(), seconds: 0.0, judgement, message }
}

pub(super) fn report(Object { metadata, status: day, .. }: &Object<GameDay>) -> String {
    let mut cases: Vec<Case> = tables::rows(day).iter().map(of_expectation).collect();
    cases.push(of_result(day));
    let count = |wanted| cases.iter().filter(|case| case.judgement == wanted).count();
    let totals = format!(
        r#"name="{}" tests="{}" failures="{}" errors="{}" time="{:.3}""#,
        escape(&metadata.name),
        cases.len(),
        count(Judgement::Missed),
        count(Judgement::Unknown),
        day.ended_at.map_or(0.0, |end| end.duration_since(day.started_at).as_secs_f64()),
    );
    let started = day.started_at.strftime("%Y-%m-%dT%H:%M:%S");
    let mut out = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {totals}>\n  \
         <testsuite {totals} skipped=\"0\" timestamp=\"{started}\">\n    <properties>\n"
    );
    for (name, value) in tables::facts(day) {
        out += &format!("      <property name=\"{name}\" value=\"{}\"/>\n", escape(&value));
    }
    out += "    </properties>\n";
    // The class is the same in each run, so that a CI system can follow a case over time.
    let class = escape(&format!("{}.{}", metadata.namespace, day.plan.scenario));
    for Case { name, seconds, judgement, message } in &cases {
        let (name, message) = (escape(name), escape(message));
        let content = match judgement {
            Judgement::Met => format!("<system-out>{message}</system-out>"),
            Judgement::Missed => format!("<failure message=\"{message}\">{message}</failure>"),
            Judgement::Unknown => format!("<error message=\"{message}\">{message}</error>"),
        };
        out += &format!(
            "    <testcase classname=\"{class}\" name=\"{name}\" time=\"{seconds:.3}\">\n      \
             {content}\n    </testcase>\n"
        );
    }
    let log: String = log(day).iter().map(|line| escape(line) + "\n").collect();
    out + &format!("    <system-out>{log}</system-out>\n  </testsuite>\n</testsuites>\n")
}

/// The parts of the report that are not tests.
fn log(day: &GameDay) -> Vec<String> {
    fn line<T>(columns: &[crate::output::Column<T>], item: &T) -> String {
        let cells =
            columns.iter().map(|(name, of)| format!("{}: {}", name.to_lowercase(), of(item)));
        cells.collect::<Vec<_>>().join("; ")
    }
    let mut lines = vec![words::sentence(day)];
    lines.extend(day.plan.steps.iter().map(|step| line(tables::STEPS, step)));
    lines.extend(day.pages.iter().flatten().map(|page| line(tables::PAGES, page)));
    lines.extend(tables::remarks(day));
    for event in &day.timeline {
        lines.push(format!("+{:.1} s {} {}", event.offset_seconds, event.what, event.detail));
    }
    lines
}

/// Escapes text for an element or an attribute. XML has no way to write most control characters.
fn escape(text: &str) -> String {
    let text = printable(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
