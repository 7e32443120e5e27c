//! Shortens texts. The prober hides only whole secrets, so a cut must not leave a part of one.

use std::collections::BTreeMap;

/// A cut removes this much of the last word, which could be a secret in another encoding.
const WORD_BYTES_MAX: usize = 512;

/// Returns at most `bytes_max` bytes of the text, and an ellipsis if there was more.
pub(crate) fn cut(text: &str, bytes_max: usize, secrets: &BTreeMap<String, String>) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let mut kept = &text[..text.floor_char_boundary(bytes_max)];
    let words = kept.trim_end_matches(|c: char| c.is_ascii_graphic() && c != '/');
    if kept.len() - words.len() <= WORD_BYTES_MAX {
        kept = words;
    }
    format!("{}…", trim_secret(kept, 1, secrets))
}

/// Returns at most the last `bytes_max` bytes of a longer text.
pub(crate) fn keep_end<'t>(
    text: &'t str,
    bytes_max: usize,
    secrets: &BTreeMap<String, String>,
) -> &'t str {
    let mut starts = text.len().saturating_sub(bytes_max)..text.len();
    let mut kept = starts.find_map(|at| text.get(at..)).unwrap_or_default();
    let words = kept.trim_start_matches(|c: char| c.is_ascii_graphic());
    if kept.len() - words.len() <= WORD_BYTES_MAX {
        kept = words;
    }
    let ends = || secrets.values().flat_map(|s| s.char_indices().map(|(at, _)| &s[at..]));
    while let Some(length) = ends().filter(|end| kept.starts_with(end)).map(str::len).max() {
        kept = &kept[length..];
    }
    kept
}

/// Like [`cut`], for a text in which Playwright has already shortened some values.
pub(crate) fn cut_again(
    text: &str,
    bytes_max: usize,
    secrets: &BTreeMap<String, String>,
) -> String {
    if secrets.values().any(|secret| secret.contains('…') && text.contains(secret)) {
        return cut(text, bytes_max, secrets);
    }
    let trim = |part: &str| match part.strip_suffix('…') {
        Some(start) => format!("{}…", trim_secret(start, 3, secrets)),
        None => part.to_owned(),
    };
    cut(&text.split_inclusive('…').map(trim).collect::<String>(), bytes_max, secrets)
}

/// Removes the starts of secrets from the end of a text, if they have at least `bytes_min` bytes.
fn trim_secret<'t>(
    mut text: &'t str,
    bytes_min: usize,
    secrets: &BTreeMap<String, String>,
) -> &'t str {
    loop {
        let starts = secrets.values().flat_map(|secret| {
            (bytes_min..=secret.len().min(text.len())).filter_map(|length| secret.get(..length))
        });
        match starts.filter(|start| text.ends_with(start)).map(str::len).max() {
            Some(length) => text = &text[..text.len() - length],
            None => return text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_end_has_no_end_of_a_secret() {
        let secrets = BTreeMap::from([("A".to_owned(), "Zwölf grüne Äpfel".to_owned())]);
        for text in ["Zwölf grüne Äpfel sent", "Zw%C3%B6lf%20gr%C3%BCne%20%C3%84pfel sent"] {
            for bytes_max in 5..text.len() {
                assert_eq!(keep_end(text, bytes_max, &secrets), " sent", "{bytes_max}");
            }
        }
    }

    #[test]
    fn cut_leaves_no_start_of_a_secret() {
        let secrets = BTreeMap::from([("A".to_owned(), "Zwölf grüne Äpfel".to_owned())]);
        for text in ["sent Zwölf grüne Äpfel", "sent Zw%C3%B6lf%20gr%C3%BCne%20%C3%84pfel"] {
            for bytes_max in 5..text.len() {
                assert_eq!(cut(text, bytes_max, &secrets), "sent …", "{bytes_max}");
            }
            assert_eq!(cut(text, text.len(), &secrets), text);
        }
        assert_eq!(cut_again("<a title=Zwölf gr…>", 100, &secrets), "<a title=…>");
    }
}
