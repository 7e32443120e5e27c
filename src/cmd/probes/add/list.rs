//! Reads the targets of `add` from its arguments, and from the lists that they name.
//!
//! A list has one target on each line, or is a table with a column `url`. One wrong line refuses
//! the whole list, because a skipped line would be a site that nobody watches.

use std::collections::BTreeSet;
use std::path::Path;

use probity_input::text;
use probity_resources::proposal::Subject;
use probity_resources::url_keys;

use super::columns::{Columns, Warnings, is_blank, trim};
use super::row::{Row, remove_padding};
use crate::Fail;
use crate::render::output::print_err;

/// More targets belong into one probe, or into an inventory.
const TARGETS_MAX: usize = 1_000;
const LIST_BYTES_MAX: u64 = 1 << 20;
const TITLE_LINES_MAX: usize = 200;
const PROBLEMS_MAX: usize = 20;
/// No top-level domain is spelled like these.
const FILE_ENDINGS: [&str; 7] = ["txt", "csv", "tsv", "list", "yaml", "yml", "json"];

/// Returns each target once.
pub(super) fn subjects(arguments: &[String]) -> Result<Vec<Subject>, Fail> {
    let mut all = Vec::new();
    for argument in arguments {
        match read_list(argument).map_err(Fail::misuse)? {
            Some(text) => all.extend(parse_list(argument, &text)),
            None => all.push(Subject::parse(argument)),
        }
    }
    let problems: Vec<&str> =
        all.iter().filter_map(|one| Some(one.as_ref().err()?.as_str())).collect();
    if !problems.is_empty() {
        let shown = problems[..problems.len().min(PROBLEMS_MAX)].join("\n");
        return Err(Fail::misuse(format!("{shown}\nnothing was written")));
    }
    if all.len() > TARGETS_MAX {
        return Err(Fail::misuse(format!(
            "too many targets: expected at most {TARGETS_MAX} (see `probity explain \
             probe.spec.targets`)"
        )));
    }
    let mut seen = BTreeSet::new();
    Ok(all.into_iter().flatten().filter(|subject| seen.insert(identity(subject))).collect())
}

/// A text that is the same for two spellings of a target.
pub(super) fn identity(subject: &Subject) -> String {
    let url = url_keys::normalized(subject.url());
    url::Url::parse(&url).map_or(url, String::from)
}

/// Returns `None` if the argument is a target itself.
fn read_list(argument: &str) -> Result<Option<String>, String> {
    let path = Path::new(argument);
    let first = argument.split(['/', ':']).next().unwrap_or_default();
    let has_ending =
        |name: &str| name.rsplit_once('.').is_some_and(|(_, end)| FILE_ENDINGS.contains(&end));
    let is_path = argument.starts_with(['/', '.'])
        || has_ending(first)
        || path.exists() && !(path.is_dir() && first.contains('.'))
        || has_ending(argument) && !first.contains('.') && !argument.contains(':');
    let of_resources =
        format!("{argument} is not a list of targets: `probity up -f {argument}` runs resources");
    let read = match argument {
        "-" => text::read(std::io::stdin(), LIST_BYTES_MAX),
        _ if !is_path => return Ok(None),
        _ if path.is_dir() => return Err(of_resources),
        _ => text::read_file(path, LIST_BYTES_MAX),
    };
    let text = read.map_err(|e| format!("cannot read {argument}: {e}"))?;
    if probity_resources::has_gatus_endpoints(&text) {
        return Err(format!(
            "{argument} is a file of Gatus: run `probity import gatus {argument}`"
        ));
    }
    if probity_resources::has_resources(&text) { Err(of_resources) } else { Ok(Some(text)) }
}

type Entry = Result<Subject, String>;

/// Returns the index of the line with the headings. Titles may stand above it, but targets may not.
fn find_heading(lines: &[&str]) -> Option<(usize, Columns)> {
    let above = lines.iter().take(TITLE_LINES_MAX).take_while(|line| {
        is_comment(line)
            || !line.contains("://") && (trim(line).contains(' ') || !line.contains('.'))
    });
    above.enumerate().find_map(|(i, line)| Some((i, Columns::of(line)?)))
}

/// Returns each target with the number of its line.
fn parse_entries(text: &str, warnings: &mut Warnings) -> Vec<(usize, Entry)> {
    let text = text.replace("\r\n", "\n");
    let lines: Vec<&str> = text.split(['\n', '\r']).collect();
    let Some((heading, columns)) = find_heading(&lines) else {
        let filled = (1..).zip(lines).filter(|(_, line)| !is_comment(line) && !is_empty(line));
        return filled.take(TARGETS_MAX + 1).map(|(at, line)| (at, parse_cell(line))).collect();
    };
    columns.warn_of_others(lines[heading], warnings);
    let body = remove_padding(&lines[heading + 1..].join("\n"), columns.separator);
    let mut all = Vec::new();
    let mut rest = body.as_str();
    let mut number = heading + 2;
    while let Some(mut consumed) = rest.split_inclusive('\n').next()
        && all.len() <= TARGETS_MAX
    {
        if is_marked(consumed.trim_start_matches(is_blank)) {
            if consumed.contains(char::from(columns.separator))
                && columns.has_later_address(&Row::read(consumed, columns.separator))
            {
                warnings.insert(format!(
                    "line {number} is skipped as a comment: to add it, put its first cell in quotes"
                ));
            }
        } else if !is_empty(consumed) {
            let row = Row::read(rest, columns.separator);
            consumed = row.text;
            all.extend(parse_row(&row, columns, warnings).map(|entry| (number, entry)));
        }
        number += consumed.matches('\n').count();
        rest = &rest[consumed.len()..];
    }
    all
}

