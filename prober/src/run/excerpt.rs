//! Makes the excerpt of a response's body that notifications show.

use probity_proto::text::shorten;
use probity_resources::proposal::{page_texts, page_title};
use probity_rpc::redact::Redactor;

/// Length limit for an excerpt. Each stored bad run has one.
const CHARS_MAX: usize = 200;
const TITLE_CHARS_MAX: usize = 60;

/// Returns the start of a body as one line, without secrets and HTML. A binary body gives nothing.
pub(super) fn of(body_start: String, hidden: &Redactor) -> String {
    if body_start.is_empty() || body_start.contains('\0') {
        return String::new();
    }
    // Secrets go first, because they are harder to find in a changed or shortened text.
    let mut text = hidden.text(body_start);
    if is_html(&text) {
        // Without its tags and entities, the text can show a further secret.
        text = hidden.text(shown_text(&text));
    }
    shorten(&one_line(&text), CHARS_MAX)
}

/// The title of an HTML page. It can still contain secrets.
pub(crate) fn title(page: &str) -> Option<String> {
    if !is_html(page) {
        return None;
    }
    Some(shorten(&decoded(page_title(page)?), TITLE_CHARS_MAX)).filter(|title| !title.is_empty())
}

fn is_html(body: &str) -> bool {
    const TAGS: [&str; 7] = ["<!doctype html", "<html", "<head", "<title", "<body", "<h1", "<p>"];
    let body = body.trim_start_matches('\u{feff}').trim_start().to_ascii_lowercase();
    body.starts_with('<') && TAGS.iter().any(|tag| body.contains(tag))
}

/// The title and the text of a page. Most error pages repeat their title as a heading.
fn shown_text(page: &str) -> String {
    let title = decoded(page_title(page).unwrap_or_default());
    let text = decoded(&Vec::from_iter(page_texts(page)).join(" "));
    if text.is_empty() {
        title
    } else if text.starts_with(&title) {
        text
    } else {
        format!("{title}: {text}")
    }
}

/// A text of an HTML page as a browser shows it.
pub(crate) fn decoded(html: &str) -> String {
    one_line(&html_escape::decode_html_entities(html))
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Shortens lines to `bytes_max` bytes. Their start and their end stay, because a plugin begins
/// with what failed, and a script ends with it.
pub(crate) fn of_lines(text: &str, bytes_max: usize) -> String {
    const GAP: &str = "\n…\n";
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let half = bytes_max.saturating_sub(GAP.len()) / 2;
    let start = &text[..text.floor_char_boundary(half)];
    let end = &text[text.ceil_char_boundary(text.len() - half)..];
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
            ("<h1>\r\n  no\tdatabase\n".to_owned(), "no database"),
            ("<title>502</title><style>a{}</style><h1>502</h1>nginx".to_owned(), "502 nginx"),
            (
                "<!DOCTYPE html><title>A &amp; B</title><p>Back at 6<a hr".to_owned(),
                "A & B: Back at 6",
            ),
            ("<p>key &#75;9vTq2LmXw81</p>".to_owned(), "key [secret]"),
            ("<Code>NoSuchKey</Code>".to_owned(), "<Code>NoSuchKey</Code>"),
            ("bad key K9vTq2LmXw81!".to_owned(), "bad key [secret]!"),
            ("cut at K9vT\u{2026}".to_owned(), "cut at [secret]\u{2026}"),
            ("db: user=app password=x1y".to_owned(), "db: user=app password=[secret]"),
            ("<p><b>DB_PASSWORD</b><i>x1y</i>".to_owned(), "DB_PASSWORD [secret]"),
            ("PNG\0".to_owned(), ""),
        ] {
            assert_eq!(of(body, &hidden), excerpt);
        }
        let long = of(format!("{}K9vTq2LmXw81 and more", "x".repeat(195)), &hidden);
        assert!(long.chars().count() <= CHARS_MAX && !long.contains("K9"), "{long}");
    }
}
