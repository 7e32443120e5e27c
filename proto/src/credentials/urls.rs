//! Finds the credentials in URLs: the login, keys in the path, and parameters.
//!
//! The URLs need not be valid, because an error message quotes the invalid ones.

use std::ops::Range;

use super::paths;
use super::values::{has_key, is_harmless, is_key};

/// A word such as `mailto:anna@shop.example` is not a login.
const ADDRESS_PREFIXES: [&str; 7] = ["mailto", "sip", "sips", "xmpp", "from", "to", "email"];

/// A parameter of a URL, or a segment of its path, whose value is a credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parameter<'u> {
    /// The name. It is `path` for a segment, and empty for a key that stands alone in a query.
    pub name: &'u str,
    /// The position of the value in the URL.
    pub value: Range<usize>,
}

/// The parameters of one URL that hold credentials, in order.
pub fn parameters(url: &str) -> Vec<Parameter<'_>> {
    let in_path = paths::find(url).into_iter().map(|value| Parameter { name: "path", value });
    let mut found = Vec::from_iter(in_path);
    let mut next = url.find([';', '?', '#']);
    let mut is_path = true;
    while let Some(mark) = next {
        is_path &= url[mark..].starts_with(';');
        let start = mark + 1;
        let ends: &[char] = if is_path { &[';', '/', '?', '#'] } else { &['&', '#'] };
        let end = url[start..].find(ends).map_or(url.len(), |length| start + length);
        let (name, value) = match url[start..end].split_once('=') {
            Some((name, value)) if !value.bytes().all(|byte| byte == b'=') => (name, value),
            Some(_) | None => ("", &url[start..end]),
        };
        // A fragment without a name is an anchor, such as the id of a comment.
        let is_anchor = name.is_empty() && url[mark..].starts_with('#');
        if !is_anchor && (is_key(name, value) || has_inner_key(value)) && !is_harmless(value) {
            found.push(Parameter { name, value: end - value.len()..end });
        }
        let marks: &[char] = if is_path { &[';', '?', '#'] } else { &['&', '#'] };
        next = url[end..].find(marks).map(|length| end + length);
    }
    found.sort_unstable_by_key(|parameter| parameter.value.start);
    found
}

/// Whether a value is itself a URL with a credential, as in `next=/cart?token=abc`.
fn has_inner_key(value: &str) -> bool {
    let mut pairs = value.split(['?', ';']).skip(1).filter_map(|pair| pair.split_once('='));
    pairs.any(|(name, value)| is_key(name, value))
}

/// A URL without its login and all its parameters, for an output that needs none of them.
pub fn bare_url(url: &str) -> String {
    let url = url.split(['?', '#', ';']).next().unwrap_or_default();
    let start = match url.find("://") {
        Some(at) => at + "://".len(),
        None if url.starts_with("//") => "//".len(),
        None => 0,
    };
    let (scheme, rest) = url.split_at(start);
    let (authority, path) = rest.split_at(rest.find(['/', '\\']).unwrap_or(rest.len()));
    [scheme, authority.rsplit('@').next().unwrap_or_default(), path].concat()
}

/// The positions of the credentials in all URLs of a text.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    if !text.contains(['=', '@', '?', '/']) {
        return found;
    }
    let mut start = 0;
    for whole in text.split([' ', '\t', '\r', '\n', '"', '<', '>', '`', '\\', '\u{1b}']) {
        let word = whole.trim_end_matches(['.', ',', ':', ';', '\'', ')', '}']);
        let mut add = |range: Range<usize>| found.push(start + range.start..start + range.end);
        if word.contains('@') {
            logins(word).into_iter().for_each(&mut add);
        }
        if is_url(word) {
            parameters(word).into_iter().for_each(|parameter| add(parameter.value));
        }
        start += whole.len() + 1;
    }
    found
}

/// Whether a word has a path or a query before its parameters. `a=1;b=2` has none.
fn is_url(word: &str) -> bool {
    word.find([';', '?', '#', '/']).is_some_and(|at| word[at..].starts_with(['/', '?']))
}

/// The secret parts of the logins in a word. A login needs no scheme.
fn logins(word: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut start = 0;
    let mut scheme = None;
    for part in word.split("://") {
        let ranges = login(part, scheme).into_iter().flatten();
        let ranges = ranges.filter(|range| !is_harmless(&part[range.clone()]));
        found.extend(ranges.map(|range| start + range.start..start + range.end));
        start += part.len() + "://".len();
        scheme = Some(part);
    }
    found
}

/// The user and the password at the start of `rest`, where they are secret.
fn login(rest: &str, scheme: Option<&str>) -> [Option<Range<usize>>; 2] {
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    // People do not escape `/`, `?` and `#` in a password, which then looks like an invalid port.
    let has_invalid_port = scheme.is_some()
        && !authority.starts_with('[')
        && authority.split_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_err());
    let at = authority.rfind('@').or_else(|| rest.rfind('@').filter(|_| has_invalid_port));
    let Some(at) = at else { return [None, None] };
    let (user, password) = rest[..at].split_once(':').unwrap_or((&rest[..at], ""));
    let Some(scheme) = scheme else {
        let name = user.rsplit(['=', '(', '\'']).next().unwrap_or_default();
        let is_address = ADDRESS_PREFIXES.iter().any(|prefix| prefix.eq_ignore_ascii_case(name));
        let is_image = rest[at..].starts_with("@sha256:");
        let is_login = !is_address && !is_image && !name.starts_with('[');
        return [None, is_login.then(|| at - password.len()..at)];
    };
    // Many APIs take a key as the user's name. The user of a database is not a secret.
    let is_web = ["http", "https", "ws", "wss"].iter().any(|web| scheme.ends_with(web));
    let is_user_secret = has_key(user) || is_web && password.is_empty();
    [is_user_secret.then_some(0..user.len()), Some(at - password.len()..at)]
}
