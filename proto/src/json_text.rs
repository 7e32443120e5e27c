//! Edits the strings in a JSON document, and leaves all other bytes as they are.
//!
//! Coordinators use this module to fill in the `$(...)` placeholders in a probe's JSON body. All
//! coordinators must get exactly the same bytes (rule R3). A JSON library cannot guarantee that: it
//! rewrites numbers, and the digits depend on its Cargo features.

/// The characters that have a short escape in JSON. For example, the pair `('\n', 'n')` means that
/// a newline is written as `\n`. Other control characters are written in the form `\u001f`.
const ESCAPES: [(char, char); 7] = [
    ('"', '"'),
    ('\\', '\\'),
    ('\u{8}', 'b'),
    ('\u{c}', 'f'),
    ('\n', 'n'),
    ('\r', 'r'),
    ('\t', 't'),
];

/// Applies `change` to each string value that contains `part`, and returns the new JSON document.
/// Object keys are not changed. `document` must be compact, with no spaces between its tokens. The
/// documents in a parsed probe have this form.
pub(crate) fn change_strings<E: From<&'static str>>(
    document: &str,
    part: &str,
    mut change: impl FnMut(&str) -> Result<String, E>,
) -> Result<String, E> {
    let mut out = String::with_capacity(document.len());
    let mut rest = document;
    while let Some(start) = rest.find('"') {
        let (before, string) = rest.split_at(start + 1);
        let end = string_end(string).ok_or("invalid JSON: unterminated string")?;
        let (string, after) = string.split_at(end);
        out.push_str(before);
        if after.starts_with("\":") || !string.contains(part) {
            out.push_str(string);
        } else {
            escape(&change(&unescaped(string))?, &mut out);
        }
        out.push('"');
        rest = &after[1..];
    }
    out.push_str(rest);
    Ok(out)
}

/// Returns the byte index of the closing quote of a JSON string. `text` starts just after the
/// opening quote. Returns `None` if the string is never closed.
fn string_end(text: &str) -> Option<usize> {
    let mut escaped = false;
    text.bytes().position(|byte| {
        let ends = byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        ends
    })
}

fn unescaped(string: &str) -> String {
    let mut text = String::with_capacity(string.len());
    let mut chars = string.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            text.push(c);
            continue;
        }
        match chars.next() {
            // The documents in a parsed probe use this form only for control characters.
            Some('u') => {
                let digits: String = chars.by_ref().take(4).collect();
                text.extend(u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32));
            }
            Some(letter) => {
                let escape = ESCAPES.iter().find(|(_, l)| *l == letter);
                text.push(escape.map_or(letter, |(c, _)| *c));
            }
            None => {}
        }
    }
    text
}

fn escape(text: &str, out: &mut String) {
    for c in text.chars() {
        match ESCAPES.iter().find(|(special, _)| *special == c) {
            Some((_, letter)) => out.extend(['\\', *letter]),
            None if c < ' ' => out.push_str(&format!("\\u{:04x}", c as u32)),
            None => out.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_string_values_are_changed() {
        let document =
            r#"{"a":["x",0.1,1e300,-0.0,true,null],"b":{"x":"x"},"c":12345678901234567890}"#;

        let changed = change_strings::<String>(document, "", |text| Ok(format!("{text}y")));

        let expected =
            r#"{"a":["xy",0.1,1e300,-0.0,true,null],"b":{"x":"xy"},"c":12345678901234567890}"#;
        assert_eq!(changed.as_deref(), Ok(expected));
        assert_eq!(
            change_strings::<String>(r#"["x","$x"]"#, "$", |_| Ok("z".to_owned())).as_deref(),
            Ok(r#"["x","z"]"#)
        );
    }

    #[test]
    fn strings_are_decoded_and_escaped() {
        let document = r#"{"k\"":"\"\\\b\f\n\r\t\u0000\u001f/ü€😀"}"#;
        let mut seen = String::new();

        let changed = change_strings::<String>(document, "", |text| {
            seen = text.to_owned();
            Ok(seen.clone())
        });

        assert_eq!(seen, "\"\\\u{8}\u{c}\n\r\t\0\u{1f}/ü€😀");
        assert_eq!(changed.as_deref(), Ok(document));
    }

    #[test]
    fn error_stops_the_change() {
        let wrong =
            change_strings::<String>(r#"["a","b"]"#, "", |text| Err(format!("{text} is wrong")));
        let cut = change_strings::<String>(r#"["a"#, "", |text| Ok(text.to_owned()));

        assert_eq!(wrong, Err("a is wrong".to_owned()));
        assert!(cut.is_err_and(|message| message.starts_with("invalid JSON")));
    }
}
