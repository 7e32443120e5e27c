//! Finds credentials in a text by its syntax, and hides them (rule R11).
//!
//! `probity_rpc::redact` hides the values that a process knows as secrets. This module finds the
//! others: a key that a user wrote into a URL, or a password on the error page of a target. Each
//! output calls [`hide`] with the [`Scope`] of its text. The search takes linear time, and a
//! text without credentials is not copied.

mod commands;
mod labels;
mod named;
mod paths;
mod scope;
mod urls;
mod values;

use std::borrow::Cow;
use std::ops::Range;

use crate::v1::CheckSpec;
pub use labels::{LABEL_MARKER_START, hide_in_label};
pub use scope::Scope;
pub use urls::{Parameter, bare_url, parameters};
pub use values::{has_key, is_key, is_secret_name};

/// The text that replaces a credential.
pub const HIDDEN: &str = "[secret]";
/// [`of_check`] leaves out shorter values.
const QUOTED_BYTES_MIN: usize = 8;

/// The positions of the credentials in a text, in order and without overlaps.
pub fn find(text: &str, scope: Scope) -> Vec<Range<usize>> {
    let mut found = urls::find(text);
    if scope != Scope::Urls {
        found.sort_unstable_by_key(|range| range.start);
        let named = named::find(text, scope, &found);
        found.extend(named);
        found.extend(commands::find(text));
    }
    found.sort_unstable_by_key(|range| range.start);
    found.dedup_by(|next, kept| {
        let overlaps = next.start <= kept.end;
        if overlaps {
            kept.end = kept.end.max(next.end);
        }
        overlaps
    });
    found
}

/// Replaces each credential with [`HIDDEN`].
pub fn hide(text: &str, scope: Scope) -> Cow<'_, str> {
    replace(text, scope, HIDDEN)
}

/// Like [`hide`], but does not copy a text without credentials.
pub fn hide_owned(text: String, scope: Scope) -> String {
    if let Cow::Owned(hidden) = hide(&text, scope) {
        return hidden;
    }
    text
}

/// Like [`hide`], for an output that has its own `marker`.
pub fn replace<'t>(text: &'t str, scope: Scope, marker: &str) -> Cow<'t, str> {
    replace_with(text, scope, |_| marker.to_owned())
}

fn replace_with(text: &str, scope: Scope, marker_of: impl Fn(&str) -> String) -> Cow<'_, str> {
    let found = find(text, scope);
    if found.is_empty() {
        return Cow::Borrowed(text);
    }
    let mut hidden = String::with_capacity(text.len());
    let mut copied = 0;
    for range in found {
        hidden.push_str(&text[copied..range.start]);
        hidden.push_str(&marker_of(&text[range.clone()]));
        copied = range.end;
    }
    Cow::Owned(hidden + &text[copied..])
}

/// Like [`replace`] for a program and its arguments, where a flag can declare the next argument.
pub fn replace_in_arguments(arguments: &[&str], marker: &str) -> Vec<String> {
    let mut found = find(&arguments.join(" "), Scope::Text).into_iter().peekable();
    let mut replaced = Vec::new();
    let mut start = 0;
    for argument in arguments {
        let end = start + argument.len();
        let mut hidden = String::new();
        let mut copied = 0;
        while let Some(range) = found.next_if(|range| range.start <= end) {
            hidden.extend([&argument[copied..range.start - start], marker]);
            // A password that is a whole argument can contain spaces.
            let range_end = if range.start == start { end } else { range.end.min(end) };
            copied = range_end - start;
            if range_end == end {
                while found.next_if(|range| range.start <= end).is_some() {}
            }
        }
        replaced.push(hidden + &argument[copied..]);
        start = end + 1;
    }
    replaced
}

/// The credentials that a check has in plain text, and that a target can quote.
pub fn of_check(check: &CheckSpec) -> impl Iterator<Item = &str> {
    let kind = check.kind.as_ref().and_then(|kind| kind.kind.as_ref());
    let texts = kind.into_iter().flat_map(|kind| kind.description().sent_texts());
    let all =
        texts.flat_map(|text| find(text, Scope::Request).into_iter().map(move |at| &text[at]));
    // A short value or an ordinary word would also match healthy parts of a message.
    all.filter(|value| value.len() >= QUOTED_BYTES_MIN && !values::is_word(value))
}

#[cfg(test)]
mod tests;
