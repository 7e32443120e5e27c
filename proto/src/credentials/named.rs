//! Finds the values that a text itself calls credentials.
//!
//! It reads `name=value`, `name: value`, `name => value`, `--name value`, `NAME value`,
//! `<name>value`, the parts of a multipart body, and `Bearer value`; names and values may have
//! quotes. A colon also occurs in sentences, as in `invalid token: try again`. So an ordinary word
//! after a colon counts only where the line looks like a setting.

use std::ops::Range;

use super::scope::Scope;
use super::values::{has_end, is_harmless, is_password_name, is_secret_name, is_word};
use crate::secret_refs::is_credential_name;

/// A shorter word after `Bearer` or `Basic` is part of a sentence.
const TOKEN_BYTES_MIN: usize = 8;
/// Limit for the headers of one part of a multipart body.
const PART_HEADER_BYTES_MAX: usize = 256;
const SCHEMES: [&str; 4] = ["Bearer ", "bearer ", "Basic ", "Token "];
const QUOTES: [&str; 6] = ["\\\"", "\"", "'", "&quot;", "&#39;", "&#x27;"];
const LINE_ENDS: [char; 3] = ['\r', '\n', '<'];

/// What stands between a name and its value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sign {
    Equals,
    Colon,
    /// Only spaces, as after a flag or in a table of environment variables.
    Space,
}

/// A name in a text.
struct Name<'t> {
    before: &'t str,
    text: &'t str,
    after: &'t str,
}

/// The positions of the named credentials. `in_urls` has those of the URLs, in order.
pub(super) fn find(text: &str, scope: Scope, in_urls: &[Range<usize>]) -> Vec<Range<usize>> {
    let is_name_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(gap) = text[at..].find(is_name_part) {
        let (before, rest) = text.split_at(at + gap);
        let (name, after) = rest.split_at(rest.find(|c| !is_name_part(c)).unwrap_or(rest.len()));
        at = text.len() - after.len();
        if in_urls.binary_search_by_key(&(at + 1), |range| range.start).is_ok() {
            continue;
        }
        let Some(value) = (Name { before, text: name, after }).value(scope) else { continue };
        let start = value.as_ptr().addr() - text.as_ptr().addr();
        at = start + value.len();
        if !is_harmless(value) {
            found.push(start..at);
        }
    }
    found
}

impl<'t> Name<'t> {
    /// The part of the text that this name declares to be a credential.
    fn value(&self, scope: Scope) -> Option<&'t str> {
        if ["Bearer", "Basic"].contains(&self.text) {
            return token(self.after.strip_prefix(' ')?);
        }
        let is_request = scope == Scope::Request;
        if is_request && ["AUTH", "PASS"].contains(&self.text) && self.after.starts_with(' ') {
            return Some(until(&self.after[1..], &['\r', '\n']));
        }
        if let Some(items) = self.list() {
            return Some(items);
        }
        let is_secret = is_secret_name(self.text) || is_request && is_credential_name(self.text);
        // The end of a path, as in `/oauth/token: refused`, is not a name.
        if !is_secret || self.text.ends_with('.') || self.before.ends_with('/') {
            return None;
        }
        if self.before.ends_with('[') && self.text == "secret" && self.after.starts_with("]:") {
            // This is the marker of an earlier search.
            return None;
        }
        if self.before.ends_with('<') {
            return Some(until(self.after.strip_prefix('>')?, &['<']));
        }
        if self.before.ends_with("name=\"") {
            return multipart_content(self.after);
        }
        let unquoted = strip_quote(self.after).map(|(_, rest)| rest);
        let after = unquoted.unwrap_or(self.after);
        let (sign, rest) = strip_sign(after.strip_prefix(']').unwrap_or(after))?;
        if sign == Sign::Space && (unquoted.is_some() || !self.is_flag() && !self.is_variable()) {
            return None;
        }
        if let Some((quote, inner)) = strip_quote(rest) {
            let value = quoted(inner, quote);
            return Some(strip_scheme(value).unwrap_or(value));
        }
        if unquoted.is_some() && sign == Sign::Colon {
            // In JSON, only a number is a value without quotes.
            return Some(&rest[..rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len())]);
        }
        self.bare_value(sign, rest)
    }

    /// The texts of a list in JSON, as in `"tokens": ["a", "b"]`, without the outer quotes.
    fn list(&self) -> Option<&'t str> {
        let (_, after) = strip_quote(self.after)?;
        let list = after.strip_prefix(':')?.trim_start().strip_prefix('[')?;
        let (quote, items) = strip_quote(list.trim_start())?;
        if !is_secret_name(self.text) && !is_secret_name(self.text.strip_suffix('s')?) {
            return None;
        }
        // A validation error lists sentences, as in `"password": ["is too short"]`.
        if quoted(items, quote).contains(' ') {
            return None;
        }
        let items = until(items, &[']']).trim_end();
        Some(items.strip_suffix(quote).unwrap_or(items))
    }

    /// A value without quotes at the start of `rest`.
    fn bare_value(&self, sign: Sign, rest: &'t str) -> Option<&'t str> {
        const WORD_ENDS: [char; 9] = [' ', '\t', '\r', '\n', '<', '"', '\'', ';', '&'];
        let is_path = rest.starts_with('/') && (sign == Sign::Colon || self.text.ends_with("PWD"));
        if is_path || rest.starts_with(['{', '[']) && !rest.starts_with("[secret") {
            return None;
        }
        if let Some(token) = strip_scheme(rest) {
            return Some(until(token, &WORD_ENDS)).filter(|token| *token != "token");
        }
        // A value of a connection string can contain `&`.
        let ends = if self.before.ends_with(';') { &WORD_ENDS[..8] } else { &WORD_ENDS[..] };
        let whole = until(rest, ends);
        let value = whole.trim_end_matches([',', '.', ':', ')', '}', '\\']);
        if sign == Sign::Colon && has_end(self.text, &["cookie"]) && value.contains('=') {
            return Some(until(rest, &['\r', '\n', '<', '"']));
        }
        let is_setting = match sign {
            Sign::Equals => true,
            Sign::Space => self.is_flag() && !value.starts_with('-'),
            Sign::Colon => {
                let after = &rest[value.len()..];
                let before = self.before.trim_end_matches([' ', '\t']);
                let is_first = before.is_empty() || before.ends_with(['\n', '>']);
                let is_last = after.is_empty() || after.starts_with(LINE_ENDS);
                is_last && (is_first || is_password_name(self.text))
            }
        };
        // An empty value makes the search continue at this word, which can be a name.
        Some(if is_setting || !is_word(value) { value } else { &rest[..0] })
    }

    fn is_flag(&self) -> bool {
        self.text.starts_with("--")
    }

    fn is_variable(&self) -> bool {
        self.text.contains('_') && !self.text.contains(|c: char| c.is_ascii_lowercase())
    }
}

