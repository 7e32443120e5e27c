//! Hides the credentials in texts that identify a target, whose default key is its URL.
//!
//! Two targets can differ only in a hidden value. Their checks, alerts and series must stay apart,
//! so the marker has 24 bits of a hash of that value (FNV-1a, which is the same in each release).
//! A key thus has the same hidden form in a label, and in the name of its check or alert.

use std::borrow::Cow;

use super::{Scope, replace_with};
use crate::key;

/// How the marker in a label begins.
pub const LABEL_MARKER_START: &str = "[secret-";
/// How the source of a probe's alert begins.
const SOURCE_START: &str = "probe:";

/// Hides the credentials in a label, in the name of a check or an alert, or in a text with these.
pub fn hide_in_label(label: &str) -> Cow<'_, str> {
    if !label.contains(SOURCE_START) {
        return hide_urls(label);
    }
    let hide = |word| hide_in_alert_name(word).map_or_else(|| hide_urls(word), Cow::Owned);
    let hidden = Vec::from_iter(label.split(' ').map(hide)).join(" ");
    if hidden == label { Cow::Borrowed(label) } else { Cow::Owned(hidden) }
}

fn hide_urls(text: &str) -> Cow<'_, str> {
    replace_with(text, Scope::Urls, |value| {
        let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        let hash = value.bytes().fold(0x811c_9dc5, step);
        format!("{LABEL_MARKER_START}{:06x}]", (hash ^ (hash >> 24)) & 0x00ff_ffff)
    })
}

/// Hides a credential in `probe:PROBE/KEY/RULE`, where the rule would look like a part of the URL.
/// In the id of an episode, `PROBE/KEY` is escaped. `None`: the word is not such a name.
fn hide_in_alert_name(word: &str) -> Option<String> {
    let (before, source) = word.split_once(SOURCE_START)?;
    if before.contains([':', '=', '?']) {
        return None;
    }
    let (first, after) = source.split_at(source.find('/')?);
    if first.contains("%2F") {
        let plain = first.replace("%2F", "/").replace("%25", "%");
        let Cow::Owned(hidden) = hide_urls(&plain) else { return None };
        return Some(format!("{before}{SOURCE_START}{}{after}", key::joined(&[hidden.as_str()])));
    }
    let (head, rule) = word.rsplit_once('/')?;
    let is_rule_part =
        |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.@:,)\"".contains(c);
    if !rule.chars().all(is_rule_part) {
        return None;
    }
    let Cow::Owned(hidden) = hide_urls(head) else { return None };
    Some(format!("{hidden}/{rule}"))
}
