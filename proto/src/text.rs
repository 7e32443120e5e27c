//! Makes untrusted text safe to display. Such text comes from targets, inventories, probers and
//! files.
//!
//! Terminals act on control characters. In addition, some Unicode characters change the direction
//! of text wherever it is displayed. [`printable`] replaces both kinds with escape sequences.

use std::borrow::Cow;

/// Whether a character is "active": it acts on the display instead of showing a symbol. Examples
/// are a line break, a terminal's escape character, and a Unicode mark that reverses the direction
/// of text.
pub fn is_active(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            // Soft hyphen; Arabic letter mark; Mongolian vowel separator.
            '\u{ad}' | '\u{61c}' | '\u{180e}'
            // Zero-width space and direction marks; embeddings and overrides; invisible operators
            // and isolates. The two joiners (U+200C, U+200D) are not escaped, because Persian and
            // emoji need them.
            | '\u{200b}' | '\u{200e}'..='\u{200f}' | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            // Separators of lines and paragraphs.
            | '\u{2028}' | '\u{2029}'
            // Byte order mark; annotations; tags.
            | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}'
        )
}

/// Makes `text` safe to print as a single line. Control characters and invisible formatting
/// characters (see `is_active`) are replaced with escapes, such as `\n`, `\u{1b}` and `\u{202e}`.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_active) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if is_active(c) {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
    }
    Cow::Owned(out)
}

/// Like `printable`, for text with several lines. Line ends are kept.
pub fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// Makes JSON text safe to print on a terminal. serde_json leaves some control characters
/// unescaped, such as the mark that reverses the direction of text. This function writes them as
/// `\uXXXX`. They only occur inside strings, so the JSON keeps its meaning.
pub fn json_safe(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if c == '\n' || !is_active(c) && !matches!(c, '\u{fffe}' | '\u{ffff}') {
            out.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            out.push_str(&format!("\\u{unit:04x}"));
        }
    }
    out
}

/// Cuts a text to `max` characters, at the end of a word if possible. An ellipsis shows that
/// something is missing.
///
/// The length is counted in UTF-16 units, as many receivers count it. An emoji has two units.
pub fn shorten(text: &str, max: usize) -> String {
    let mut length = 0;
    // Where the text is cut: at the first character that leaves no room for the ellipsis.
    let mut end = None;
    for (at, c) in text.char_indices() {
        length += c.len_utf16();
        if length >= max && end.is_none() {
            end = Some(at);
        }
        if length > max {
            let kept = &text[..end.unwrap_or(at)];
            return if max == 0 {
                String::new()
            } else {
                format!("{}\u{2026}", whole_words(kept, text))
            };
        }
    }
    text.to_owned()
}

/// Whether a character is displayed as a part of the one before it: accents, joined emoji, variants
/// and skin colors.
fn is_joined(c: char) -> bool {
    matches!(
        c,
        '\u{300}'..='\u{36f}'
            | '\u{200d}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{1f3fb}'..='\u{1f3ff}'
    )
}

/// Shortens `kept`, a prefix of `text`, so that it does not end in the middle of a word.
///
/// If that would remove more than about half of `kept`, the function cuts inside the word instead.
/// Even then, it does not split these symbols:
///
/// - a letter with its accent
/// - an emoji with its skin tone
/// - emojis linked by a zero-width joiner
fn whole_words<'t>(kept: &'t str, text: &str) -> &'t str {
    let rest = &text[kept.len()..];
    if rest.starts_with(char::is_whitespace) {
        return kept.trim_end();
    }
    if let Some(space) = kept.rfind(char::is_whitespace)
        && space >= kept.len() / 2
    {
        return kept[..space].trim_end();
    }
    let mut end = kept.len();
    while text[end..].starts_with(is_joined) || text[..end].ends_with('\u{200d}') {
        end = text[..end].char_indices().next_back().map_or(0, |(at, _)| at);
    }
    &kept[..end]
}

/// Names a group of an SLO by its labels: `route=/cart`.
pub fn group_words(labels: &std::collections::BTreeMap<String, String>) -> String {
    if labels.is_empty() {
        return "all other groups".to_owned();
    }
    let pair = |(name, value): (&String, &String)| match value.as_str() {
        "" => format!("no {name}"),
        value => format!("{name}={}", printable(value)),
    };
    labels.iter().map(pair).collect::<Vec<_>>().join(", ")
}

/// Quotes a word of a command that a person pastes into a shell, if it needs quotes.
pub fn shell_word(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:@,=".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Counts both kinds of bad runs: `36 runs failed and 14 were slow`.
pub fn failed_and_slow(failed: u64, slow: u64) -> String {
    let noun = if failed == 1 { "run" } else { "runs" };
    let verb = if slow == 1 { "was" } else { "were" };
    format!("{failed} {noun} failed and {slow} {verb} slow")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_at_a_word() {
        for (text, max, cut) in [
            ("\u{fc}ber", 4, "\u{fc}ber"),
            ("\u{fc}bers", 4, "\u{fc}be\u{2026}"),
            ("checkout is failing: 62 %", 21, "checkout is failing:\u{2026}"),
            ("checkout is failing: 62 %", 20, "checkout is\u{2026}"),
            ("checkout is failing", 12, "checkout is\u{2026}"),
            ("a bbbbbbbbbbbbbbbb", 10, "a bbbbbbb\u{2026}"),
            ("\u{1f680}\u{1f680}\u{1f680}", 5, "\u{1f680}\u{1f680}\u{2026}"),
            ("ae\u{301}e\u{301}", 4, "ae\u{301}\u{2026}"),
            ("a\u{1f469}\u{200d}\u{1f680}b", 6, "a\u{2026}"),
            ("abc", 0, ""),
            ("abc", 1, "\u{2026}"),
        ] {
            let short = shorten(text, max);
            assert_eq!(short, cut, "{text} {max}");
            assert!(short.encode_utf16().count() <= max);
        }
    }

    #[test]
    fn only_active_characters_are_escaped() {
        for (text, shown) in [
            ("Köln 東京 🚀 a\\b \"c\"", "Köln 東京 🚀 a\\b \"c\""),
            ("\u{1b}[31mred\u{1b}[0m", "\\u{1b}[31mred\\u{1b}[0m"),
            ("\u{9b}31m", "\\u{9b}31m"),
            ("title\u{1b}]0;x\u{7}", "title\\u{1b}]0;x\\u{7}"),
            ("a\r\nb\tc\0", "a\\r\\nb\\tc\\u{0}"),
            ("user\u{202e}gpj.exe", "user\\u{202e}gpj.exe"),
            ("a\u{2066}b\u{2069}", "a\\u{2066}b\\u{2069}"),
            ("a\u{200b}b\u{2028}c\u{7f}", "a\\u{200b}b\\u{2028}c\\u{7f}"),
        ] {
            assert_eq!(printable(text), shown);
            assert_eq!(printable(shown), shown, "what was escaped is left alone");
        }
        assert_eq!(printable_lines("one\ntwo\u{1b}\n"), "one\ntwo\\u{1b}\n");
    }
}