fn until<'t>(text: &'t str, ends: &[char]) -> &'t str {
    &text[..text.find(ends).unwrap_or(text.len())]
}

fn strip_quote(text: &str) -> Option<(&'static str, &str)> {
    QUOTES.into_iter().find_map(|quote| Some((quote, text.strip_prefix(quote)?)))
}

fn strip_scheme(text: &str) -> Option<&str> {
    SCHEMES.into_iter().find_map(|scheme| text.strip_prefix(scheme))
}

fn strip_sign(text: &str) -> Option<(Sign, &str)> {
    let rest = text.trim_start_matches([' ', '\t']);
    for (mark, sign) in [("=>", Sign::Equals), ("=", Sign::Equals), (":", Sign::Colon)] {
        let Some(value) = rest.strip_prefix(mark) else { continue };
        let trimmed = value.trim_start_matches([' ', '\t']);
        // `Token::new` and `token == a` are code, and `password= user=a` has no password.
        let is_empty = mark == "=" && rest.len() == text.len() && trimmed.len() < value.len();
        return (!is_empty && !value.starts_with([':', '='])).then_some((sign, trimmed));
    }
    (rest.len() < text.len()).then_some((Sign::Space, rest))
}

/// The start of `text` up to its closing `quote`. A shortened text can lack that quote.
fn quoted<'t>(text: &'t str, quote: &str) -> &'t str {
    let mut is_escaped = false;
    for (at, c) in text.char_indices() {
        if c == '\n' || !is_escaped && text[at..].starts_with(quote) {
            return &text[..at];
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    text
}

/// The token after `Bearer` or `Basic`, unless it is a word or a parameter such as `realm="a"`.
fn token(text: &str) -> Option<&str> {
    let is_token_part = |c: char| c.is_ascii_alphanumeric() || "-._~+/".contains(c);
    let (token, rest) = text.split_at(text.find(|c| !is_token_part(c)).unwrap_or(text.len()));
    let padding = rest.len() - rest.trim_start_matches('=').len();
    (token.len() >= TOKEN_BYTES_MIN && !is_word(token)).then(|| &text[..token.len() + padding])
}

/// The content of a part. `text` begins at the quote that ends the part's name.
fn multipart_content(text: &str) -> Option<&str> {
    if !text.starts_with("\"\r\n") && !text.starts_with("\"\n") && !text.starts_with("\";") {
        return None;
    }
    let headers = &text[..text.floor_char_boundary(PART_HEADER_BYTES_MAX)];
    let end_of = |blank: &str| Some(headers.find(blank)? + blank.len());
    let content = &text[end_of("\r\n\r\n").or_else(|| end_of("\n\n"))?..];
    Some(content[..content.find("\n--").unwrap_or(content.len())].trim_end())
}
