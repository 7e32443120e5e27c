//! Finds the references `$(secrets.NAME)` in the values that a check sends.
//!
//! A reference stays in the replicated state as text. The host that sends the value replaces it.

use crate::v1::CheckKind;

/// How a reference begins.
pub const START: &str = "$(secrets.";
/// The name of a secret is that of a file.
const NAME_BYTES_MAX: usize = 255;

/// A header or a field holds a credential if its name contains one of these.
const CREDENTIAL_WORDS: [&str; 11] = [
    "auth",
    "cookie",
    "credential",
    "jwt",
    "key",
    "pass",
    "pwd",
    "secret",
    "session",
    "signature",
    "token",
];

/// Whether a value must become a secret. It may also name an existing one.
pub fn is_credential(name: &str, value: &str) -> bool {
    let name = name.to_ascii_lowercase();
    CREDENTIAL_WORDS.iter().any(|word| name.contains(word))
        && !value.is_empty()
        && !value.contains(START)
}

/// The reference to a secret.
pub fn reference(name: &str) -> String {
    format!("{START}{name})")
}

/// The names in the references of a text, in order. A reference without an end has an empty name.
pub fn names(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices(START).map(|(at, _)| {
        let rest = &text[at + START.len()..];
        let end = rest.bytes().take(NAME_BYTES_MAX).position(|byte| byte == b')');
        &rest[..end.unwrap_or(0)]
    })
}

/// The names in all references that a prober replaces, in order and with repeats.
pub fn of_check(kind: &CheckKind) -> Vec<&str> {
    kind.kind.iter().flat_map(|kind| kind.description().sent_texts()).flat_map(names).collect()
}

/// Whether what follows this beginning of a URL is part of its path or query.
pub fn is_past_host(start: &str) -> bool {
    start.split_once("://").map_or(start, |(_, rest)| rest).contains(['/', '?'])
}
