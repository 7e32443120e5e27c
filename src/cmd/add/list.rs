//! Reads the targets of `add` from its arguments, and from the lists that they name.
//!
//! A list has one target on each line, or is a table with a column `url`. One wrong line refuses
//! the whole list, because a skipped line would be a site that nobody watches.

use std::collections::BTreeSet;
use std::path::Path;

use probity_input::text;
use probity_resources::proposal::Subject;

use super::columns::{Columns, Warnings, is_blank, trim};
use crate::Fail;
use crate::output::print_err;

/// More targets belong into one probe, or into an inventory.
const TARGETS_MAX: usize = 1_000;
const LIST_BYTES_MAX: u64 = 1 << 20;
const CELL_LINES_MAX: usize = 100;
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
    url::Url::parse(subject.url()).map_or_else(|_| subject.url().to_owned(), String::from)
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
    if probity_resources::has_resources(&text) { Err(of_resources) } else { Ok(Some(text)) }
}

fn parse_list(name: &str, text: &str) -> Vec<Result<Subject, String>> {
    let text = text.replace("\r\n", "\n");
    let lines: Vec<&str> = text.split(['\n', '\r']).collect();
    // Titles may stand above the heading, but targets may not.
    let mut above = lines.iter().take_while(|line| {
        is_comment(line)
            || !line.contains("://") && (trim(line).contains(' ') || !line.contains('.'))
    });
    let start = above.position(|line| Columns::of(line).is_some());
    let column = start.and_then(|start| Columns::of(lines[start]));
    let mut warnings = Warnings::new();
    if let Some((column, start)) = column.zip(start) {
        column.warn_of_others(lines[start], &mut warnings);
    }
    let mut all = Vec::new();
    let mut rows = lines.iter().enumerate().skip(start.map_or(0, |start| start + 1));
    while let Some((i, line)) = rows.next() {
        if is_comment(line) || line.chars().all(|c| is_blank(c) || ",;\"".contains(c)) {
            continue;
        }
        let mut row = line.to_string();
        // A quoted cell of a table can have line breaks. A line with a URL is never a part of one.
        if column.is_some() && has_open_quote(line) {
            let mut more = rows
                .clone()
                .take(CELL_LINES_MAX)
                .map(|(_, line)| line)
                .take_while(|line| !line.split('"').next().unwrap_or_default().contains("://"));
            let count = more.position(|line| has_open_quote(line)).map_or(0, |last| last + 1);
            row.extend(rows.by_ref().take(count).flat_map(|(_, line)| [" ", *line]));
        }
        let cell = column.map_or_else(|| row.clone(), |column| column.target(&row, &mut warnings));
        let mut subject = parse_cell(&cell);
        if let (Some(column), Ok(subject)) = (column, &mut subject) {
            column.name(&row, subject);
        }
        all.push(subject.map_err(|why| format!("{name}:{}: {why}", i + 1)));
        if all.len() > TARGETS_MAX {
            break;
        }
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

fn has_open_quote(line: &str) -> bool {
    line.matches('"').count() % 2 == 1
}

fn is_comment(line: &str) -> bool {
    trim(line).starts_with('#') || line.starts_with("```")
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
}
