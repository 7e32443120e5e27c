//! Finds credentials in a text by its syntax, and hides them (rule R11).
//!
//! `probity_rpc::redact` hides the values that a process knows as secrets. This module finds the
//! others: a key that a user wrote into a URL, or a password on the error page of a target. Each
//! output calls [`hide`] with the [`Scope`] of its text. The search takes linear time, and a
//! text without credentials is not copied.

mod commands;
mod named;
mod paths;
mod scope;
mod urls;
mod values;

use std::borrow::Cow;
use std::ops::Range;

use crate::v1::CheckSpec;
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
    let found = find(text, scope);
    if found.is_empty() {
        return Cow::Borrowed(text);
    }
    let mut hidden = String::with_capacity(text.len());
    let mut copied = 0;
    for range in found {
        hidden.extend([&text[copied..range.start], marker]);
        copied = range.end;
    }
    Cow::Owned(hidden + &text[copied..])
}

/// Hides the credentials in a label that identifies a target, whose default key is its URL.
///
/// Two targets can differ only in a hidden value. Their alerts and series must stay apart, so the
/// marker has 24 bits of a hash of the label (FNV-1a, which is the same in each release).
pub fn hide_in_label(label: &str) -> Cow<'_, str> {
    if urls::find(label).is_empty() {
        return Cow::Borrowed(label);
    }
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let hash = label.bytes().fold(0x811c_9dc5, step);
    replace(label, Scope::Urls, &format!("[secret-{:06x}]", (hash ^ (hash >> 24)) & 0x00ff_ffff))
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
