//! Makes the excerpt of a response's body that notifications show.

use probity_proto::text::shorten;
use probity_rpc::redact::Redactor;

/// Length limit for an excerpt. Each stored bad run has one.
const CHARS_MAX: usize = 200;

/// Returns the start of a body as one line, without secrets. A binary body gives nothing.
pub(super) fn of(body_start: String, hidden: &Redactor) -> String {
    if body_start.is_empty() || body_start.contains('\0') {
        return String::new();
    }
    // Secrets go first, because they are harder to find in a changed or shortened text.
    let text = hidden.text(body_start);
    shorten(&text.split_whitespace().collect::<Vec<_>>().join(" "), CHARS_MAX)
}

/// Shortens lines to `bytes_max` bytes. Their start and their end stay, because a plugin begins
/// with what failed, and a script ends with it.
pub(crate) fn of_lines(text: &str, bytes_max: usize) -> String {
    const GAP: &str = "\n…\n";
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let half = bytes_max.saturating_sub(GAP.len()) / 2;
    let is_boundary = |at: &usize| text.is_char_boundary(*at);
    let start = &text[..(0..=half).rfind(is_boundary).unwrap_or(0)];
    let end = &text[(text.len() - half..text.len()).find(is_boundary).unwrap_or(text.len())..];
    let start = start.rsplit_once('\n').map_or(start, |(whole, _)| whole);
    let end = end.split_once('\n').map_or(end, |(_, whole)| whole);
    [start, GAP, end].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_output_keeps_whole_lines_of_its_start_and_its_end() {
        let text = format!("first\n{}\nlast", "ü".repeat(99));

        assert_eq!(of_lines(&text, 24), "first\n…\nlast");
        assert_eq!(of_lines(&"ü".repeat(99), 11), "ü\n…\nü");
    }

    #[test]
    fn excerpt_is_one_short_line_without_secrets() {
        let hidden = Redactor::default();
        hidden.add("K9vTq2LmXw81");
        for (body, excerpt) in [
            ("<h1>\r\n  no\tdatabase\n".to_owned(), "<h1> no database"),
            ("bad key K9vTq2LmXw81!".to_owned(), "bad key [secret]!"),
            ("cut at K9vT\u{2026}".to_owned(), "cut at [secret]\u{2026}"),
            ("PNG\0".to_owned(), ""),
        ] {
            assert_eq!(of(body, &hidden), excerpt);
        }
        let long = of(format!("{}K9vTq2LmXw81 and more", "x".repeat(195)), &hidden);
        assert!(long.chars().count() <= CHARS_MAX && !long.contains("K9"), "{long}");
    }
}
