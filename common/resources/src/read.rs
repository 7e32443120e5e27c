//! Reads the fields of a YAML tree. Each error is collected with its path and position, and
//! reading continues, so that all errors are reported at once.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use probity_input::{Node, Place, Value, scalar};
use probity_proto::names::{LABELS_MAX, Name};
use smallvec::SmallVec;

use super::errors::ValidationErrors;
use super::stored_document::{Reading, respelled_number};

/// Limit for the number of entries in a YAML mapping such as labels, headers or parameters. A
/// coordinator copies a probe's entries into each of the probe's checks. This happens on the thread
/// that also runs Raft, so it must be quick.
pub(super) const ENTRIES_MAX: usize = LABELS_MAX;

/// Parses the name of a resource or a namespace.
pub(super) fn name(text: &str) -> Result<String, String> {
    Name::parse(text).map(String::from)
}

/// Parses a whole number within `range`.
pub(super) fn int_in(range: &RangeInclusive<u64>, text: &str) -> Result<u64, String> {
    let (low, high) = (range.start(), range.end());
    scalar::whole_number(text).filter(|n| range.contains(n)).ok_or_else(|| {
        format!("{text:?} is out of range (expected a whole number from {low} to {high})")
    })
}

/// Returns the value that `words` pairs with `text`.
pub fn choose<T: Copy>(words: &[(&str, T)], text: &str) -> Result<T, String> {
    words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value).ok_or_else(|| {
        let all: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
        format!("{text:?} is unknown (expected {})", all.join(", "))
    })
}

/// A mapping that is being read.
pub(super) struct Fields<'t> {
    pub(super) path: String,
    place: (u32, u32),
    node: &'t Node,
    entries: &'t [(String, (u32, u32), Node)],
    known: SmallVec<&'static str, 12>,
    /// Keys to skip silently. Any other unread key is reported to the user as unknown.
    ignored: &'static [&'static str],
}

/// A YAML value and its path in the document, such as `spec.http.url`.
#[derive(Clone)]
pub(super) struct At<'t> {
    pub(super) path: String,
    pub(super) node: &'t Node,
}

impl<'t> At<'t> {
    /// Reports an error in this value.
    pub(super) fn reject(
        &self,
        errors: &mut ValidationErrors,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) {
        errors.add(&self.path, self.place(), message, hint);
    }

    /// The path and the position of the value at `below`, such as `tls.ca`. If that value is
    /// absent, the position is that of the closest value above it.
    pub(super) fn locate(&self, below: &str) -> (String, Place) {
        if below.is_empty() {
            return (self.path.clone(), self.place());
        }
        let deepest = below.split('.').try_fold(self.node, |node, key| node.get(key).ok_or(node));
        let (Ok(node) | Err(node)) = deepest;
        (format!("{}.{below}", self.path), node.place())
    }

    /// Reads a mapping whose keys the user chooses, with at most `max` entries.
    pub(super) fn entries_up_to(
        &self,
        max: usize,
        errors: &mut ValidationErrors,
    ) -> Option<Vec<(&'t str, At<'t>)>> {
        let fields = self.fields(errors)?;
        let count = fields.entries.len();
        if count > max {
            self.reject(errors, format!("has {count} entries: expected at most {max}"), "");
            return None;
        }
        let entries = fields.entries.iter();
        Some(
            entries
                .map(|(key, _, node)| (&**key, At { path: fields.path_of(key), node }))
                .collect(),
        )
    }

    pub(super) fn place(&self) -> (u32, u32) {
        (self.node.line, self.node.column)
    }

    pub(super) fn is_mapping(&self) -> bool {
        matches!(&*self.node.value, Value::Mapping(_))
    }

