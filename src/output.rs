//! Prints results for people: tables, colours (on terminals only), times and durations.
//!
//! All output of the command goes through this module (`println!` is forbidden elsewhere), because
//! most of it comes from outside: from targets, inventories and probers. Text becomes a [`Line`],
//! which escapes the characters that a terminal would interpret.

use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::LazyLock;

use probity_proto::text::{is_active, printable};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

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

    /// The text with its colour codes.
    pub(crate) fn as_written(&self) -> &str {
        &self.0
    }

    pub(crate) fn coloured(self, code: &'static str) -> Line {
        if coloured() { Line(format!("\u{1b}[{code}m{}\u{1b}[0m", self.0)) } else { self }
    }
}

/// Colours a word that names a state. Other words do not change.
pub(crate) fn paint(word: &str) -> Line {
    let code = match word.trim() {
        "up" | "good" | "ok" | "passed" | "PASSED" | "inactive" | "resolved" | "yes" | "leader" => {
            "32"
        }
        "down" | "bad" | "firing" | "failed" | "FAILED" | "missed" | "INJECTED" | "DOWN"
        | "FIRING" => "31",
        "unknown" | "pending" | "cooling down" | "aborted" | "ABORTED" | "inconclusive"
        | "INCONCLUSIVE" | "no" => "33",
        "UNDONE" | "RECOVERED" | "RESOLVED" => "32",
        _ => return word.into(),
    };
    Line::from(word).coloured(code)
}

/// A bar of `=` characters that is `columns` wide.
pub(crate) fn bar(columns: usize) -> Line {
    Line::from("=".repeat(columns)).coloured("36")
}

/// A column of a table: its header, and how to make the cell of an item.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Column {
    header: &'static str,
    content: Content,
}

/// Says how a table column gets its text from a JSON object. Each object fills one line of the
/// table.
#[derive(Debug, Clone, Copy)]
enum Content {
    /// Formats the value at this path, for example with [`cell`] or [`age`].
    Field(fn(&Value, &str) -> String, &'static str),
    /// Computes the cell's text with a function. The function receives the entire JSON object, so
    /// it can combine several fields.
    Computed(fn(&Value) -> String),
}

impl Column {
    /// A column that shows one field. `format` is a function such as [`cell`], [`age`] or
    /// [`duration`].
    pub(crate) const fn field(
        header: &'static str,
        format: fn(&Value, &str) -> String,
        path: &'static str,
    ) -> Column {
        Column { header, content: Content::Field(format, path) }
    }

    /// A column whose cells depend on several fields.
    pub(crate) const fn computed(header: &'static str, format: fn(&Value) -> String) -> Column {
        Column { header, content: Content::Computed(format) }
    }

    /// The cell of an item.
    pub(crate) fn cell(&self, item: &Value) -> String {
        match self.content {
            Content::Field(format, path) => format(item, path),
            Content::Computed(format) => format(item),
        }
    }
}

/// A table with aligned columns. The last column is not padded.
pub(crate) struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    /// Creates a table with one row per item.
    pub(crate) fn of<'v>(columns: &[Column], items: impl IntoIterator<Item = &'v Value>) -> Self {
        let headers: Vec<&str> = columns.iter().map(|column| column.header).collect();
        let mut table = Table::new(&headers);
        for item in items {
            table.row(columns.iter().map(|column| column.cell(item)));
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
        self.rows.push(cells.into_iter().map(|cell| printable(&cell).into_owned()).collect());
    }

    pub(crate) fn lines(&self) -> Vec<Line> {
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let widths: Vec<usize> = (0..columns)
            .map(|c| {
                self.rows
                    .iter()
                    .filter_map(|r| r.get(c))
                    .map(|cell| cell.chars().count())
                    .max()
                    .unwrap_or(0)
            })
            .collect();
        self.rows
            .iter()
            .map(|row| {
                let mut line = Line::default();
                for (c, cell) in row.iter().enumerate() {
                    line = line.then(paint(cell));
                    if c + 1 < row.len() {
                        let pad = widths[c].saturating_sub(cell.chars().count()) + 2;
                        line = line.then(" ".repeat(pad));
                    }
                }
                line
            })
            .collect()
    }
}

/// This token is cancelled when the reader of standard output closes the pipe, as `| head` does. It
/// tells long-running commands, such as `probity up`, to exit.
pub(crate) static OUTPUT_CLOSED: LazyLock<CancellationToken> =
    LazyLock::new(CancellationToken::new);

