//! Compares two documents for the audit log. The result is two small documents with only the fields
//! that differ.
//!
//! A document is compact JSON, which was produced before the command was proposed. No value is
//! decoded here (rule R3): the text is split at field boundaries, and the fields are compared as
//! bytes. This takes linear time, and gives the same result on every member.

use std::borrow::Cow;

use smallvec::SmallVec;

/// How many levels of nested JSON objects are compared field by field. Deeper objects are compared
/// as a whole. Each level scans its part of the document again, so this limit keeps the comparison
/// fast.
const DEPTH_MAX: usize = 8;
/// Maximum size of a value that is shown in full. Longer values show their beginning and length.
const VALUE_BYTES_MAX: usize = 512;
/// When a value is too long for the audit log, only this many bytes from its beginning are shown.
/// That is enough to recognise the value.
const VALUE_BYTES_SHOWN: usize = 120;
/// Approximate size limit for the result of comparing two documents. It covers the old and the new
/// values together. Changed fields that do not fit are counted, but not shown.
const BYTES_MAX: usize = 4 * 1024;
/// Estimated extra bytes that each changed field needs in the audit log, besides its name and
/// value. They cover JSON punctuation, and a note like `... (900 bytes)` after a shortened value.
const FIELD_BYTES: usize = 32;

/// Comparing two documents produces two strings: the "before" side and the "after" side. This is
/// the initial capacity of each string, and is enough for most changes.
const SIDE_BYTES: usize = 384;

/// The names and values of an object, sorted by name. Most objects need no allocation.
type Fields<'t> = SmallVec<(&'t str, &'t str), 8>;

/// Returns the fields that differ, as two documents: the old side and the new side. Pass an empty
/// string for a missing document; its side is then empty too. Texts that are not compact JSON
/// objects are compared as one value.
pub(crate) fn difference(old: &str, new: &str) -> (String, String) {
    let side = || String::with_capacity(SIDE_BYTES);
    let mut found = Difference { before: side(), after: side(), room: BYTES_MAX, left_out: 0 };
    found.compare(or_empty(old), or_empty(new), 0);
    let Difference { mut before, mut after, left_out, .. } = found;
    if left_out > 0 {
        for side in [&mut before, &mut after] {
            if let Some(end) = side.strip_suffix('}') {
                let comma = if end.len() > 1 { "," } else { "" };
                *side = format!("{end}{comma}\"...\":\"{left_out} more fields differ\"}}");
            }
        }
    }
    let unless_missing =
        |document: &str, side| if document.is_empty() { String::new() } else { side };
    (unless_missing(old, before), unless_missing(new, after))
}

/// The value of `metadata.displayName` in a document, as JSON.
pub(crate) fn display_name(document: &str) -> Option<&str> {
    field(field(document, "metadata")?, "displayName")
}

/// The JSON text of one field of an object.
pub(super) fn field<'t>(object: &'t str, wanted: &str) -> Option<&'t str> {
    fields(object)?.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value)
}

fn or_empty(document: &str) -> &str {
    if document.is_empty() { "{}" } else { document }
}

/// Collects the fields that differ between two JSON documents. The old values go into `before`, and
/// the new values into `after`.
struct Difference {
    before: String,
    after: String,
    /// How many bytes are left for the output. The strings `before` and `after` share this
    /// allowance.
    room: usize,
    /// How many changed fields were left out because the output had reached its size limit.
    left_out: usize,
}

impl Difference {
    fn compare(&mut self, old: &str, new: &str, depth: usize) {
        if depth < DEPTH_MAX
            && let (Some(old), Some(new)) = (fields(old), fields(new))
        {
            self.compare_objects(&old, &new, depth);
        } else if let (Some(old), Some(new)) = (elements(old), elements(new)) {
            self.compare_lists(&old, &new);
        } else {
            self.add_values(old, new);
        }
    }

    fn compare_objects(&mut self, old: &Fields<'_>, new: &Fields<'_>, depth: usize) {
        let (mut old, mut new) = (old.iter().peekable(), new.iter().peekable());
        self.before.push('{');
        self.after.push('{');
        while let Some(&&(key, _)) = old.peek().into_iter().chain(new.peek()).min_by_key(|f| f.0) {
            let was = old.next_if(|(name, _)| *name == key).map(|(_, value)| *value);
            let is = new.next_if(|(name, _)| *name == key).map(|(_, value)| *value);
            if was != is {
                self.compare_field(key, was, is, depth);
            }
        }
        self.before.push('}');
        self.after.push('}');
    }

