//! Recognises Probity's tokens in text that a user has pasted, so that their secrets are not stored
//! (rule R11).
//!
//! A token is `probity-KIND-ID.SECRET`, and a join token also ends with `.FINGERPRINT`. Any part
//! may be mistyped or missing. A name such as `probity-read-replica.example.com` is not a token,
//! because it has neither an id nor a random part.

use probity_proto::names::NAME_BYTES_MAX;

/// Replaces a secret.
pub const REDACTED: &str = "[redacted]";
/// The length of a secret: 256 bits in Base64.
pub const SECRET_BYTES: usize = 43;
const PREFIXES: [&str; 4] =
    ["probity-join-", "probity-read-", "probity-annotate-", "probity-login-"];
const ID_PREFIX: &str = "t-";
const ID_DIGITS: usize = 8;
/// A shorter fragment lacks more than 64 bits of its secret, and could be a part of a name.
const FRAGMENT_BYTES_MIN: usize = 32;
/// A secret has about 17 letters of each case.
const LETTERS_OF_EACH_CASE_MIN: usize = 3;
/// Long names are usually in lower case, so such text must be this close to a secret's length.
const LENGTH_ERROR_MAX: usize = 3;

/// A word that has the shape of a token. It lacks `Debug`, which would show the secret.
#[derive(Clone, Copy)]
pub struct PastedToken<'t>(&'t str);

impl<'t> PastedToken<'t> {
    /// The token's id, if it is well-formed. An id is not secret.
    pub fn id(self) -> Option<&'t str> {
        split_at_id(self.0).map(|(id, _)| id)
    }

    /// The token without its secret, such as `t-1a2b3c4d.[redacted]`.
    pub(crate) fn redacted(self) -> String {
        self.id().map_or(REDACTED.to_owned(), |id| format!("{id}.{REDACTED}"))
    }

    /// Whether the token's id is `id` with one typing error, such as two swapped digits.
    pub(crate) fn resembles(self, id: &str) -> bool {
        let head = self.0.split('.').next().unwrap_or_default().to_ascii_lowercase();
        let typed = after_prefix(&head).unwrap_or(&head);
        let is_equal = |(a, b): &(u8, u8)| a == b;
        let start = typed.bytes().zip(id.bytes()).take_while(is_equal).count();
        let end = typed.bytes().rev().zip(id.bytes().rev()).take_while(is_equal).count();
        start + end >= ID_PREFIX.len() + ID_DIGITS - 2
    }
}

/// Returns the tokens in `text`, which can be a whole command line or an HTTP header.
pub fn find(text: &str) -> impl Iterator<Item = PastedToken<'_>> {
    text.split(is_separator).filter(|word| is_token(word)).map(PastedToken)
}

/// Returns `text` without the secrets of its tokens.
pub fn redact(text: &str) -> String {
    let mut redacted = String::new();
    let mut follows_token = false;
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        if is_token(word) {
            follows_token = true;
            redacted.push_str(&PastedToken(word).redacted());
        } else if follows_token && has_secret(word) {
            // A line break can separate a secret from its id.
            redacted.push_str(REDACTED);
        } else {
            redacted.push_str(word);
        }
        redacted.push_str(&piece[word.len()..]);
    }
    redacted
}

/// Returns the parts of `text` that may be a mistyped secret without its prefix and id. A long name
/// can have this shape too, but a serial number cannot.
pub fn find_possible_secrets(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c == '.' || is_separator(c)).filter(|part| {
        if part.len() < FRAGMENT_BYTES_MIN || part.bytes().all(|b| b.is_ascii_hexdigit()) {
            return false;
        }
        part.bytes().any(|b| b.is_ascii_uppercase())
            || part.len().abs_diff(SECRET_BYTES) <= LENGTH_ERROR_MAX
    })
}

fn is_separator(c: char) -> bool {
    !c.is_ascii_alphanumeric() && !"-_.".contains(c)
}

fn is_token(word: &str) -> bool {
    after_prefix(&word.to_ascii_lowercase()).is_some_and(|rest| count_id_digits(rest) >= 4)
        || after_prefix(word).is_some_and(has_secret)
        || split_at_id(word).is_some_and(|(_, rest)| has_secret(rest))
        || word.len() > NAME_BYTES_MAX && word.contains("probity") && has_secret(word)
}

fn after_prefix(word: &str) -> Option<&str> {
    PREFIXES.into_iter().find_map(|prefix| word.split_once(prefix)).map(|(_, rest)| rest)
}

/// The number of digits of the id with which `text` begins.
fn count_id_digits(text: &str) -> usize {
    let digits = text.strip_prefix(ID_PREFIX).unwrap_or_default();
    digits.bytes().take_while(u8::is_ascii_hexdigit).count()
}

/// Returns the first id in `word`, and the text after it.
fn split_at_id(word: &str) -> Option<(&str, &str)> {
    let mut tails = word.match_indices(ID_PREFIX).map(|(at, _)| &word[at..]);
    let tail = tails.find(|tail| count_id_digits(tail) >= ID_DIGITS)?;
    Some(tail.split_at(ID_PREFIX.len() + ID_DIGITS))
}

fn has_secret(text: &str) -> bool {
    text.split('.').any(|part| {
        let upper = part.bytes().filter(u8::is_ascii_uppercase).count();
        let lower = part.bytes().filter(u8::is_ascii_lowercase).count();
        part.len() >= FRAGMENT_BYTES_MIN && upper.min(lower) >= LETTERS_OF_EACH_CASE_MIN
    })
}

/// Returns the id of a token that stands in other text, such as `Token/ID` or a row of a table.
/// `None` unless there is exactly one. A host name such as `t-1a2b3c4d.example.com` is not an id.
pub fn find_quoted_id(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.@".contains(c));
    let is_id = |word: &&str| {
        // The coordinator's token of a `cluster grow` line has a suffix.
        let digits = word.strip_suffix("-c").unwrap_or(word).strip_prefix(ID_PREFIX);
        digits
            .is_some_and(|d| d.len() == ID_DIGITS && d.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    let mut ids = words.map(|word| word.trim_end_matches('.')).filter(is_id);
    let id = ids.next().filter(|id| *id != text)?;
    ids.all(|other| other == id).then(|| id.to_owned())
}