/// Prints lines. A closed pipe is not an error (see [`OUTPUT_CLOSED`]).
pub(crate) fn print_lines<L: Into<Line> + Clone>(lines: &[L]) {
    let mut out = std::io::stdout().lock();
    let mut print = || lines.iter().try_for_each(|line| writeln!(out, "{}", line.clone().into().0));
    let printed = print().and_then(|()| out.flush());
    if printed.is_err_and(|e| e.kind() == ErrorKind::BrokenPipe) {
        OUTPUT_CLOSED.cancel();
    }
}

/// Prints text with several lines, such as a document.
pub(crate) fn print_text(text: &str) {
    print_lines(&text.trim_end().split('\n').collect::<Vec<_>>());
}

/// Prints one line to standard error.
pub(crate) fn print_error(line: impl Into<Line>) {
    let _ = writeln!(std::io::stderr(), "{}", line.into().0);
}

/// Prints a question. The user types the answer on the same line.
pub(crate) fn print_question(question: &str) {
    let mut out = std::io::stdout().lock();
    let _ = write!(out, "{} ", printable(question)).and_then(|()| out.flush());
}

/// Prints one line to standard output, with control characters escaped. The CLI uses this macro
/// instead of `println!`.
macro_rules! print_out {
    ($($text:tt)*) => { $crate::output::print_lines(&[format!($($text)*)]) };
}

/// Prints one escaped line to standard error.
macro_rules! print_err {
    ($($text:tt)*) => { $crate::output::print_error(format!($($text)*)) };
}

pub(crate) use {print_err, print_out};

/// Makes JSON text safe to print on a terminal. serde_json leaves some control characters
/// unescaped, such as the mark that reverses the direction of text. This function writes them as
/// `\uXXXX`. They only occur inside strings, so the JSON keeps its meaning.
fn json_safe(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if c == '\n' || !is_active(c) {
            out.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            out.push_str(&format!("\\u{unit:04x}"));
        }
    }
    out
}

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

/// Returns the value at a path of keys separated by dots, or null if a key is absent.
pub(crate) fn at<'a>(value: &'a Value, path: &str) -> &'a Value {
    path.split('.').fold(value, |v, key| &v[key])
}

/// The items of the list at a path. There are none if the list is absent.
pub(crate) fn list<'v>(value: &'v Value, path: &str) -> impl Iterator<Item = &'v Value> + use<'v> {
    at(value, path).as_array().into_iter().flatten()
}

/// The texts in the list at a path.
pub(crate) fn texts<'v>(value: &'v Value, path: &str) -> Vec<&'v str> {
    list(value, path).filter_map(Value::as_str).collect()
}

/// The text of a table cell: a dash if the value is absent.
pub(crate) fn cell(value: &Value, path: &str) -> String {
    match at(value, path) {
        Value::Null => "-".to_owned(),
        Value::String(s) if s.is_empty() => "-".to_owned(),
        Value::String(s) => s.clone(),
        Value::Bool(b) => if *b { "yes" } else { "no" }.to_owned(),
        other => other.to_string(),
    }
}

/// A duration for people: 1.2 ms, 3.4 s, 14m24s, 2d3h.
pub(crate) fn seconds(s: f64) -> String {
    let magnitude = s.abs();
    if magnitude < 0.0005 {
        format!("{:.0} us", s * 1e6)
    } else if magnitude < 1.0 {
        format!("{:.1} ms", s * 1e3)
    } else if magnitude < 100.0 {
        let text = format!("{s:.1}");
        format!("{} s", text.strip_suffix(".0").unwrap_or(&text))
    } else {
        let mut rest = magnitude.round() as u64;
        let mut parts = Vec::new();
        for (unit, size) in [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)] {
            if rest >= size {
                parts.push(format!("{}{unit}", rest / size));
                rest %= size;
            }
        }
        parts.truncate(2);
        format!("{}{}", if s < 0.0 { "-" } else { "" }, parts.concat())
    }
}

/// Reads a number of seconds from the JSON field `path`. Returns it as text, such as `14m24s`.
pub(crate) fn duration(value: &Value, path: &str) -> String {
    at(value, path).as_f64().map_or("-".to_owned(), seconds)
}

/// Reads a timestamp from the JSON field that `path` names. Returns the time that has passed since
/// then, as text.
pub(crate) fn age(value: &Value, path: &str) -> String {
    let Some(text) = at(value, path).as_str() else { return "-".to_owned() };
    let Ok(then) = text.parse::<jiff::Timestamp>() else { return text.to_owned() };
    let passed = jiff::Timestamp::now().duration_since(then).as_secs_f64();
    if passed < 1.0 { "now".to_owned() } else { seconds(passed.floor()) }
}

/// Reads a timestamp from the JSON field that `path` names, and formats it like `2 min ago`. A
/// timestamp older than 30 days is shown as a date.
pub(crate) fn ago(value: &Value, path: &str) -> String {
    let Some(text) = at(value, path).as_str() else { return "-".to_owned() };
    let Ok(then) = text.parse::<jiff::Timestamp>() else { return text.to_owned() };
    time_ago(then, jiff::Timestamp::now())
}

