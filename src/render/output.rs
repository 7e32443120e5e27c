//! Prints results for people: tables, documents and colours (on terminals only).
//!
//! All output of the command goes through this module (`println!` is forbidden elsewhere), because
//! most of it comes from outside: from targets, inventories and probers. Text becomes a [`Line`],
//! which escapes the characters that a terminal would interpret.

use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::{LazyLock, OnceLock};

use probity_proto::credentials::{Scope, hide_owned};
use probity_proto::text::{is_active, json_safe, printable};
use probity_server::log;
use serde_json::Value;
use tokio_util::sync::CancellationToken;
use unicode_width::UnicodeWidthStr;

use crate::args::Format;

/// Whether the output can have colours.
pub(crate) fn coloured() -> bool {
    std::io::stdout().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty())
        && std::env::var_os("TERM").is_none_or(|t| t != "dumb")
}

/// A line for a terminal. Its text is escaped: only colours add control characters.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Line(String);

impl<T: AsRef<str>> From<T> for Line {
    fn from(text: T) -> Line {
        Line(printable(text.as_ref()).into_owned())
    }
}

impl Line {
    /// Appends text to the line.
    pub(crate) fn then(mut self, more: impl Into<Line>) -> Line {
        self.0.push_str(&more.into().0);
        self
    }

    /// Indents the line by two columns.
    pub(crate) fn indented(self) -> Line {
        Line::from("  ").then(self)
    }

    /// Removes blanks at the end of the line.
    pub(crate) fn trimmed(mut self) -> Line {
        self.0.truncate(self.0.trim_end().len());
        self
    }

    /// Hides the credentials in the line's URLs.
    pub(crate) fn without_credentials(self) -> Line {
        Line(hide_owned(self.0, Scope::Urls))
    }

    /// The text with its colour codes.
    pub(crate) fn as_written(&self) -> &str {
        &self.0
    }

    pub(crate) fn coloured(self, code: &'static str) -> Line {
        if coloured() { Line(format!("\u{1b}[{code}m{}\u{1b}[0m", self.0)) } else { self }
    }
}

/// The colour of a word that names a state.
fn colour_of(word: &str) -> Option<&'static str> {
    match word.trim().to_ascii_lowercase().as_str() {
        "up" | "good" | "ok" | "passed" | "inactive" | "resolved" | "yes" | "leader" | "undone"
        | "recovered" => Some("32"),
        "down" | "bad" | "firing" | "failed" | "missed" | "injected" => Some("31"),
        "unknown" | "no data" | "degraded" | "pending" | "cooling down" | "aborted"
        | "inconclusive" | "no" => Some("33"),
        _ => None,
    }
}

/// Colours a word that names a state. Other words do not change.
pub(crate) fn paint(word: &str) -> Line {
    colour_of(word).map_or_else(|| word.into(), |code| Line::from(word).coloured(code))
}

/// A bar of `=` characters that is `columns` wide.
pub(crate) fn bar(columns: usize) -> Line {
    Line::from("=".repeat(columns)).coloured("36")
}

/// A column of a table: its header, and how to make the cell of an item.
pub(crate) type Column<T> = (&'static str, fn(&T) -> String);

/// The columns whose cells are states. Other cells get no colour, because a probe can be named
/// `down`.
const STATE_COLUMNS: &[&str] = &[
    "ALERTS",
    "ALIVE",
    "AVAILABLE",
    "LAST RUN",
    "OUTCOME",
    "RESULT",
    "ROLE",
    "SAYS",
    "STATE",
    "STATUS",
    "SUPPORTED",
    "VERDICT",
];

/// A table with aligned columns. The last column is not padded.
pub(crate) struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    /// Creates a table with one row per item.
    pub(crate) fn of<'a, T: 'a>(
        columns: &[Column<T>],
        items: impl IntoIterator<Item = &'a T>,
    ) -> Self {
        let headers: Vec<&str> = columns.iter().map(|(header, _)| *header).collect();
        let mut table = Table::new(&headers);
        for item in items {
            table.row(columns.iter().map(|(_, cell)| cell(item)));
        }
        table
    }

    pub(crate) fn new(header: &[&str]) -> Self {
        let mut table = Table { rows: Vec::new() };
        table.row(header.iter().map(|h| (*h).to_owned()));
        table
    }

    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        // The cells are escaped here, because the escaped text decides the width of a column.
        let shown = |cell| printable(&hide_owned(cell, Scope::Urls)).into_owned();
        self.rows.push(cells.into_iter().map(shown).collect());
    }

    pub(crate) fn lines(&self) -> Vec<Line> {
        self.lines_with(paint)
    }

    fn lines_with(&self, paint: fn(&str) -> Line) -> Vec<Line> {
        let mut widths = vec![0; self.rows.iter().map(Vec::len).max().unwrap_or(0)];
        for row in &self.rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell.width().max(*width);
            }
        }
        let header = &self.rows[0];
        let is_state =
            |c| header.get(c).is_some_and(|name: &String| STATE_COLUMNS.contains(&&**name));
        let line = |row: &Vec<String>| {
            let mut line = Line::default();
            for (c, cell) in row.iter().enumerate() {
                line = line.then(if is_state(c) { paint(cell) } else { cell.into() });
                if c + 1 < row.len() {
                    line = line.then(" ".repeat(widths[c] - cell.width() + 2));
                }
            }
            line
        };
        self.rows.iter().map(line).collect()
    }
}

