//! Matches regular expressions against bytes as Go does. For Go, each byte that is not valid UTF-8
//! is the character U+FFFD, so `.` matches it. The syntax was translated when the file was read.

use std::borrow::Cow;

use regex::bytes::Regex;

/// Replaces each invalid byte by U+FFFD.
pub(super) fn as_text(bytes: &[u8]) -> Cow<'_, [u8]> {
    if std::str::from_utf8(bytes).is_ok() {
        return Cow::Borrowed(bytes);
    }
    let mut text = String::with_capacity(bytes.len() + bytes.len() / 8);
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    Cow::Owned(text.into_bytes())
}

/// Converts an offset in the result of [`as_text`] to the offset in `bytes`.
fn original_offset(bytes: &[u8], mut rest: usize) -> usize {
    let replacement_bytes = char::REPLACEMENT_CHARACTER.len_utf8();
    let mut offset = 0;
    for chunk in bytes.utf8_chunks() {
        let valid = chunk.valid().len().min(rest);
        let invalid = chunk.invalid().len().min((rest - valid) / replacement_bytes);
        offset += valid + invalid;
        rest -= valid + invalid * replacement_bytes;
        if invalid < chunk.invalid().len() {
            break;
        }
    }
    offset
}

/// The capture groups of a match, with the bytes that the server sent.
pub(super) struct Groups<'g> {
    regex: &'g Regex,
    groups: Vec<&'g [u8]>,
}

impl<'g> Groups<'g> {
    /// Returns `None` if the expression does not match.
    pub(super) fn find(regex: &'g Regex, bytes: &'g [u8]) -> Option<Groups<'g>> {
        let text = as_text(bytes);
        let at = |offset| original_offset(bytes, offset);
        let found = regex.captures(&text)?;
        let groups =
            found.iter().map(|g| g.map_or(&[][..], |g| &bytes[at(g.start())..at(g.end())]));
        Some(Groups { regex, groups: groups.collect() })
    }

    /// Replaces `$1`, `${1}`, `$name` and `$$`. Any other `$` stays.
    pub(super) fn expand(&self, template: &[u8]) -> Vec<u8> {
        let (mut out, mut rest) = (Vec::new(), template);
        while let Some(at) = rest.iter().position(|byte| *byte == b'$') {
            out.extend_from_slice(&rest[..at]);
            rest = &rest[at + 1..];
            if let Some((name, after)) = reference(rest) {
                out.extend_from_slice(self.named(name).unwrap_or_default());
                rest = after;
            } else {
                out.push(b'$');
                rest = rest.strip_prefix(b"$").unwrap_or(rest);
            }
        }
        out.extend_from_slice(rest);
        out
    }

    fn named(&self, name: &[u8]) -> Option<&[u8]> {
        let name = std::str::from_utf8(name).ok()?;
        let number = name.parse().ok().filter(|_| name == "0" || !name.starts_with('0'));
        let index = number.or_else(|| self.regex.capture_names().position(|n| n == Some(name)))?;
        self.groups.get(index).copied()
    }
}

/// Splits the name off what follows a `$`.
fn reference(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let braced = text.strip_prefix(b"{");
    let text = braced.unwrap_or(text);
    let length = text.iter().take_while(|b| b.is_ascii_alphanumeric() || **b == b'_').count();
    let (name, rest) = text.split_at(length);
    let rest = if braced.is_some() { rest.strip_prefix(b"}")? } else { rest };
    (!name.is_empty()).then_some((name, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_invalid_byte_is_one_replacement_character() {
        for (pattern, bytes, matches) in [
            ("^caf.$", &b"caf\xe9"[..], true),
            ("café", b"caf\xe9", false),
            (r"\x{fffd}", b"caf\xe9", true),
            ("^..$", b"\xe2\x82", true),
        ] {
            let regex = Regex::new(pattern).expect(pattern);
            assert_eq!(regex.is_match(&as_text(bytes)), matches, "{pattern}");
        }
    }

    #[test]
    fn templates_get_the_bytes_that_the_server_sent() {
        let regex = Regex::new("<(.*)> (?P<word>[a-z]+)(!)?").expect("valid");
        let groups = Groups::find(&regex, b"\xff\xc3\xa4<\xfea\xe2\x82> go").expect("a match");
        for (template, expanded) in [
            ("${1}|$word|$3|$9", &b"\xfea\xe2\x82|go||"[..]),
            ("$2x ${2}x $02", b" gox "),
            ("$$2 $ ${2 ${a b} $", b"$2 $ ${2 ${a b} $"),
        ] {
            assert_eq!(groups.expand(template.as_bytes()), expanded, "{template}");
        }
    }
}