/// Reads a deadline from the JSON field that `path` names. Returns the time that is left, as text.
pub(crate) fn remaining(value: &Value, path: &str) -> String {
    let Some(text) = at(value, path).as_str() else { return "-".to_owned() };
    let Ok(then) = text.parse::<jiff::Timestamp>() else { return text.to_owned() };
    let left = then.duration_since(jiff::Timestamp::now()).as_secs_f64();
    seconds(left.ceil().max(0.0))
}

/// A time at least this old is shown as a date, and not as a number of days.
const DATE_AGE_S: i64 = 30 * 86_400;

fn time_ago(then: jiff::Timestamp, now: jiff::Timestamp) -> String {
    let passed = now.duration_since(then).as_secs();
    if !(0..DATE_AGE_S).contains(&passed) {
        return date(then);
    }
    let units = [(86_400, "d"), (3_600, "h"), (60, "min"), (1, "s")];
    match units.into_iter().find(|(size, _)| passed >= *size) {
        Some((size, unit)) => format!("{} {unit} ago", passed / size),
        None => "now".to_owned(),
    }
}

/// A date in UTC.
pub(crate) fn date(time: jiff::Timestamp) -> String {
    time.strftime("%Y-%m-%d").to_string()
}

/// Reads a timestamp from the JSON field that `path` names, and formats it in UTC: `2026-12-17
/// 06:12:40`. This format is used for future times, and for lists that people compare with logs.
pub(crate) fn date_time(value: &Value, path: &str) -> String {
    let Some(text) = at(value, path).as_str() else { return "-".to_owned() };
    let Ok(time) = text.parse::<jiff::Timestamp>() else { return text.to_owned() };
    time.strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Reads a timestamp from the JSON field that `path` names. Returns `None` if the field is missing
/// or invalid.
pub(crate) fn time_at(value: &Value, path: &str) -> Option<jiff::Timestamp> {
    at(value, path).as_str()?.parse().ok()
}

/// Reads a number from the JSON field that `path` names, and converts it from parts per million to
/// a percentage. For example, 999000 becomes `99.9%`.
pub(crate) fn percent(value: &Value, path: &str) -> String {
    ppm_as_percent(at(value, path).as_f64().unwrap_or(0.0))
}

fn ppm_as_percent(ppm: f64) -> String {
    let text = format!("{:.3}", ppm / 10_000.0);
    format!("{}%", text.trim_end_matches('0').trim_end_matches('.'))
}

/// The `key=value` pairs of the object at a path, comma-separated.
pub(crate) fn pairs(value: &Value, path: &str) -> String {
    let Some(map) = at(value, path).as_object() else { return "-".to_owned() };
    let text: Vec<String> = map
        .iter()
        .map(|(k, v)| format!("{k}={}", v.as_str().map_or(v.to_string(), str::to_owned)))
        .collect();
    if text.is_empty() { "-".to_owned() } else { text.join(",") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_for_people() {
        let cases = [
            (0.0000451, "45 us"),
            (0.0012, "1.2 ms"),
            (0.5, "500.0 ms"),
            (8.64, "8.6 s"),
            (30.0, "30 s"),
            (864.0, "14m24s"),
            (90_061.0, "1d1h"),
        ];
        for (value, text) in cases {
            assert_eq!(seconds(value), text);
        }
        assert_eq!(ppm_as_percent(990_000.0), "99%");
        assert_eq!(ppm_as_percent(999_500.0), "99.95%");
        assert_eq!(ppm_as_percent(34_722.0), "3.472%");
    }

    #[test]
    fn times_are_relative_or_dates() {
        let now: jiff::Timestamp = "2026-12-17T06:12:40.116939Z".parse().expect("a time");
        for (seconds, text) in [
            (0, "now"),
            (59, "59 s ago"),
            (130, "2 min ago"),
            (7_300, "2 h ago"),
            (5 * 86_400, "5 d ago"),
            (31 * 86_400, "2026-11-16"),
            (-86_400, "2026-12-18"),
        ] {
            let then = now - jiff::SignedDuration::from_secs(seconds);
            assert_eq!(time_ago(then, now), text);
        }
        let value = serde_json::json!({"at": now.to_string()});
        assert_eq!(date_time(&value, "at"), "2026-12-17 06:12:40");
    }

    #[test]
    fn columns_align() {
        let mut table = Table::new(&["A", "LONGER"]);
        table.row(["xyz".to_owned(), "1".to_owned()]);
        assert_eq!(table.lines(), ["A    LONGER", "xyz  1"].map(Line::from));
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