    fn compare_field(&mut self, key: &str, was: Option<&str>, is: Option<&str>, depth: usize) {
        let Some(rest) = self.room.checked_sub(key.len() + FIELD_BYTES) else {
            self.left_out += 1;
            return;
        };
        self.room = rest;
        let (before_length, after_length) = (self.before.len(), self.after.len());
        for side in [&mut self.before, &mut self.after] {
            let comma = if side.ends_with('{') { "" } else { "," };
            side.extend([comma, "\"", key, "\":"]);
        }
        // An object that was added or removed is shown by its fields, like a changed one.
        let nothing = nothing_like(was.or(is).unwrap_or_default());
        self.compare(was.unwrap_or(nothing), is.unwrap_or(nothing), depth + 1);
        if was.is_none() {
            self.before.truncate(before_length);
        }
        if is.is_none() {
            self.after.truncate(after_length);
        }
    }

    /// Compares two lists, and writes the part that differs to the output. Equal elements at the
    /// start and at the end are skipped. For example, `[1,2,4]` and `[1,3,4]` give `[2]` and `[3]`.
    fn compare_lists(&mut self, old: &[&str], new: &[&str]) {
        let same = |pairs: &mut dyn Iterator<Item = (&&str, &&str)>| {
            pairs.take_while(|(old, new)| old == new).count()
        };
        let start = same(&mut old.iter().zip(new));
        let (old, new) = (&old[start..], &new[start..]);
        let end = same(&mut old.iter().rev().zip(new.iter().rev()));
        let list = |items: &[&str]| format!("[{}]", items[..items.len() - end].join(","));
        self.add_values(&list(old), &list(new));
    }

    fn add_values(&mut self, old: &str, new: &str) {
        self.before.push_str(&shorten(old, &mut self.room));
        self.after.push_str(&shorten(new, &mut self.room));
    }
}

/// Returns an empty counterpart for the JSON text `value`: `{}` for an object, otherwise `null`.
/// When a field was added or removed, this counterpart stands in for the missing value in the
/// comparison.
fn nothing_like(value: &str) -> &'static str {
    if value.starts_with('{') { "{}" } else { "null" }
}

/// Shortens a long JSON value to a string like `"abc... (900 bytes)"`. Returns a short value
/// unchanged.
///
/// `room` is the number of bytes left for the output. The function keeps at most that many bytes of
/// the value, and reduces `room` accordingly.
fn shorten<'v>(value: &'v str, room: &mut usize) -> Cow<'v, str> {
    if value.len() <= VALUE_BYTES_MAX.min(*room) {
        *room -= value.len();
        return value.into();
    }
    let plain = |c: &char| !c.is_control() && !matches!(c, '"' | '\\');
    let mut start = String::new();
    for c in value.chars().filter(plain) {
        if start.len() + c.len_utf8() > VALUE_BYTES_SHOWN.min(*room) {
            break;
        }
        start.push(c);
    }
    *room -= start.len();
    format!("\"{start}... ({} bytes)\"", value.len()).into()
}

/// Splits the text of a JSON object into names and values. The quotes around names are removed, but
/// escape sequences are not decoded. Returns `None` if the text is not an object.
fn fields(object: &str) -> Option<Fields<'_>> {
    let inner = object.strip_prefix('{')?.strip_suffix('}')?;
    let mut fields = Fields::new();
    let mut at = 0;
    while at < inner.len() {
        let name_end = end_of_text(inner, at)?;
        let name = inner.get(at + 1..name_end - 1)?;
        let value = name_end + 1;
        if inner.as_bytes().get(name_end) != Some(&b':') {
            return None;
        }
        let end = end_of_value(inner, value)?;
        fields.push((name, inner.get(value..end)?));
        at = end + 1;
    }
    // Documents are sorted already, unless their names have escapes.
    if !fields.is_sorted_by(|a, b| a.0 < b.0) {
        // If two fields have the same name, the last one wins.
        fields.reverse();
        fields.sort_by_key(|(name, _)| *name);
        fields.dedup_by_key(|(name, _)| *name);
    }
    Some(fields)
}

