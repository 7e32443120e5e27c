//! Types of fields that several kinds of probe have.

use data_encoding::HEXLOWER_PERMISSIVE;
use probity_proto::lower;
use probity_proto::v1::{Header, SecretHeader};

use crate::define::shape::{Format, Shape, TextShape};
use crate::define::*;
use crate::read::{At, ENTRIES_MAX};
use crate::secret_name::secret_ref;

/// Limit for the steps of one dialogue.
pub(super) const STEPS_MAX: usize = 100;
/// The largest payload of a datagram over IPv4.
const DATAGRAM_BYTES_MAX: usize = 65_507;
/// Limit for expected bytes, so that their pattern stays far below the limit of its memory.
const EXPECTED_BYTES_MAX: usize = 1_024;

/// A text that is by default the address of the probe's target.
pub(super) fn target_or(example: &'static str) -> Type<String> {
    text_like(example).or("$(target.address)")
}

/// Reports an error for each `$(captures.NAME)` in `text` that no earlier step has captured.
pub(super) fn undefined_captures(
    at: &At<'_>,
    text: &str,
    captured: &[String],
    errors: &mut ValidationErrors,
) {
    for reference in lower::references(text) {
        let Some(name) = reference.strip_prefix("captures.") else { continue };
        if !captured.iter().any(|known| known == name) {
            if errors.is_full() {
                errors.count();
                continue;
            }
            let hint = if captured.is_empty() {
                "no earlier request captures a value".to_owned()
            } else {
                format!("captured before: {}", captured.join(", "))
            };
            errors.add(&at.path, at.place(), format!("$({reference}) refers to nothing"), hint);
        }
    }
}

/// Rejects a `$(captures.NAME)` in the `expect` of a step that no earlier step has captured.
pub(super) fn uncaptured_expectations(
    step: &At<'_>,
    captured: &[String],
    errors: &mut ValidationErrors,
) {
    let Some(expect) = step.node.get("expect") else { return };
    for reference in lower::references(&expect.json().to_string()) {
        let Some(name) = reference.strip_prefix("captures.") else { continue };
        if !captured.iter().any(|known| known == name) {
            let (path, place) = step.locate("expect");
            let message = format!("$({reference}) refers to nothing");
            return errors.add_if_new(&path, place, &message, "capture it in an earlier step");
        }
    }
}

/// The bytes of a text.
pub(super) fn text_bytes() -> Type<Vec<u8>> {
    scalar(Shape::Text(TextShape::default()), |text| sized(text.as_bytes().to_vec()))
}

/// Bytes as hexadecimal digits.
pub(super) fn hex_bytes() -> Type<Vec<u8>> {
    parsed(|text| unhex(text).and_then(sized), "00ff")
}

/// Bytes as hexadecimal digits, converted to the regular expression that finds them.
pub(super) fn hex_pattern() -> Type<String> {
    let convert = |text: &str| {
        let bytes = unhex(text)?;
        if !(1..=EXPECTED_BYTES_MAX).contains(&bytes.len()) {
            return Err(format!("has {} bytes (expected 1 to {EXPECTED_BYTES_MAX})", bytes.len()));
        }
        let escapes = Vec::from_iter(bytes.iter().map(|byte| format!(r"\x{byte:02x}")));
        Ok(format!("(?-u){}", escapes.concat()))
    };
    parsed(convert, "00ff")
}

fn sized(bytes: Vec<u8>) -> Result<Vec<u8>, String> {
    if bytes.len() > DATAGRAM_BYTES_MAX {
        Err(format!("{} bytes are too many (expected at most {DATAGRAM_BYTES_MAX})", bytes.len()))
    } else {
        Ok(bytes)
    }
}

/// Parses hexadecimal digits: `de ad be ef` or `deadbeef`.
fn unhex(text: &str) -> Result<Vec<u8>, String> {
    let digits: String = text.split_whitespace().collect();
    HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).map_err(|_| {
        format!("{text:?} is not hexadecimal (expected pairs of 0-9, a-f, for example 00ff)")
    })
}

fields! {
    struct SecretHeaderFields {
        /// The name of the secret that holds the value.
        secret_ref: String = parsed(secret_ref, "web").required(),
        /// Text before the secret, such as "Bearer ".
        prefix: String = text(),
    }
}

enum HeaderValue {
    Plain(String),
    Secret(SecretHeaderFields),
}

/// Headers with names in lower case, whose values are texts or `{secretRef, prefix}`.
pub(crate) fn headers_with_secrets() -> Type<(Vec<Header>, Vec<SecretHeader>)> {
    let keys = Keys {
        pattern: "^[A-Za-z0-9_.-]+$",
        what: "header name",
        hint: "expected a-z, 0-9, -, _ and .",
    };
    let value = either(
        formatted(Format::Any, "shop", visible).map(HeaderValue::Plain),
        object(|f, _| HeaderValue::Secret(f)),
    );
    entries(ENTRIES_MAX, Some(keys), value).map(|mut all| {
        all.iter_mut().for_each(|(name, _)| name.make_ascii_lowercase());
        all.sort_by(|(a, _), (b, _)| a.cmp(b));
        let (mut plain, mut secret) = (Vec::new(), Vec::new());
        for (name, value) in all {
            match value {
                HeaderValue::Plain(value) => plain.push(Header { name, value }),
                HeaderValue::Secret(f) => {
                    secret.push(SecretHeader { name, secret_ref: f.secret_ref, prefix: f.prefix });
                }
            }
        }
        (plain, secret)
    })
}

fn visible(text: &str) -> Result<String, String> {
    if text.chars().all(|c| (' '..='~').contains(&c)) {
        Ok(text.to_owned())
    } else {
        Err(format!("{text:?} is not a valid header value"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hexadecimal_digits_are_decoded() {
        assert_eq!(
            (unhex("00 ff"), unhex("DEad"), unhex("")),
            (Ok(vec![0, 255]), Ok(vec![0xde, 0xad]), Ok(vec![]))
        );
        assert!(unhex("0").is_err() && unhex("0g").is_err() && unhex("é0").is_err());
    }
}
