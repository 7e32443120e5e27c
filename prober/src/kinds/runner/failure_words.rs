//! Finds the words for a failed test in Playwright's error, whose first line is often only
//! `expect(received).toBe(expected)`. The caller has hidden the secrets in all texts.

use probity_proto::text::shorten;
use probity_runner::TestFailure;

/// In a message, two titles, two values and what else was seen must fit into a row.
const BRIEF_LENGTH_MAX: usize = 44;
const ERROR_LENGTH_MAX: usize = 100;
const LINE_LENGTH_MAX: usize = 200;

fn first_line(text: &str, length_max: usize) -> String {
    shorten(text.trim().lines().next().unwrap_or_default(), length_max)
}

/// Names the test and the step.
pub(super) fn place(TestFailure { test, step, .. }: &TestFailure) -> String {
    let brief = |title| first_line(title, BRIEF_LENGTH_MAX);
    if test.is_empty() {
        format!("step \"{}\"", brief(step))
    } else if test == step {
        format!("test \"{}\"", brief(test))
    } else {
        format!("test \"{}\", step \"{}\"", brief(test), brief(step))
    }
}

/// The expected and the received value, or else the start of the error.
pub(super) fn cause(error: &str) -> String {
    let values = values(error).map(|(word, v)| format!("{word} {}", shorten(&v, BRIEF_LENGTH_MAX)));
    let values: Vec<_> = values.collect();
    if values.len() == 2 {
        return values.join(", ");
    }
    let start = first_line(error.trim_start_matches("Error: "), ERROR_LENGTH_MAX);
    [vec![start.trim_end_matches('.').to_owned()], values].concat().join(": ")
}

/// The same with more room, and with the project and the locator.
pub(super) fn lines(failure: &TestFailure) -> Vec<String> {
    let error = &failure.error;
    let named = [
        ("project", failure.project.as_str()),
        ("test", &failure.test),
        ("step", if failure.step == failure.test { "" } else { &failure.step }),
        ("error", error.trim_start_matches("Error: ")),
        ("locator", labelled(error, "Locator").unwrap_or_default()),
    ];
    let all = named.map(|(word, text)| (word, text.to_owned())).into_iter().chain(values(error));
    all.filter(|(_, text)| !text.is_empty())
        .map(|(word, text)| format!("{word}: {}", first_line(&text, LINE_LENGTH_MAX)))
        .collect()
}

/// The lines in which the first failed assertion compares its values.
fn comparison(error: &str) -> impl Iterator<Item = &str> {
    let is_end = |line: &str| line.starts_with("Call log:") || line.starts_with("Error: expect(");
    error
        .lines()
        .skip_while(|line| !line.contains("expect("))
        .skip(1)
        .take_while(move |line| !is_end(line))
}

/// The text after a label such as `Expected:` or `Expected substring:`.
fn labelled<'e>(error: &'e str, word: &str) -> Option<&'e str> {
    let pairs = comparison(error).filter_map(|line| line.strip_prefix(word)?.split_once(':'));
    // `toHaveProperty` names its path before its value.
    pairs.min_by_key(|(label, _)| *label == " path").map(|(_, text)| text.trim())
}

/// One side of the difference between two objects or long texts.
fn side(error: &str, sign: char) -> Option<String> {
    let mut lines = comparison(error);
    lines.find(|line| line.starts_with("+ Received"))?;
    let own: Vec<_> = lines.filter_map(|line| Some(line.strip_prefix(sign)?.trim())).collect();
    Some(if own.is_empty() { "nothing".into() } else { own.join(" ").trim_end_matches(',').into() })
}

fn values(error: &str) -> impl Iterator<Item = (&'static str, String)> {
    let value = |word, sign| side(error, sign).or_else(|| labelled(error, word).map(str::to_owned));
    let is_missing = comparison(error).any(|line| line == "Error: element(s) not found");
    // `toBeOK` has the status only in its call log.
    let status = error.lines().filter_map(|line| line.trim().strip_prefix("- ← ")).next_back();
    let other = if is_missing { Some("no such element") } else { status };
    let received = value("Received", '+').or(other.map(str::to_owned));
    let both = [("expected", value("Expected", '-')), ("received", received)];
    both.into_iter().filter_map(|(word, value)| Some((word, value?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_has_the_values_of_the_first_assertion() {
        for (rest, expected) in [
            ("Expected: 200\nReceived: 503", "expected 200, received 503"),
            (
                "Expected substring: \"a\"\nReceived string:  \"b\"",
                "expected \"a\", received \"b\"",
            ),
            ("Expected: 1\nError: element(s) not found", "expected 1, received no such element"),
            (
                "- Expected - 1\n+ Received + 1\n {\n-  a: 1,\n+  a: 2,",
                "expected a: 1, received a: 2",
            ),
            ("Received: false\nError: expect(b)\nExpected: 1", "expect(a): received false"),
            ("Call log:\n  - ← 502 Bad Gateway", "expect(a): received 502 Bad Gateway"),
            ("", "expect(a)"),
        ] {
            assert_eq!(cause(&format!("Error: expect(a)\n\n{rest}")), expected);
        }
    }
}
