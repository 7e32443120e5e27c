//! Finds the references `$(secrets.NAME)` in the values that a check sends.
//!
//! A reference stays in the replicated state as text. The host that sends the value replaces it.

use crate::v1::CheckKind;

/// How a reference begins.
pub const START: &str = "$(secrets.";
/// The name of a secret is that of a file.
const NAME_BYTES_MAX: usize = 255;

/// A header or a field holds a credential if its name contains one of these.
const CREDENTIAL_WORDS: &str =
    "auth authoris authoriz cookie credential jwt key pass pwd secret session signature token";
/// Ordinary words that begin with one of those. A word that only ends in one could hide a
/// credential: `commonKey` contains "monkey".
const ORDINARY_WORDS: [&str; 6] =
    ["author", "keyboard", "keyspace", "keyword", "passenger", "passive"];

/// Whether the name of a header, a field or a parameter says that its value is a credential.
pub fn is_credential_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let contains = |word: &str| {
        let is_ordinary = |rest: &str| {
            ORDINARY_WORDS.iter().any(|longer| longer.starts_with(word) && rest.starts_with(longer))
        };
        name.match_indices(word).any(|(at, _)| !is_ordinary(&name[at..]))
    };
    // Azure calls the signature in a URL `sig`.
    name == "sig" || CREDENTIAL_WORDS.split(' ').any(contains)
}

/// Whether a value must become a secret. It may also name an existing one.
pub fn is_credential(name: &str, value: &str) -> bool {
    is_credential_name(name) && !value.is_empty() && !value.contains(START)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_credential_is_found_by_substring_except_in_ordinary_words() {
        let credentials = "X-Client-Secret apikey Authorization authorisation passcode sig \
                           author_token keywordKey commonKey x-protection-bypass";
        for name in credentials.split(' ') {
            assert!(is_credential_name(name), "{name}");
        }
        for name in "keyword searchKeywords author authority passengers design".split(' ') {
            assert!(!is_credential_name(name), "{name}");
        }
    }
}