/// The texts of a list's elements.
fn elements(list: &str) -> Option<Vec<&str>> {
    let inner = list.strip_prefix('[')?.strip_suffix(']')?;
    let mut elements = Vec::new();
    let mut at = 0;
    while at < inner.len() {
        let end = end_of_value(inner, at)?;
        elements.push(inner.get(at..end)?);
        at = end + 1;
    }
    Some(elements)
}

/// Returns the position just after a JSON value. The value begins at position `at` in `text`.
/// Returns `None` if its brackets or quotes are unbalanced.
fn end_of_value(text: &str, mut at: usize) -> Option<usize> {
    let mut open = 0usize;
    while let Some(byte) = text.as_bytes().get(at) {
        match byte {
            b'"' => {
                at = end_of_text(text, at)?;
                continue;
            }
            b'{' | b'[' => open += 1,
            b'}' | b']' => open = open.checked_sub(1)?,
            b',' if open == 0 => return Some(at),
            _ => {}
        }
        at += 1;
    }
    (open == 0).then_some(at)
}

/// The position after the closing quote of the JSON string that begins at `at`.
fn end_of_text(text: &str, at: usize) -> Option<usize> {
    let bytes = text.as_bytes();
    if bytes.get(at) != Some(&b'"') {
        return None;
    }
    let mut at = at + 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
        if bytes[at] == b'"' {
            return Some(at + 1);
        }
        // Skip the backslash and the escaped character.
        at += 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fields_that_differ_are_kept() {
        for (old, new, before, after) in [
            (
                r#"{"spec":{"a":1,"b":2}}"#,
                r#"{"spec":{"a":1,"b":3}}"#,
                r#"{"spec":{"b":2}}"#,
                r#"{"spec":{"b":3}}"#,
            ),
            (r#"{"a":"x, }\" ]","b":1}"#, r#"{"a":"x, }\" ]","b":2}"#, r#"{"b":1}"#, r#"{"b":2}"#),
            (r#"{"l":[1,2,3,4]}"#, r#"{"l":[1,9,3,4]}"#, r#"{"l":[2]}"#, r#"{"l":[9]}"#),
            (r#"{"l":[1,2]}"#, r#"{"l":[1,2,3]}"#, r#"{"l":[]}"#, r#"{"l":[3]}"#),
            (r#"{"a":{"b":1}}"#, r#"{"c":5}"#, r#"{"a":{"b":1}}"#, r#"{"c":5}"#),
            ("", r#"{"spec":{"a":1}}"#, "", r#"{"spec":{"a":1}}"#),
            (r#"{"spec":{"a":1}}"#, "", r#"{"spec":{"a":1}}"#, ""),
            (r#"{"a":{}}"#, r#"{"a":[]}"#, r#"{"a":{}}"#, r#"{"a":[]}"#),
            (r#"{"b":1,"a":1,"b":2}"#, r#"{"a":2,"b":2}"#, r#"{"a":1}"#, r#"{"a":2}"#),
            ("no json", r#"{"a":1}"#, "no json", r#"{"a":1}"#),
        ] {
            let kept = difference(old, new);
            assert_eq!((kept.0.as_str(), kept.1.as_str()), (before, after), "{old} {new}");
        }
    }

    #[test]
    fn difference_is_bounded_and_stays_json() {
        let long = "ä\\\"".repeat(10_000);
        let (before, after) = difference(&format!("{{\"a\":\"{long}\"}}"), "{\"a\":1}");
        assert!(before.len() < 200 && before.ends_with("... (40002 bytes)\"}"), "{before}");
        assert_eq!(after, "{\"a\":1}");
        let many = |value: &str| {
            let fields: Vec<String> =
                (0..10_000).map(|n| format!("\"field-{n:05}\":\"{value}\"")).collect();
            format!("{{\"spec\":{{{}}}}}", fields.join(","))
        };
        let (before, after) = difference(&many("old"), &many("new"));
        for side in [&before, &after] {
            assert!(side.len() < 2 * BYTES_MAX, "{} bytes", side.len());
            assert!(fields(side).is_some_and(|f| f.iter().any(|f| f.0 == "...")), "{side}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_has_a_difference(old in ".{0,80}", new in "[\\[\\]{}:,\"\\\\a1 ]{0,80}") {
            let (before, after) = difference(&old, &new);
            proptest::prop_assert_eq!(before.is_empty(), old.is_empty());
            proptest::prop_assert_eq!(after.is_empty(), new.is_empty());
            difference(&new, &old);
        }
    }
}
