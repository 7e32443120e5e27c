//! Refuses growth of two kinds of signature in product code: `Result<_, String>`, and functions
//! with a parameter of type `bool`.
//!
//! tests/style/tests/tidy/signatures.txt has the count of each crate, so moving code within a crate
//! changes nothing. `PROBITY_WRITE=1 tests/run style` lowers a count, and never
//! raises one.

use std::collections::BTreeMap;

use super::{product_code, root, texts};

const RECORDED: &str = "tests/style/tests/tidy/signatures.txt";
/// The crates below this path are not part of the product.
const TEST_CRATES: &str = "tests/";

/// A kind of signature that must not become more common.
struct Rule {
    name: &'static str,
    count: fn(&str) -> usize,
    advice: &'static str,
}

const RULES: [Rule; 2] = [
    Rule {
        name: "boolean-parameter",
        count: count_boolean_parameters,
        advice: "take an enum whose variants name the two cases, or write two functions",
    },
    Rule {
        name: "string-error",
        count: count_string_errors,
        advice: "return an error type, such as an enum that derives `thiserror::Error`",
    },
];

/// Splits a list at its own commas. `code` begins after the opening bracket. Returns the items, and
/// the code after the closing bracket.
fn split_list(code: &str) -> (Vec<&str>, &str) {
    let mut items = Vec::new();
    let mut depth = 0;
    let mut start = 0;
    for (at, c) in code.char_indices() {
        let is_arrow = c == '>' && code[..at].ends_with('-');
        let closes = ")]}>".contains(c) && !is_arrow;
        if depth == 0 && (closes || c == ',') {
            items.push(code[start..at].trim());
            start = at + 1;
            if closes {
                break;
            }
        } else if closes {
            depth -= 1;
        } else if "([{<".contains(c) {
            depth += 1;
        }
    }
    items.retain(|item| !item.is_empty());
    (items, &code[start..])
}

fn is_part_of_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the code after each place where a word begins with `start`.
fn code_after<'c>(code: &'c str, start: &'c str) -> impl Iterator<Item = &'c str> {
    let places = code.match_indices(start).map(|(at, _)| at);
    places.filter(|at| !code[..*at].ends_with(is_part_of_name)).map(|at| &code[at + start.len()..])
}

fn count_string_errors(code: &str) -> usize {
    let results = code_after(code, "Result<").chain(code_after(code, "Result::<"));
    results.filter(|rest| matches!(split_list(rest).0[..], [_, "String"])).count()
}

/// Counts the parameters of named functions. Those of closures do not count.
fn count_boolean_parameters(code: &str) -> usize {
    let mut count = 0;
    for function in code_after(code, "fn ") {
        let mut rest = function.trim_start_matches(is_part_of_name);
        if let Some(generics) = rest.strip_prefix('<') {
            rest = split_list(generics).1;
        }
        if let Some(parameters) = rest.strip_prefix('(') {
            count += split_list(parameters).0.iter().filter(|p| p.ends_with(": bool")).count();
        }
    }
    count
}

/// Parses lines of the form `<rule> <crate> <count>`. The key is `<rule> <crate>`.
fn parse_counts(text: &str) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for line in text.lines() {
        let entry = line.rsplit_once(' ').and_then(|(key, count)| Some((key, count.parse().ok()?)));
        let (key, count) = entry.unwrap_or_else(|| panic!("{RECORDED}: {line:?}"));
        counts.insert(key, count);
    }
    counts
}

#[test]
fn string_errors_and_boolean_parameters_do_not_grow() {
    let recorded = std::fs::read_to_string(root().join(RECORDED)).expect("the recorded counts");
    let limits = parse_counts(&recorded);
    let sources = texts();
    let mut folders = product_code::crate_folders(&sources);
    folders.retain(|folder| !folder.starts_with(TEST_CRATES));

    let mut now = String::new();
    let mut grown = Vec::new();
    for folder in folders {
        let files = product_code::read(&sources, &folder);
        for rule in &RULES {
            let key = format!("{} {folder}", rule.name);
            let count: usize = files.iter().map(|file| (rule.count)(&file.code)).sum();
            let limit = limits.get(key.as_str()).copied().unwrap_or(0);
            if count > limit {
                grown.push(format!("{key}: {count} found, {limit} allowed: {}", rule.advice));
            }
            if count > 0 {
                now += &format!("{key} {count}\n");
            }
        }
    }

    assert!(grown.is_empty(), "these signatures have become more common:\n{}", grown.join("\n"));
    if std::env::var_os("PROBITY_WRITE").is_some() {
        std::fs::write(root().join(RECORDED), now).expect("written");
    } else {
        assert!(
            now == recorded,
            "the style has improved: lower the numbers in {RECORDED} with \
             `PROBITY_WRITE=1 tests/run style`"
        );
    }
}

#[test]
fn string_errors_are_counted() {
    for (code, count) in [
        ("fn f() -> Result<(), String> {}", 1),
        ("fn f() -> std::result::Result<(u8, Vec<u8>), String> {}", 1),
        ("fn f() -> Result<\n    Box<dyn Fn(u8) -> u8>,\n    String,\n> {}", 1),
        ("all.collect::<Result<Vec<Result<u8, String>>, String>>()", 2),
        ("Result::<u8, String>::Ok(1)", 1),
        ("fn f() -> Result<String, Error> {}", 0),
        ("fn f() -> io::Result<String> {}", 0),
        ("fn f() -> Result<BTreeMap<u8, String>, (Place, String)> {}", 0),
        ("fn f() -> RunResult<u8, String> {}", 0),
    ] {
        assert_eq!(count_string_errors(code), count, "{code}");
    }
}

#[test]
fn boolean_parameters_are_counted() {
    for (code, count) in [
        ("fn f(a: bool) {}", 1),
        ("pub async fn f(\n    &self,\n    mut a: bool,\n    b: u8,\n    _: bool,\n) {}", 2),
        ("fn f<F: Fn(u8) -> Vec<u8>>(read: F, a: bool);", 1),
        ("fn f(test: impl Fn(u8, bool) -> bool) -> bool {}", 0),
        ("fn f(a: Option<bool>, b: &mut bool, c: (u8, bool)) {}", 0),
        ("struct S { a: bool, f: fn(bool) }", 0),
        ("fn f() { let g = |a: bool| a; }", 0),
    ] {
        assert_eq!(count_boolean_parameters(code), count, "{code}");
    }
}
