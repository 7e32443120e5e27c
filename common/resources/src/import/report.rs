//! Collects the documents, the names and the notes of one import.

use std::collections::{BTreeMap, BTreeSet};

use probity_input::{Node, Place, Value, tree};
use probity_proto::ResourceKind;
use probity_proto::credentials::{Scope, hide_owned};
use probity_proto::names::NAME_BYTES_MAX;
use serde::Serialize;

use super::nodes::{Labels, Refusal, is_empty};
use crate::{Problem, SourceFile};

/// Limit for the different notes. Further ones are counted.
const NOTES_MAX: usize = 1_000;
/// Limit for the characters of a note, which can quote a value.
const NOTE_CHARS_MAX: usize = 500;
/// Limit for all documents together, because each of them repeats the shared labels.
const DOCUMENTS_BYTES_MAX: usize = 16 << 20;
/// Leaves room for a number that tells equal names apart.
const NAME_CHARS_MAX: usize = NAME_BYTES_MAX - 6;

/// The result of an import.
#[derive(Debug, Clone, Default)]
pub struct Imported {
    /// The resources.
    pub documents: Vec<serde_json::Value>,
    /// What is not kept, and what the resources need to run. Most notes begin with a place.
    pub notes: Vec<String>,
    /// The number of SLOs, jobs or endpoints that have resources.
    pub converted: usize,
    /// The number of SLOs, jobs, targets or endpoints that have none.
    pub left_out: usize,
    /// The number of converted endpoints that have lost a condition or a notification.
    pub incomplete: usize,
    /// The number of other settings of Gatus that have no equivalent.
    pub lost_settings: usize,
}

/// A resource, as people write it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Document<S> {
    api_version: &'static str,
    kind: &'static str,
    pub(super) metadata: Metadata,
    pub(super) spec: S,
}

#[derive(Default, Serialize)]
pub(super) struct Metadata {
    pub(super) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) namespace: Option<String>,
    #[serde(rename = "displayName", skip_serializing_if = "Option::is_none")]
    pub(super) display_name: Option<String>,
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub(super) labels: Labels,
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub(super) annotations: Labels,
}

impl<S: Serialize> Document<S> {
    pub(super) fn new(kind: ResourceKind, name: &str, namespace: Option<&str>, spec: S) -> Self {
        let mut metadata = Metadata { name: name.to_owned(), ..Metadata::default() };
        let namespace = namespace.map(str::to_owned);
        if kind.api_version() == probity_proto::OPENSLO_VERSION {
            metadata.annotations.extend(namespace.map(|name| ("probity/namespace".into(), name)));
        } else {
            metadata.namespace = namespace;
        }
        Document { api_version: kind.api_version(), kind: kind.name(), metadata, spec }
    }

    /// Returns the document, or the first reason why `validate` would refuse it.
    pub(super) fn checked(&self) -> Result<Checked, String> {
        self.checked_except(|_| false).map_err(|Invalid(why)| why)
    }

    /// Like [`Self::checked`], but accepts some problems.
    pub(super) fn checked_except(
        &self,
        is_accepted: impl Fn(&Problem) -> bool,
    ) -> Result<Checked, Invalid> {
        let value = serde_json::to_value(self).map_err(|error| Invalid(error.to_string()))?;
        let file = SourceFile { name: String::new(), text: value.to_string() };
        let bytes = file.text.len();
        let parsed = crate::parse(&[file], "default");
        let targets = parsed.resources.iter().flat_map(|resource| resource.unusable_targets());
        match parsed.problems.iter().cloned().chain(targets).find(|p| !is_accepted(p)) {
            Some(p) => Err(Invalid(format!("{} {}: {}", self.kind, p.path, p.message))),
            None => Ok(Checked { value, bytes }),
        }
    }
}

/// The reason why the parser rejects a document.
pub(super) struct Invalid(pub(super) String);

/// A document that the parser accepts.
pub(super) struct Checked {
    value: serde_json::Value,
    bytes: usize,
}

struct Note {
    number: usize,
    first_place: String,
    last_place: String,
    /// The number of places.
    count: usize,
}

#[derive(Default)]
pub(super) struct Report {
    /// The file that the next notes are about.
    pub(super) file: String,
    imported: Imported,
    bytes: usize,
    notes: BTreeMap<String, Note>,
    unlisted_notes: usize,
    /// How often each name was wanted.
    wanted_names: BTreeMap<String, usize>,
    names: BTreeSet<String>,
}

impl Report {
    /// Adds a note. Notes with the same message become one, with a count.
    pub(super) fn note(&mut self, (line, column): Place, message: impl Into<String>) {
        self.add_note(format!("{}:{line}:{column}: ", self.file), message.into());
    }

    /// Adds a note that is not about a place in a file.
    pub(super) fn advise(&mut self, message: impl Into<String>) {
        self.add_note(String::new(), message.into());
    }

