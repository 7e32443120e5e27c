//! Sentences about single resources, which can be folded.
//!
//! A note keeps its subject apart from its other words. So one problem of 1,000 probes becomes one
//! line with a count.

use std::collections::BTreeMap;
use std::fmt;

/// Up to this many equal notes keep their own lines. A folded line names as many resources.
const NAMED_MAX: usize = 3;

/// A sentence that names one resource: "`before` `noun` `name` `after`".
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Note {
    before: String,
    /// The noun and the name. A note without them is never folded.
    subject: Option<(&'static str, String)>,
    after: String,
}

impl Note {
    /// A note about the resource `name`. The noun, such as "probe", has a plural with "s".
    pub fn new(before: &str, noun: &'static str, name: &str, after: String) -> Note {
        Note { before: before.to_owned(), subject: Some((noun, name.to_owned())), after }
    }
}

impl From<String> for Note {
    fn from(text: String) -> Note {
        Note { before: text, ..Note::default() }
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            Some((noun, name)) => write!(f, "{}{noun} {name}{}", self.before, self.after),
            None => f.write_str(&self.before),
        }
    }
}

/// Turns notes into lines. Many notes that differ only in the name share the line of the first.
pub fn fold(notes: &[Note]) -> Vec<String> {
    let mut groups: BTreeMap<_, Vec<(usize, &str)>> = BTreeMap::new();
    let mut lines = BTreeMap::new();
    for (place, Note { before, subject, after }) in notes.iter().enumerate() {
        if let Some((noun, name)) = subject {
            groups.entry((before, noun, after)).or_default().push((place, name));
        } else {
            lines.insert(place, before.clone());
        }
    }
    for ((before, noun, after), group) in groups {
        if group.len() <= NAMED_MAX {
            lines.extend(group.iter().map(|(place, _)| (*place, notes[*place].to_string())));
            continue;
        }
        let names: Vec<&str> = group.iter().take(NAMED_MAX).map(|(_, name)| *name).collect();
        let (count, names) = (group.len(), names.join(", "));
        lines.insert(group[0].0, format!("{before}each of {count} {noun}s ({names}, ...){after}"));
    }
    lines.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_equal_notes_share_a_line() {
        let note = |name, after: &str| Note::new("", "probe", name, after.to_owned());
        let mut notes = vec![note("x", " is slow"), Note::from("plain".to_owned())];
        notes.extend(["a", "b", "c", "d"].map(|name| note(name, " is mute")));
        notes.push(note("y", " is slow"));

        let folded = "each of 4 probes (a, b, c, ...) is mute";
        assert_eq!(fold(&notes), ["probe x is slow", "plain", folded, "probe y is slow"]);
    }
}
