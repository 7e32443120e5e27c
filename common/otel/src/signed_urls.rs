//! Removes the signatures of URLs from spans, as the semantic conventions for `url.full` say.
//!
//! A URL also appears in other attributes and in error messages, so this searches each text.

use opentelemetry::{KeyValue, Value};

/// The keys of a query whose values the conventions redact. Their case matters.
const KEYS: [&str; 7] = [
    "AWSAccessKeyId",
    "Signature",
    "X-Amz-Credential",
    "X-Amz-Security-Token",
    "X-Amz-Signature",
    "X-Goog-Signature",
    "sig",
];

/// Returns `None` if the text has no signature.
pub(crate) fn redact(text: &str) -> Option<String> {
    let (mut redacted, mut copied) = (String::new(), 0);
    for (at, _) in text.match_indices(['?', '&']) {
        let rest = &text[at + 1..];
        let Some(value) = KEYS.iter().find_map(|key| rest.strip_prefix(key)?.strip_prefix('='))
        else {
            continue;
        };
        let start = text.len() - value.len();
        let length = value.find(['&', '#', ' ', '"', '\n']).unwrap_or(value.len());
        if start >= copied {
            redacted.extend([&text[copied..start], "REDACTED"]);
            copied = start + length;
        }
    }
    (copied > 0).then(|| redacted + &text[copied..])
}

pub(crate) fn redact_attributes(attributes: &mut [KeyValue]) {
    for attribute in attributes {
        if let Value::String(text) = &attribute.value
            && let Some(redacted) = redact(text.as_str())
        {
            attribute.value = redacted.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_the_listed_keys_are_redacted() {
        for (text, expected) in [
            ("https://a/b?color=blue&signed=1&SIG=2", None),
            ("https://a/b?sig=x%2F&c=é#top", Some("https://a/b?sig=REDACTED&c=é#top")),
            (
                "redirected to \"/?a&X-Amz-Signature=1&Signature=?sig=2\" twice",
                Some("redirected to \"/?a&X-Amz-Signature=REDACTED&Signature=REDACTED\" twice"),
            ),
        ] {
            assert_eq!(redact(text).as_deref(), expected);
        }
    }
}