/// This token is cancelled when the reader of standard output closes the pipe, as `| head` does. It
/// tells long-running commands, such as `probity up`, to exit.
pub(crate) static OUTPUT_CLOSED: LazyLock<CancellationToken> =
    LazyLock::new(CancellationToken::new);

/// The queue for standard output, once [`stop_waiting`] was called.
static QUEUE: OnceLock<log::NonBlocking> = OnceLock::new();

/// Standard output, for which a closed pipe cancels [`OUTPUT_CLOSED`].
struct WatchedOutput;

impl Write for WatchedOutput {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let mut out = std::io::stdout().lock();
        let printed = out.write_all(bytes).and_then(|()| out.flush());
        if printed.as_ref().is_err_and(|e| e.kind() == ErrorKind::BrokenPipe) {
            OUTPUT_CLOSED.cancel();
        }
        printed.map(|()| bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Queues all further lines, like those of the log. A server whose reader has stalled must still
/// follow its files, and must be able to exit.
pub(crate) fn stop_waiting() {
    QUEUE.get_or_init(|| log::queue(WatchedOutput));
}

/// Prints lines. A closed pipe is not an error (see [`OUTPUT_CLOSED`]).
pub(crate) fn print_lines<L: Into<Line> + Clone>(lines: &[L]) {
    let text: String = lines.iter().map(|line| line.clone().into().0 + "\n").collect();
    let _ = match QUEUE.get() {
        Some(queue) => queue.clone().write_all(text.as_bytes()),
        None => WatchedOutput.write_all(text.as_bytes()),
    };
}

/// Prints text with several lines, such as a document.
pub(crate) fn print_text(text: &str) {
    print_lines(&text.trim_end().split('\n').collect::<Vec<_>>());
}

/// Prints one line to standard error.
pub(crate) fn print_error(line: impl Into<Line>) {
    let text = line.into().0 + "\n";
    let _ = match QUEUE.get() {
        Some(_) => log::writer().write_all(text.as_bytes()),
        None => std::io::stderr().write_all(text.as_bytes()),
    };
}

/// Prints a question. The user types the answer on the same line.
pub(crate) fn print_question(question: &str) {
    // A question must not vanish into the file that gets a report.
    let mut out: Box<dyn Write> = if std::io::stdout().is_terminal() {
        Box::new(std::io::stdout())
    } else {
        Box::new(std::io::stderr())
    };
    let _ = write!(out, "{} ", printable(question)).and_then(|()| out.flush());
}

/// Prints one line to standard output, with control characters escaped. The CLI uses this macro
/// instead of `println!`.
macro_rules! print_out {
    ($($text:tt)*) => { $crate::render::output::print_lines(&[format!($($text)*)]) };
}

/// Prints one escaped line to standard error.
macro_rules! print_err {
    ($($text:tt)*) => { $crate::render::output::print_error(format!($($text)*)) };
}

pub(crate) use {print_err, print_out};

/// A value as JSON on one line.
pub(crate) fn json_line(value: &Value) -> String {
    json_safe(&value.to_string())
}

fn json_text(value: &Value) -> String {
    json_safe(&serde_json::to_string_pretty(value).unwrap_or_default())
}

/// Converts a value to YAML. If the value contains characters that must be escaped, it is written
/// as JSON, because plain YAML scalars have no escapes. JSON is valid YAML too.
pub(crate) fn yaml_text(value: &Value) -> String {
    let text = serde_saphyr::to_string(value).unwrap_or_default();
    if text.contains(|c| c != '\n' && is_active(c)) { json_text(value) } else { text }
}

pub(crate) fn print_json(value: &Value) {
    print_text(&json_text(value));
}

/// Prints a value as YAML. If the value is a list, each item becomes a separate YAML document, so
/// that `apply -f -` can read the output.
pub(crate) fn print_yaml(value: &Value) {
    match value["items"].as_array() {
        Some(items) if !items.is_empty() => {
            let documents: Vec<String> = items.iter().map(yaml_text).collect();
            print_text(&documents.join("---\n"));
        }
        _ => print_text(&yaml_text(value)),
    }
}

/// Prints a result in the format that the user asked for. `lines` formats it for people.
pub(crate) fn print_result<L: Into<Line> + Clone>(
    format: Format,
    value: &Value,
    lines: impl FnOnce() -> Vec<L>,
) {
    match format {
        Format::Json => print_json(value),
        Format::Yaml => print_yaml(value),
        Format::Table | Format::Wide => print_lines(&lines()),
    }
}

/// The path of this program as the user typed it. Printed example commands start with this path, so
/// that the user can paste them.
pub(crate) fn invoked() -> String {
    let path = std::env::args().next().unwrap_or_else(|| "probity".to_owned());
    if path.contains('/') && !path.starts_with(['/', '.']) { format!("./{path}") } else { path }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_align() {
        let mut table = Table::new(&["A", "LONGER"]);
        table.row(["xyz".to_owned(), "1".to_owned()]);
        assert_eq!(table.lines(), ["A    LONGER", "xyz  1"].map(Line::from));
    }

    #[test]
    fn columns_align_by_the_width_on_a_screen() {
        let mut table = Table::new(&["NAME", "X"]);
        for name in ["商店首页", "Ko\u{308}ln"] {
            table.row([name.to_owned(), "1".to_owned()]);
        }

        assert_eq!(
            table.lines(),
            ["NAME      X", "商店首页  1", "Ko\u{308}ln      1"].map(Line::from)
        );
    }

    #[test]
    fn state_is_painted_and_an_equal_name_is_not() {
        let mut table = Table::new(&["PROBE", "STATUS"]);
        table.row(["down".to_owned(), "down".to_owned()]);

        let lines = table.lines_with(|word| format!("<{word}>").into());

        assert_eq!(lines[1], Line::from("down   <down>"));
    }

    const HOSTILE: &str = "a\u{1b}]0;owned\u{7}\u{9b}31m\u{202e}b\r\nc";
    const SHOWN: &str = "a\\u{1b}]0;owned\\u{7}\\u{9b}31m\\u{202e}b\\r\\nc";

    #[test]
    fn control_characters_are_escaped_in_cells_and_lines() {
        let mut table = Table::new(&["NAME", "X"]);
        table.row([HOSTILE.to_owned(), "1".to_owned()]);
        let width = SHOWN.chars().count();
        assert_eq!(
            table.lines(),
            [format!("{:<width$}  X", "NAME"), format!("{SHOWN}  1")].map(Line::from)
        );
        assert_eq!(Line::from(HOSTILE).0, SHOWN);
        assert_eq!(Line::from("x").then(HOSTILE).indented().0, format!("  x{SHOWN}"));
    }

    #[test]
    fn documents_use_the_escapes_of_their_format() {
        let value = serde_json::json!({ "key": HOSTILE, "\u{e0041}": "\u{7f}" });
        for text in [json_text(&value), json_line(&value), yaml_text(&value)] {
            assert!(
                !text.contains(['\u{1b}', '\u{7}', '\u{9b}', '\u{202e}', '\u{7f}', '\r']),
                "{text:?}"
            );
            assert_eq!(serde_json::from_str::<Value>(&text).expect("JSON"), value);
        }
        let plain = serde_json::json!({"key": "Köln"});
        assert_eq!(yaml_text(&plain).trim_end(), "key: Köln");
    }
}
