//! Decides whether a name or a value indicates a credential.

use crate::secret_refs::{START, is_credential, is_credential_name};

/// The names of parameters whose random value tells targets apart, and is not a key.
const ID_NAMES: [&str; 4] = ["id", "uuid", "commit", "sha"];
/// A shorter word can look random by chance.
const KEY_BYTES_MIN: usize = 16;
/// A random key changes between digits, small letters and capitals at about every second character.
/// Words and dates change far less often.
const BYTES_PER_CHANGE_MAX: usize = 4;
/// A number with up to this many digits is a count or a status code.
const COUNT_DIGITS_MAX: usize = 3;
/// The ends of the names of passwords, in lower case and without separators.
const PASSWORD_ENDS: &[&str] = &["password", "passwd", "pwd", "passphrase", "passcode"];
/// The ends of the other names that mean a credential in any text.
const SECRET_ENDS: &[&str] = &[
    "secret",
    "token",
    "apikey",
    "accesskey",
    "accountkey",
    "privatekey",
    "secretkey",
    "sessionid",
    "sessid",
    "authorization",
    "cookie",
    "credentials",
];
/// These ends count only in the name of an environment variable: `cache_key` is not a credential.
const VARIABLE_ENDS: [&str; 3] = ["_KEY", "_PASS", "_AUTH"];
/// The words that describe a credential or its absence, as in `password: required`.
const STATE_WORDS: &str = "absent blank denied disabled empty enabled error expired failed false \
    filtered hidden incorrect invalid malformed mismatch missing must nil no none not null off ok \
    on redacted rejected required revoked true undefined unknown unset valid wrong yes";

/// Whether a text contains a long word that looks random.
pub fn has_key(text: &str) -> bool {
    let mut words =
        text.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '+' | '-' | '_'));
    words.any(|word| {
        let bytes = word.bytes().filter(u8::is_ascii_alphanumeric);
        let is_change = |(a, b): &(u8, u8)| {
            a.is_ascii_digit() != b.is_ascii_digit()
                || a.is_ascii_lowercase() && b.is_ascii_uppercase()
        };
        let length = bytes.clone().count();
        let changes = bytes.clone().zip(bytes.skip(1)).filter(is_change);
        length >= KEY_BYTES_MIN && changes.count() * BYTES_PER_CHANGE_MAX >= length
    })
}

/// Whether the name or the value of a parameter says that it is a key.
pub fn is_key(name: &str, value: &str) -> bool {
    let is_id = ID_NAMES.contains(&name) || name.ends_with("_id") || name.ends_with("Id");
    is_credential(name, value) || !is_id && has_key(value) && !value.contains(START)
}

/// Whether a name means a credential even in the text of another system, such as `DB_PASSWORD`.
pub fn is_secret_name(name: &str) -> bool {
    is_password_name(name)
        || has_end(name, SECRET_ENDS)
        || VARIABLE_ENDS.iter().any(|end| name.ends_with(end))
}

pub(super) fn is_password_name(name: &str) -> bool {
    has_end(name, PASSWORD_ENDS)
}

/// Whether a name ends with one of the words in `ends`. Case and separators do not count.
pub(super) fn has_end(name: &str, ends: &[&str]) -> bool {
    ends.iter().any(|end| {
        let mut letters = name.bytes().rev().filter(u8::is_ascii_alphanumeric);
        end.bytes().rev().all(|byte| letters.next().is_some_and(|b| b.eq_ignore_ascii_case(&byte)))
    })
}

/// Whether a value under the name of a credential is something else: a reference, a marker, a
/// placeholder such as `TOKEN`, a count, or words such as `is required`.
pub(super) fn is_harmless(value: &str) -> bool {
    let is_state = |word: &str| STATE_WORDS.split(' ').any(|one| one.eq_ignore_ascii_case(word));
    let is_placeholder = value.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
        && (is_credential_name(value) || ["NAME", "USER", "VALUE"].contains(&value));
    let mut words = value.split(' ').map(|word| word.trim_matches(['.', ',', '[', ']', '(', ')']));
    !value.contains(char::is_alphanumeric)
        || value.contains("$(")
        || value.contains("${")
        || value.contains("{{")
        || value.starts_with("[secret")
        || is_placeholder
        || value.len() <= COUNT_DIGITS_MAX && value.bytes().all(|byte| byte.is_ascii_digit())
        || words.clone().all(is_word) && words.any(is_state)
}

/// Whether a text is an ordinary word or a file's name, without digits or inner capitals.
pub(super) fn is_word(text: &str) -> bool {
    let mut pairs = text.chars().zip(text.chars().skip(1));
    text.chars().all(|c| c.is_alphabetic() || "-._'".contains(c))
        && !pairs.any(|(a, b)| a.is_lowercase() && b.is_uppercase())
}
