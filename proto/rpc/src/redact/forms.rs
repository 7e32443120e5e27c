//! Lists the forms in which a secret can appear in a text, so that each form can be redacted.
//!
//! A secret can appear as plain text, in base64 or in hexadecimal. It can also be escaped for JSON,
//! HTML, a URL or debug output.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use data_encoding::HEXLOWER;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

/// A message may contain only a fragment of a secret. The fragment is redacted if it has at least
/// this many bytes.
pub(super) const PART_BYTES: usize = 8;
/// Only the first 64 KiB of a secret are redacted from messages. In practice, a longer secret is a
/// file that a probe sends as a request body.
const VALUE_BYTES_MAX: usize = 64 << 10;
/// Secrets of up to this many bytes are searched for in all encodings. A longer secret is only
/// found as plain text and in JSON, because each encoding takes memory.
const ENCODED_BYTES_MAX: usize = 4 << 10;
/// Limit for the number of values that are extracted from one secret. For example, if the secret is
/// a JSON document, the value of each field is redacted as a separate secret.
const INNER_MAX: usize = 64;
/// A part of a URL counts as a word, not a secret, if it is shorter than this and has only
/// lower-case letters, `-`, `_` and `.`.
const WORD_BYTES_MAX: usize = 16;
/// A secret can contain smaller values, such as `abcd` in the cookie `session=abcd`. A value with
/// at least this many bytes is redacted even when it appears without the rest of the secret.
const INNER_BYTES_MIN: usize = 4;

/// All characters that a URL escapes (RFC 3986, section 2.3).
const URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Normalises a byte, so that a search ignores case and treats both base64 alphabets as equal.
pub(super) fn fold(byte: u8) -> u8 {
    match byte {
        b'-' => b'+',
        b'_' => b'/',
        other => other.to_ascii_lowercase(),
    }
}

/// Each window of [`PART_BYTES`] bytes in a text, as (position, hash).
pub(super) fn grams(folded: &[u8]) -> impl Iterator<Item = (usize, u32)> {
    folded.windows(PART_BYTES).enumerate().map(|(at, part)| {
        let number = part.iter().fold(0u64, |n, byte| n << 8 | u64::from(*byte));
        // Fibonacci hashing: the upper bits depend on all bytes.
        (at, (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32)
    })
}

/// All encodings of a value, normalised by `fold` and without duplicates.
pub(super) fn of(value: &str) -> Vec<Vec<u8>> {
    let value = &value[..value.floor_char_boundary(VALUE_BYTES_MAX)];
    let mut forms: Vec<Vec<u8>> = Vec::new();
    for secret in secrets_in(value) {
        let escaped = |text: &str| text[1..text.len() - 1].to_owned();
        let mut encoded = vec![escaped(&Value::from(secret.as_str()).to_string()), secret.clone()];
        if secret.len() <= ENCODED_BYTES_MAX {
            encoded.extend(encodings(&secret));
        }
        forms.extend(encoded.iter().map(|text| text.bytes().map(fold).collect()));
    }
    forms.retain(|form| !form.is_empty());
    forms.sort_unstable();
    forms.dedup();
    forms
}

fn encodings(secret: &str) -> Vec<String> {
    let debug = format!("{secret:?}");
    let mut encoded = vec![
        debug[1..debug.len() - 1].to_owned(),
        utf8_percent_encode(secret, URL).to_string(),
        utf8_percent_encode(secret, URL).to_string().replace("%20", "+"),
        html_escape::encode_double_quoted_attribute(secret).into_owned(),
    ];
    if secret.len() >= INNER_BYTES_MIN {
        encoded.push(HEXLOWER.encode(secret.as_bytes()));
        encoded.extend((0..3).map(|shift| base64_after(secret, shift)));
    }
    encoded
}

/// Encodes `secret` as it appears inside a longer base64 text, where `shift` bytes come before it.
/// The first and last base64 characters can contain bits of the neighbouring bytes. If they do,
/// they are left out.
fn base64_after(secret: &str, shift: usize) -> String {
    let bytes = [&[0; 2][..shift], secret.as_bytes()].concat();
    let text = STANDARD_NO_PAD.encode(&bytes);
    let whole = bytes.len() * 8 / 6;
    text[(shift * 8).div_ceil(6)..whole].to_owned()
}

/// Extracts the parts of a value that must be hidden. Leaves out the BEGIN and END lines of a PEM
/// file, the keys of a JSON document and the host of a URL. These are not secret, and messages need
/// to show them.
fn secrets_in(value: &str) -> Vec<String> {
    if value.contains("-----BEGIN ") {
        let lines: Vec<&str> = value.lines().filter(|line| !line.starts_with("-----")).collect();
        return vec![lines.join("\n")];
    }
    if let Some((_, rest)) =
        value.split_once("://").filter(|_| !value.contains(char::is_whitespace))
    {
        return of_url(rest);
    }
    if value.starts_with(['{', '['])
        && let Ok(document) = serde_json::from_str::<Value>(value)
    {
        let mut found = Vec::new();
        leaves(&document, &mut found);
        return found;
    }
    // Cookies and forms contain values: `session=abc; theme=dark`.
    let inner = value
        .split(['&', ';', ','])
        .filter_map(|pair| pair.split_once('=').map(|(_, inner)| inner.trim()))
        .filter(|inner| inner.len() >= INNER_BYTES_MIN)
        .take(INNER_MAX);
    let inner: Vec<String> = inner.map(decoded).collect();
    std::iter::once(value.to_owned()).chain(inner).collect()
}

/// Extracts the secrets of a URL: the user name, the password, and the parts of the path and query
/// that can be secrets. Plain words, such as `services` in the path of a webhook, are left out.
/// Otherwise they would be hidden everywhere in the log.
fn of_url(rest: &str) -> Vec<String> {
    // People write `?` and `#` in passwords without escaping them, and `@` in queries. So such text
    // counts as both.
    let before_path = rest.split_once('/').map_or(rest, |(before, _)| before);
    let credentials = before_path.rsplit_once('@').map_or("", |(credentials, _)| credentials);
    let path = rest.split_once(['/', '?', '#']).map_or("", |(_, path)| path);
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let others = std::iter::once(user).chain(path.split(['/', '?', '&', '=', '#']));
    // A password is a secret even if it is a plain word.
    std::iter::once(password)
        .chain(others.filter(|part| !is_word(part)))
        .filter(|part| part.len() >= INNER_BYTES_MIN)
        .take(INNER_MAX)
        .map(decoded)
        .collect()
}

fn is_word(part: &str) -> bool {
    part.len() < WORD_BYTES_MAX
        && part.bytes().all(|b| b.is_ascii_lowercase() || matches!(b, b'-' | b'_' | b'.'))
}

fn decoded(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn leaves(value: &Value, found: &mut Vec<String>) {
    match value {
        _ if found.len() >= INNER_MAX => {}
        Value::Null | Value::Bool(_) => {}
        Value::Number(number) => {
            let number = number.to_string();
            if number.len() >= INNER_BYTES_MIN {
                found.push(number);
            }
        }
        Value::String(text) => found.push(text.clone()),
        Value::Array(items) => items.iter().for_each(|item| leaves(item, found)),
        Value::Object(fields) => fields.values().for_each(|field| leaves(field, found)),
    }
}