    /// The text of a scalar, or `None` for a list or mapping. It reports no error, so use it for
    /// fields that also accept lists or mappings.
    pub(super) fn scalar(&self) -> Option<&'t str> {
        self.node.text()
    }

    pub(super) fn text(&self, errors: &mut ValidationErrors) -> Option<String> {
        self.required_scalar(errors).map(str::to_owned)
    }

    fn required_scalar(&self, errors: &mut ValidationErrors) -> Option<&'t str> {
        let text = self.scalar();
        if text.is_none() {
            let message = format!("is {}, expected text", self.node.what());
            errors.add(&self.path, self.place(), message, "");
        }
        // `Origin: null` is a real header, so in a resource the word is not an empty text.
        if self.node.unquoted() == Some("null") {
            if errors.null_is_empty {
                return Some("");
            }
            let hint = r#"write "null" for this text, or "" for an empty one"#;
            errors.warn(&self.path, self.place(), r#"null is read as the text "null""#, hint);
        }
        if self.node.is_null() {
            errors.readings.insert(self.path.clone(), Reading::Text);
        }
        text
    }

    /// Reads any value, as JSON.
    pub(super) fn json(&self, errors: &mut ValidationErrors) -> serde_json::Value {
        errors.readings.insert(self.path.clone(), Reading::Json);
        self.node.json()
    }

    pub(super) fn fields(&self, errors: &mut ValidationErrors) -> Option<Fields<'t>> {
        match &*self.node.value {
            Value::Mapping(entries) => Some(Fields {
                path: self.path.clone(),
                place: self.place(),
                node: self.node,
                entries,
                known: SmallVec::new(),
                ignored: &[],
            }),
            _ => {
                errors.add(
                    &self.path,
                    self.place(),
                    format!("is {}, expected a mapping", self.node.what()),
                    "",
                );
                None
            }
        }
    }

    /// Reads a list of at most `max` items. A longer list is reported, and only its first items are
    /// read.
    pub(super) fn items_up_to(
        &self,
        max: usize,
        what: &str,
        errors: &mut ValidationErrors,
    ) -> Vec<At<'t>> {
        if let Value::Sequence(items) = &*self.node.value
            && items.len() > max
        {
            let message = format!("{} {what} are given", items.len());
            errors.add(&self.path, self.place(), message, format!("expected at most {max}"));
        }
        let mut items = self.items(errors);
        items.truncate(max);
        items
    }

    pub(super) fn items(&self, errors: &mut ValidationErrors) -> Vec<At<'t>> {
        let nodes = self.node.items().unwrap_or_else(|message| {
            errors.add(&self.path, self.place(), message, "");
            &[]
        });
        let is_list = matches!(&*self.node.value, Value::Sequence(_));
        let mut items = Vec::with_capacity(nodes.len());
        for (i, node) in nodes.iter().enumerate() {
            let path = if is_list { format!("{}[{i}]", self.path) } else { self.path.clone() };
            if node.is_blank() {
                errors.add(&path, node.place(), "is empty", "give the item a value, or remove it");
            } else {
                items.push(At { path, node });
            }
        }
        items
    }

    /// Reads a boolean.
    pub(super) fn flag(&self, errors: &mut ValidationErrors) -> Option<bool> {
        let flag = self.parsed(errors, scalar::boolean)?;
        errors.readings.insert(self.path.clone(), Reading::Boolean(flag));
        Some(flag)
    }

    /// Reads a regular expression in the regex crate's syntax.
    pub(super) fn regex(&self, errors: &mut ValidationErrors) -> Option<String> {
        let text = self.required_scalar(errors)?;
        let checked = errors.patterns.check(text, text).map(|()| text.to_owned());
        checked.map_err(|message| errors.add(&self.path, self.place(), message, "")).ok()
    }

    pub(super) fn parsed<T: PartialEq>(
        &self,
        errors: &mut ValidationErrors,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Option<T> {
        let parsed = parse(self.required_scalar(errors)?);
        // `0.990` is stored as the number 0.99 only where both mean the same.
        if respelled_number(self.node).is_some_and(|number| parse(&number) == parsed) {
            errors.readings.insert(self.path.clone(), Reading::Json);
        }
        parsed.map_err(|message| errors.add(&self.path, self.place(), message, "")).ok()
    }
}

impl<'t> Fields<'t> {
    pub(super) fn place(&self) -> (u32, u32) {
        self.place
    }