/// Returns `None` for a comment that a spreadsheet has put in quotes.
fn parse_row(row: &Row<'_>, columns: Columns, warnings: &mut Warnings) -> Option<Entry> {
    if row.has_open_quote() {
        return Some(Err("a quote is not closed: expected \" at the end of its cell".to_owned()));
    }
    if is_comment(row.cell(Some(0))) && !columns.has_later_address(row) {
        return None;
    }
    let mut entry = parse_cell(&columns.target(row, warnings));
    if let Ok(subject) = &mut entry {
        columns.name(row, subject);
    }
    Some(entry)
}

fn parse_list(name: &str, text: &str) -> Vec<Entry> {
    let mut warnings = Warnings::new();
    let mut all = Vec::new();
    for (line, entry) in parse_entries(text, &mut warnings) {
        all.push(entry.map_err(|why| format!("{name}:{line}: {why}")));
    }
    for warning in warnings.iter().take(PROBLEMS_MAX) {
        print_err!("warning: {name}: {warning}");
    }
    if warnings.len() > PROBLEMS_MAX {
        print_err!("warning: {name}: and {} more", warnings.len() - PROBLEMS_MAX);
    }
    if all.is_empty() {
        all.push(Err(format!("{name} has no target: expected one URL on each line")));
    }
    all
}

fn is_empty(line: &str) -> bool {
    line.chars().all(|c| is_blank(c) || ",;\"".contains(c))
}

fn is_comment(line: &str) -> bool {
    is_marked(trim(line))
}

fn is_marked(text: &str) -> bool {
    text.starts_with('#') || text.starts_with("```")
}

fn parse_cell(cell: &str) -> Result<Subject, String> {
    let cell = cell.replace(is_blank, " ");
    let text = cell.split(" #").next().unwrap_or_default().trim_start();
    let text = ["- ", "* ", "• "].iter().find_map(|mark| text.strip_prefix(mark)).unwrap_or(text);
    let written = text.trim_end_matches([' ', ',', ';']);
    let text = trim(written);
    let before_query = text.split('?').next().unwrap_or_default();
    let has_columns = text == written && before_query.contains([',', ';']);
    if has_columns || text.contains([' ', '"']) || !text.contains(['.', ':']) {
        return Err(format!(
            "{text:?} is not one target: expected a URL on each line, in quotes if it has a comma, \
             or a table with the heading url"
        ));
    }
    Subject::parse(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(text: &str) -> Result<Vec<String>, String> {
        parse_list("list", text).into_iter().map(|one| Ok(one?.url().to_owned())).collect()
    }

    #[test]
    fn list_is_read_as_people_and_spreadsheets_write_it() {
        for text in [
            "a.test/?x=1,2\ndb.test:5432",
            "# sites\r\n\r\n HTTPS://a.test/?x=1,2\u{a0} # shop\r\ntcp://db.test:5432;;\r\n",
            "- \"https://a.test/?x=1,2\",\r* db.test:5432",
            "Our sites\nName,URL\n\"Shop,\nnew\",\"https://a.test/?x=1,2\"\n,\nDB,db.test:5432",
            "url;name\nhttps://a.test/?x=1,2;Shop\ndb.test:5432;DB",
            "\"name\",\"url\"\n\"#1 Store\",\"a.test/?x=1,2\"\n\"#N/A\",\"db.test:5432\"\n",
            "url,note\n\"a.test/?x=1,2\",\"see\nhttps://wiki.test\n# 2\"\ndb.test:5432,19\" rack",
            "name, url\nShop, \"a.test/?x=1,2\"\n# old,\"\n\"# a, b\",\nDB, db.test:5432",
            "```csv\nsep=;\nhost;port\ra.test/?x=1,2;\r  \rdb.test;5432.0\r```",
        ] {
            assert_eq!(urls(text).expect(text), ["https://a.test/?x=1,2", "tcp://db.test:5432"]);
        }
    }

    #[test]
    fn line_that_is_not_one_target_is_named() {
        for line in ["Shops", "https://a.test/ Shop", "https://a.test/,Shop", "ftp://a.test", "url"]
        {
            let error = urls(&format!("b.test\n{line}")).expect_err(line);
            assert!(error.starts_with("list:2: "), "{error}");
        }
    }

    #[test]
    fn open_quote_does_not_hide_later_rows() {
        for later in ["c.test,y\n", "c.test,\"y\n", "c.test,\"y\"\n"] {
            let text = format!("url,note\na.test,\"two\nlines\"\nb.test,\"x\n{later}");

            let error = urls(&text).expect_err(later);

            assert!(error.starts_with("list:4: a quote is not closed"), "{error}");
        }
    }

    #[test]
    fn row_that_looks_like_a_comment_gets_a_warning() {
        let mut warnings = Warnings::new();

        parse_entries("name,url\n# shops\n#4711,a.test\n", &mut warnings);

        let starts = Vec::from_iter(warnings.iter().filter_map(|one| one.split(':').next()));
        assert_eq!(starts, ["line 3 is skipped as a comment"]);
    }
}
