//! Writes the report of a game day as Markdown with GitHub's tables, for a pull request or a wiki.

use probity_api::{GameDay, Happening, Object};
use probity_pages::{exploration_words, gameday_words as words};
use probity_proto::text::printable;

use super::tables;
use crate::render::output::Column;

const TIMELINE: &[Column<Happening>] = &[
    ("TIME", |event| format!("+{:.1} s", event.offset_seconds)),
    ("EVENT", |event| event.what.as_str().replace('_', " ")),
    ("DETAIL", |event| event.detail.clone()),
];

pub(crate) fn report(
    Object { metadata, status: day, .. }: &Object<GameDay>,
    trend: Option<String>,
) -> String {
    let result = day.result.as_ref().map_or("running", |result| result.as_str()).to_uppercase();
    let mut out = format!("# Game day {}: {}\n\n", escape(&metadata.name), escape(&result));
    out.extend(words::lead(day).map(|lead| format!("**{}** ", escape(&lead))));
    out += &format!("{}\n\n", escape(&words::sentence(day)));
    let reason = day.reason.clone().map(|reason| ("reason", reason));
    let facts = reason.into_iter().chain(tables::facts(day));
    let facts = facts.filter(|(name, _)| *name != tables::TRACE);
    for line in facts
        .map(|(name, value)| format!("{name}: {value}"))
        .chain(tables::remarks(day))
        .chain(trend)
    {
        out += &format!("- {}\n", escape(&line));
    }
    if let Some(url) = &day.trace_url {
        // Escapes would become a part of the link.
        let url = printable(url).replace('<', "%3C").replace('>', "%3E");
        out += &format!("- {}: <{url}>\n", tables::TRACE);
    }
    let mut timeline = day.timeline.clone();
    timeline.sort_by_key(|event| event.at);
    out += &table("Dependencies", tables::DEPENDENCIES, &exploration_words::rows(day));
    out += &table("Expected and measured", tables::EXPECTATIONS, &tables::rows(day));
    out += &table("Response times", tables::RESPONSES, &day.responses);
    for (heading, lines) in tables::quotations(day) {
        out += &format!("\n{}\n\n", escape(&heading));
        out.extend(lines.iter().map(|line| format!("    {}\n", printable(line))));
    }
    out += &table("Alerts that fired", tables::PAGES, &tables::pages(day));
    out += &table("Steps", tables::STEPS, &tables::steps(day));
    out + &table("Timeline", TIMELINE, &timeline)
}

fn table<T>(title: &str, columns: &[Column<T>], items: &[T]) -> String {
    if items.is_empty() {
        return String::new();
    }
    let row = |cell: &dyn Fn(&Column<T>) -> String| {
        format!("| {} |\n", columns.iter().map(cell).collect::<Vec<_>>().join(" | "))
    };
    let mut out = format!("\n## {title}\n\n");
    out += &row(&|(header, _)| header.to_lowercase());
    out += &row(&|_| "---".to_owned());
    out.extend(items.iter().map(|item| row(&|(_, cell)| escape(&cell(item)))));
    out
}

/// Keeps text from becoming markup inside a line.
pub(crate) fn escape(text: &str) -> String {
    let mut out = String::new();
    for c in printable(text).chars() {
        if "\\`*_[]<>|&~#$".contains(c) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}