    /// The node of this mapping.
    pub(super) fn node(&self) -> &'t Node {
        self.node
    }

    /// The path of a key of this mapping.
    pub(super) fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { [&self.path, ".", key].concat() }
    }

    /// Returns an optional value. Null counts as absent.
    pub(super) fn get(&mut self, key: &'static str) -> Option<At<'t>> {
        self.known.push(key);
        let (.., node) = self.entries.iter().find(|(k, ..)| k == key)?;
        (!node.is_null()).then(|| At { path: self.path_of(key), node })
    }

    /// Like [`Fields::get`], for a key that switches something on even if its mapping is empty.
    /// Warns if the key has no value, because it then counts as absent.
    pub(super) fn switch(
        &mut self,
        key: &'static str,
        errors: &mut ValidationErrors,
    ) -> Option<At<'t>> {
        let place = self.entries.iter().find(|(k, _, node)| k == key && node.is_null());
        if let Some((_, place, _)) = place {
            let hint = format!("write {key}: {{}} to use it, or remove the key");
            errors.warn(&self.path_of(key), *place, "has no value, and is ignored", &hint);
        }
        self.get(key)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.entries.iter().any(|(k, _, v)| k == key && !v.is_null())
    }

    /// Returns a required value.
    pub(super) fn required(
        &mut self,
        key: &'static str,
        errors: &mut ValidationErrors,
    ) -> Option<At<'t>> {
        let found = self.get(key);
        if found.is_none() {
            errors.add(&self.path_of(key), self.place, "is missing", "");
        }
        found
    }

    pub(super) fn need_text(&mut self, key: &'static str, errors: &mut ValidationErrors) -> String {
        self.required(key, errors).and_then(|at| at.text(errors)).unwrap_or_default()
    }

    pub(super) fn int(
        &mut self,
        key: &'static str,
        range: RangeInclusive<u64>,
        errors: &mut ValidationErrors,
    ) -> Option<u64> {
        self.get(key)?.parsed(errors, |text| int_in(&range, text))
    }

    pub(super) fn flag(
        &mut self,
        key: &'static str,
        errors: &mut ValidationErrors,
    ) -> Option<bool> {
        self.get(key)?.flag(errors)
    }

    /// Reads a field that must be one of the words in `words`. Returns the value that is paired
    /// with that word.
    pub(super) fn choice<T: Copy + PartialEq>(
        &mut self,
        key: &'static str,
        words: &[(&str, T)],
        errors: &mut ValidationErrors,
    ) -> Option<T> {
        self.get(key)?.parsed(errors, |text| choose(words, text))
    }

    /// Reads a mapping of text to text, with at most [`ENTRIES_MAX`] entries.
    pub(super) fn map(
        &mut self,
        key: &'static str,
        errors: &mut ValidationErrors,
    ) -> BTreeMap<String, String> {
        let entries = self.get(key).and_then(|at| at.entries_up_to(ENTRIES_MAX, errors));
        let text = |(key, at): (&str, At<'_>)| Some((key.to_owned(), at.text(errors)?));
        entries.into_iter().flatten().filter_map(text).collect()
    }

    /// Ignores the given keys instead of reporting them as unknown. Used for keys that `get -o
    /// yaml` adds to a resource and that people do not write.
    pub(super) fn ignore(&mut self, keys: &'static [&'static str]) {
        self.ignored = keys;
    }

    /// Ends the reading of this mapping. Reports each key that was neither read nor ignored as
    /// unknown.
    pub(super) fn finish(self, errors: &mut ValidationErrors) {
        for (key, place, _) in self.entries {
            if self.known.iter().any(|k| k == key) || self.ignored.iter().any(|k| k == key) {
                continue;
            }
            if errors.is_full() {
                errors.count();
                continue;
            }
            let near = suggest(key, &self.known);
            let hint = match near {
                Some(word) => format!("did you mean {word:?}?"),
                None => format!("known here: {}", self.known.join(", ")),
            };
            errors.add(&self.path_of(key), *place, format!("unknown key {key:?}"), hint);
        }
    }
}

/// The known word that is closest to `word`, at most two edits away. Ignores case.
pub(super) fn suggest<'w>(word: &str, known: &[&'w str]) -> Option<&'w str> {
    // Words whose lengths differ by more than two cannot be within two edits. Skipping them also
    // avoids comparing very long words.
    let length = word.chars().count();
    let alike = known.iter().filter(|k| k.chars().count().abs_diff(length) <= 2);
    let edits = |known: &str| strsim::levenshtein(&word.to_lowercase(), &known.to_lowercase());
    alike.map(|k| (edits(k), *k)).filter(|(d, _)| *d <= 2).min().map(|(_, k)| k)
}

impl<'t> Fields<'t> {
    /// Like [`Fields::children`], but reports an error if the value under `key` is not a mapping.
    pub(super) fn checked_children(
        &self,
        key: &str,
        errors: &mut ValidationErrors,
    ) -> Vec<(String, At<'t>)> {
        if let Some((.., node)) = self.entries.iter().find(|(k, _, v)| k == key && !v.is_null()) {
            At { path: self.path_of(key), node }.fields(errors);
        }
        self.children(key)
    }

    /// Returns the entries of the mapping under `key`. For mappings whose keys the user chooses.
    pub(super) fn children(&self, key: &str) -> Vec<(String, At<'t>)> {
        let Some((.., node)) = self.entries.iter().find(|(k, ..)| k == key) else {
            return Vec::new();
        };
        let Value::Mapping(entries) = &*node.value else { return Vec::new() };
        let path = self.path_of(key);
        entries
            .iter()
            .map(|(name, _, node)| (name.clone(), At { path: format!("{path}.{name}"), node }))
            .collect()
    }
}