    fn add_note(&mut self, place: String, message: String) {
        let mut message = hide_owned(message, Scope::Urls);
        if let Some((end, _)) = message.char_indices().nth(NOTE_CHARS_MAX) {
            message.replace_range(end.., "...");
        }
        let number = self.notes.len();
        match self.notes.get_mut(&message) {
            Some(note) => {
                note.count += usize::from(note.last_place != place);
                note.last_place = place;
            }
            None if number == NOTES_MAX => self.unlisted_notes += 1,
            None => {
                let note = Note { number, first_place: place.clone(), last_place: place, count: 1 };
                self.notes.insert(message, note);
            }
        }
    }

    /// Names each key of a mapping that has a value and is not `known`.
    pub(super) fn note_other_keys(&mut self, node: &Node, known: &[&str]) {
        let Value::Mapping(entries) = &*node.value else { return };
        for (key, place, value) in entries {
            if !known.contains(&key.as_str()) && !is_empty(value) {
                self.note(*place, format!("not kept: {key}"));
            }
        }
    }

    /// Counts `what` as converted, or as left out.
    pub(super) fn count(&mut self, what: &str, result: Result<(), Refusal>) {
        match result {
            Ok(()) => self.imported.converted += 1,
            Err(refusal) => self.leave_out(what, refusal),
        }
    }

    pub(super) fn leave_out(&mut self, what: &str, Refusal { place, message }: Refusal) {
        self.imported.left_out += 1;
        self.note(place, format!("{what} is left out: {message}"));
    }

    /// Fails if no more documents fit.
    pub(super) fn check_room(&self, at: &Node) -> Result<(), Refusal> {
        // A data source and a policy can follow the last SLO.
        let is_full = self.imported.documents.len() + 3 > crate::DOCUMENTS_MAX;
        if is_full || self.bytes > DOCUMENTS_BYTES_MAX {
            return Err(Refusal::at(at, "the result is too large (import fewer at a time)"));
        }
        Ok(())
    }

    pub(super) fn add(&mut self, document: Checked) {
        self.bytes += document.bytes;
        self.imported.documents.push(document.value);
    }

    /// Makes a name of `words` that no other document of this import has in the namespace.
    pub(super) fn unique_name(&mut self, at: &Node, namespace: &str, words: &str) -> String {
        let plain = resource_name(words);
        let count = self.wanted_names.entry(format!("{namespace}/{plain}")).or_default();
        let name = loop {
            *count += 1;
            let name = if *count == 1 { plain.clone() } else { format!("{plain}-{count}") };
            if self.names.insert(format!("{namespace}/{name}")) {
                break name;
            }
        };
        if name != plain {
            self.note(at.place(), format!("the name {plain} is taken, so this one gets a number"));
        } else if !is_whole(words) {
            self.note(at.place(), format!("a name is too long or not ASCII, so it is now {name}"));
        }
        name
    }

    pub(super) fn finish(mut self) -> Imported {
        let mut notes: Vec<_> = self.notes.into_iter().collect();
        notes.sort_by_key(|(_, note)| note.number);
        for (message, Note { first_place, count, .. }) in notes {
            let more = if count > 1 { format!(" ({count} times)") } else { String::new() };
            self.imported.notes.push(format!("{first_place}{message}{more}"));
        }
        if self.unlisted_notes > 0 {
            self.imported.notes.push(format!("{} more notes are not shown", self.unlisted_notes));
        }
        self.imported
    }
}

fn hyphenated(words: &str) -> String {
    let parts = words.split(|c: char| !c.is_ascii_alphanumeric()).filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join("-").to_lowercase()
}

/// Whether a name can have all letters and digits of the words.
fn is_whole(words: &str) -> bool {
    words.is_ascii() && (1..=NAME_CHARS_MAX).contains(&hyphenated(words).len())
}

/// A valid name. If it loses a part of the words, it ends with their checksum.
fn resource_name(words: &str) -> String {
    let mut name = hyphenated(words);
    if is_whole(words) {
        return name;
    }
    name.truncate(NAME_CHARS_MAX - 5);
    let sum = words.bytes().fold(0u16, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    format!("{}-{sum:04x}", name.trim_end_matches('-')).trim_start_matches('-').to_owned()
}

/// The documents of all files, each with the name of its file. Lists are replaced by their items.
pub(super) fn documents(files: &[SourceFile]) -> Result<Vec<(&str, Node)>, Problem> {
    let (mut all, mut room) = (Vec::new(), tree::Remaining::default());
    for file in files {
        let documents = tree::parse(&file.text, &mut room).map_err(|broken| Problem {
            file: file.name.clone(),
            line: broken.line,
            column: broken.column,
            message: broken.message,
            ..Problem::default()
        })?;
        for document in &documents {
            let items = crate::listed(document).unwrap_or(std::slice::from_ref(document));
            all.extend(items.iter().map(|item| (file.name.as_str(), item.clone())));
        }
    }
    Ok(all)
}
