//! Decodes escape sequences such as `%4B`, `&#75;` and `\u004b`, so that secrets can be found in
//! the decoded text.
//!
//! When a target sends a secret back, it may write any character as an escape sequence. There are
//! too many combinations to search for each one.

use std::ops::Range;

use super::forms::fold;

/// Limit for the layers of nested escapes that are undone. For example, a URL inside JSON inside a
/// log line has several layers. Each layer needs one more search.
const LAYERS_MAX: usize = 4;
/// The named HTML entities that libraries use to escape a text, each with its character.
const ENTITIES: [(&[u8], u8); 5] =
    [(b"&amp;", b'&'), (b"&lt;", b'<'), (b"&gt;", b'>'), (b"&quot;", b'"'), (b"&apos;", b'\'')];

/// A text whose escape sequences, such as `%4B`, have been decoded. Its bytes are also normalised
/// with `forms::fold`, so that a search for secrets ignores case.
pub(super) struct Unescaped {
    pub(super) bytes: Vec<u8>,
    /// For each decoded byte, the range of the original text that it came from. For example, a byte
    /// decoded from `%4B` has a range of three bytes.
    places: Vec<Range<usize>>,
}

impl Unescaped {
    /// Maps the range `part` of the decoded text to its range in the original text. `part` must not
    /// be empty.
    pub(super) fn original(&self, part: &Range<usize>) -> Range<usize> {
        self.places[part.start].start..self.places[part.end - 1].end
    }
}

/// Yields one version of the text for each layer of escapes that is undone. Yields nothing if the
/// text has no escapes.
pub(super) fn layers(folded: &[u8]) -> impl Iterator<Item = Unescaped> {
    let first = unescape(folded, Range::clone);
    std::iter::successors(first, |last| unescape(&last.bytes, |part| last.original(part)))
        .take(LAYERS_MAX)
}

/// Decodes one layer of escapes, such as `%4B`, in `text`. Returns `None` if it finds no escapes.
///
/// `text` may itself be the result of an earlier decoding. The callback `original` says where a
/// range of `text` was before any decoding.
fn unescape(text: &[u8], original: impl Fn(&Range<usize>) -> Range<usize>) -> Option<Unescaped> {
    if !text.iter().any(|byte| matches!(byte, b'%' | b'&' | b'\\')) {
        return None;
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut places = Vec::with_capacity(text.len());
    let mut at = 0;
    while at < text.len() {
        let rest = &text[at..];
        let mut buffer = [0; 4];
        let (plain, length) = if let Some((byte, length)) = escaped_byte(rest) {
            buffer[0] = byte;
            (&buffer[..1], length)
        } else if let Some((character, length)) = escaped_character(rest) {
            (character.encode_utf8(&mut buffer).as_bytes(), length)
        } else {
            (&rest[..1], 1)
        };
        bytes.extend(plain.iter().copied().map(fold));
        places.resize(bytes.len(), original(&(at..at + length)));
        at += length;
    }
    // An escape is longer than its character, so a shorter result means that one was undone.
    (bytes.len() < text.len()).then_some(Unescaped { bytes, places })
}

/// Decodes the escape at the beginning of a text that `fold` has normalised. Returns the decoded
/// byte and the length of the escape.
fn escaped_byte(text: &[u8]) -> Option<(u8, usize)> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let byte = |high, low| u8::try_from(digit(high)? << 4 | digit(low)?).ok();
    match *text {
        [b'%', high, low, ..] => Some((byte(high, low)?, 3)),
        [b'\\', b'x', high, low, ..] => Some((byte(high, low)?, 4)),
        [b'\\', b'n', ..] => Some((b'\n', 2)),
        [b'\\', b'r', ..] => Some((b'\r', 2)),
        [b'\\', b't', ..] => Some((b'\t', 2)),
        [b'\\', plain @ (b'\\' | b'"' | b'\'' | b'/'), ..] => Some((plain, 2)),
        [b'&', ..] => {
            let (name, plain) = ENTITIES.iter().find(|(name, _)| text.starts_with(name))?;
            Some((*plain, name.len()))
        }
        _ => None,
    }
}

/// Decodes a Unicode escape sequence, such as `&#75;` or `\u004b`, at the start of `text`. Returns
/// the character and the length of the sequence in bytes. [`escaped_byte`] handles the other kinds
/// of escape sequence.
fn escaped_character(text: &[u8]) -> Option<(char, usize)> {
    let (prefix, radix, digits_max, end): (usize, u32, usize, &[u8]) = match text {
        [b'&', b'#', b'x', ..] => (3, 16, usize::MAX, b";"),
        [b'&', b'#', ..] => (2, 10, usize::MAX, b";"),
        [b'\\', b'u', b'{', ..] => (3, 16, 6, b"}"),
        [b'\\', b'u', ..] => (2, 16, 4, b""),
        _ => return None,
    };
    let digits = text[prefix..].iter().take(digits_max);
    let (number, count) = digits
        .map_while(|byte| char::from(*byte).to_digit(radix))
        .fold((0u32, 0), |(n, count), digit| {
            (n.saturating_mul(radix).saturating_add(digit), count + 1)
        });
    let Some(character) = char::from_u32(number).filter(|_| count > 0) else {
        return surrogate_pair(text);
    };
    let length = prefix + count;
    // Browsers accept a number without its semicolon.
    let end = if text[length..].starts_with(end) { end.len() } else { 0 };
    Some((character, length + end))
}

/// A character that JSON escapes in two parts, such as an emoji: `\ud83d\ude00`.
fn surrogate_pair(text: &[u8]) -> Option<(char, usize)> {
    let half = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    let character = char::decode_utf16([half(0)?, half(6)?]).next()?.ok()?;
    Some((character, 12))
}
