//! Lists the errors of the other probes of an incident, below the details of its first alert.
//!
//! Probes with the same error share a line. If the receiver's limit is tight, the details keep half
//! of the room. The errors are shortened next, and the last ones are left out.

use probity_proto::text::{printable, shorten};
use probity_proto::v1::Observed;

const HEADING: &str = "Also affected:";
/// With the facts of the first alert, Teams shows this many more lines.
const LINES_MAX: usize = 12;
const ERROR_CHARS_MAX: usize = 160;
/// A shorter error says too little.
const ERROR_CHARS_MIN: usize = 40;

/// What the latest bad run has reported.
pub(super) fn error_of(observed: Option<&Observed>) -> String {
    let Some(observed) = observed.filter(|observed| !observed.reasons.is_empty()) else {
        return String::new();
    };
    match observed.run.as_ref().filter(|run| !run.message.is_empty()) {
        Some(run) => printable(&run.message).into_owned(),
        None => Vec::from_iter(observed.reasons().map(|reason| reason.label())).join(", "),
    }
}

fn length(text: &str) -> usize {
    text.encode_utf16().count()
}

/// Appends the names and errors of `others` to `details`, in at most `chars_max` characters.
pub(super) fn append(details: &str, others: &[(String, String)], chars_max: usize) -> String {
    let mut groups: Vec<(Vec<&str>, &str)> = Vec::new();
    for (name, error) in others {
        match groups.iter_mut().find(|(_, known)| known == error) {
            Some((names, _)) => names.push(name),
            None => groups.push((vec![name], error)),
        }
    }
    let room = chars_max - length(details).min(chars_max / 2) - "\n".len();
    let all = groups.len().min(LINES_MAX);
    let shorter = (ERROR_CHARS_MIN..=ERROR_CHARS_MAX).rev().step_by(20).map(|chars| (all, chars));
    let fewer = (0..all).rev().map(|lines| (lines, ERROR_CHARS_MIN));
    let mut lists = shorter.chain(fewer).map(|(lines, chars)| list(&groups, lines, chars));
    let list = lists.find(|list| length(list) <= room).unwrap_or_else(|| {
        let count = format!(" ({} in all)", others.len());
        shorten(&list(&groups, 0, 0), room - count.len()) + &count
    });
    let details = shorten(details, chars_max - length(&list) - "\n".len());
    format!("{details}\n{list}").trim_start().to_owned()
}

/// Gives a line to the first `lines` groups, and only names the others.
fn list(groups: &[(Vec<&str>, &str)], lines: usize, error_chars: usize) -> String {
    let (described, rest) = groups.split_at(lines);
    let mut text = HEADING.to_owned();
    for (names, error) in described {
        text += &format!("\n\u{2022} {}", names.join(", "));
        if !error.is_empty() {
            text += &format!(": {}", shorten(error, error_chars));
        }
    }
    let rest = Vec::from_iter(rest.iter().flat_map(|(names, _)| names).copied());
    if !rest.is_empty() {
        text += &format!("\n\u{2022} {}", rest.join(", "));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn others(count: usize, error: impl Fn(usize) -> String) -> Vec<(String, String)> {
        (0..count).map(|n| (format!("probe-{n}"), error(n))).collect()
    }

    #[test]
    fn probes_with_the_same_error_share_a_line() {
        let others = others(3, |n| ["refused", "disk full"][n % 2].to_owned());

        assert_eq!(
            append("Since: 13:31", &others, 700),
            "Since: 13:31\nAlso affected:\n\u{2022} probe-0, probe-2: refused\n\u{2022} probe-1: \
             disk full"
        );
    }

    #[test]
    fn text_stays_within_its_limit_and_keeps_the_start_of_the_details() {
        let details = "detail ".repeat(1_000);
        for (count, chars_max, last) in [
            (5, 700, "probe-4: 4 error"),
            (12, 3_200, "probe-11: 11 error"),
            (100, 3_200, "probe-99"),
            (100, 700, "(100 in all)"),
        ] {
            let others = others(count, |n| format!("{n} {}", "error \u{1f525} ".repeat(50)));

            let text = append(&details, &others, chars_max);

            assert!(length(&text) <= chars_max, "{text}");
            assert!(text.starts_with(&details[..chars_max / 3]), "{text}");
            assert!(text.contains(last), "{last}: {text}");
        }
    }
}
