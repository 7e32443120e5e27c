//! Parses YAML into a tree. Each node has its line and column, so that problems that are found
//! later have a position too.
//!
//! A YAML alias (`*name`) is cheap in the tree, because it shares the node that it refers to. But
//! later code copies that node for each alias. So the parser counts each alias as a full copy, and
//! rejects a file that would become too large. Merge keys (`<<: *name`) and tags (`!!str`) are
//! resolved here, so later code never sees them.

use std::collections::{BTreeMap, BTreeSet};

use granit_parser::{Event, Parser, ScalarStyle, ScanError, Span, Tag};
use smallvec::SmallVec;

use crate::node::{Broken, Entry, Node, Place, Value, decode_base64};

/// Limit for the number of YAML values in one file. Values that an alias repeats count again.
const FILE_VALUES_MAX: usize = 200_000;
/// Limit for the number of YAML values in all files that are read together. This many values take
/// about 100 MB of memory.
const VALUES_MAX: usize = 1_000_000;
/// Limit for the total bytes of text that are copied through YAML aliases (`*name`). Files that are
/// read together share this limit.
const REPEATED_BYTES_MAX: usize = 4 << 20;
/// Limit for the nesting depth of a YAML file, with its aliases expanded. Each resource is stored
/// as JSON and parsed again later. serde_json parses at most 128 levels, so this limit stays well
/// below that.
const DEPTH_MAX: usize = 64;
/// Limit for the length of a key in a YAML mapping. YAML's own limit of 1,024 characters is not
/// enough protection, because it does not apply to a key that is marked with `?`.
const KEY_BYTES_MAX: usize = 4_096;
/// What `!!` stands for in a tag such as `!!str`.
const STANDARD_TAGS: &str = "tag:yaml.org,2002:";

/// How much more YAML the parser will accept. It has allowances for values, for aliases (`*name`),
/// and for the bytes that aliases copy. All files of one `probity apply` share these allowances.
#[derive(Debug)]
pub struct Remaining {
    values: usize,
    repeated_bytes: usize,
    aliases: usize,
    aliases_max: usize,
    /// Whether a `!!binary` value may hold bytes that are not UTF-8.
    any_bytes: bool,
}

impl Remaining {
    /// The usual allowances, with a lower limit for the number of aliases.
    pub fn with_aliases_max(aliases_max: usize) -> Remaining {
        let repeated_bytes = REPEATED_BYTES_MAX;
        Remaining { values: VALUES_MAX, repeated_bytes, aliases: 0, aliases_max, any_bytes: false }
    }

    /// Also accepts `!!binary` values that are not UTF-8. Only [`Node::bytes`] can read them.
    pub fn with_any_bytes(self) -> Remaining {
        Remaining { any_bytes: true, ..self }
    }
}

impl Default for Remaining {
    fn default() -> Remaining {
        Remaining::with_aliases_max(VALUES_MAX)
    }
}

/// How large a YAML value would be if each alias (`*name`) in it were replaced by a full copy.
#[derive(Debug, Clone, Copy, Default)]
struct Size {
    values: usize,
    bytes: usize,
    /// How deeply the value is nested: 0 for `a`, 1 for `[a]`, and 2 for `[[a]]`.
    levels: usize,
}

impl Size {
    /// Adds the size of a child node to this size.
    fn add(&mut self, child: Size) {
        self.values += child.values;
        self.bytes += child.bytes;
        self.levels = self.levels.max(child.levels + 1);
    }
}

struct Builder<'r, I> {
    text: &'r str,
    events: I,
    /// The nodes that an alias can refer to. Incomplete nodes are not included yet.
    anchors: BTreeMap<usize, (Node, Size)>,
    /// The number of YAML values in this file so far. Values that an alias (`*name`) repeats count
    /// again.
    values: usize,
    room: &'r mut Remaining,
}

/// Parses the documents of a text. Empty documents are left out.
pub fn parse(text: &str, room: &mut Remaining) -> Result<Vec<Node>, Broken> {
    let events = Parser::new_from_str(text);
    let mut builder = Builder { text, events, anchors: BTreeMap::new(), values: 0, room };
    let mut documents = Vec::new();
    loop {
        let (event, span) = builder.next()?;
        match event {
            Event::StreamEnd { .. } => return Ok(documents),
            Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {
            }
            event => {
                let (node, _) = builder.node(event, span, 0)?;
                if !node.is_null() {
                    documents.push(node);
                }
            }
        }
    }
}

/// Names the likely cause of a syntax error, if it is one that the parser's message does not show.
/// The parser often notices it only in the next line.
fn cause(text: &str, (line, _): Place) -> String {
    let near = (1..).zip(text.lines()).skip((line as usize).saturating_sub(2)).take(2);
    for (number, line) in near {
        if line.contains('\u{a0}') {
            return format!(" (line {number} has a no-break space: use a plain one)");
        }
        if line.trim_start().starts_with("//") {
            return format!(" (line {number} begins with //: a comment begins with #)");
        }
    }
    String::new()
}

fn place(span: Span) -> Place {
    (span.start.line() as u32, span.start.col() as u32 + 1)
}

impl<'i, I: Iterator<Item = Result<(Event<'i>, Span), ScanError>>> Builder<'_, I> {
    fn next(&mut self) -> Result<(Event<'i>, Span), Broken> {
        loop {
            return match self.events.next() {
                Some(Ok((Event::Comment { .. }, _))) => continue,
                Some(Ok(next)) => Ok(next),
                Some(Err(error)) => {
                    let marker = error.marker();
                    let place = (marker.line() as u32, marker.col() as u32 + 1);
                    Err(Broken::at(place, format!("{}{}", error.info(), cause(self.text, place))))
                }
                None => Ok((Event::stream_end(), Span::default())),
            };
        }
    }

    fn node(&mut self, event: Event<'i>, span: Span, depth: usize) -> Result<(Node, Size), Broken> {
        let place = place(span);
        self.check_depth(place, depth)?;
        let (value, size, anchor) = match event {
            Event::Alias { anchor_id: id, .. } => return self.alias(id, place, depth),
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let size = Size { values: 1, bytes: text.len(), levels: 0 };
                let value = if self.room.any_bytes && is_not_text(&text, tag.as_deref()) {
                    Value::binary(text.into_owned(), place)
                } else {
                    let (text, quoted) = scalar(text.into_owned(), style, tag.as_deref(), place)?;
                    Value::Scalar(text, quoted)
                };
                (value, size, anchor)
            }
            Event::SequenceStart { anchor_id: anchor, tag, .. } => {
                check_tag(tag.as_deref(), "seq", place)?;
                let (value, size) = self.sequence(depth)?;
                (value, size, anchor)
            }
            Event::MappingStart { anchor_id: anchor, tag, .. } => {
                check_tag(tag.as_deref(), "map", place)?;
                let (value, size) = self.mapping(depth)?;
                (value, size, anchor)
            }
            _ => return Err(Broken::at(place, "unexpected YAML")),
        };
        self.count_values(place, 1)?;
        let node = Node::new(value, place);
        if anchor != 0 {
            self.anchors.insert(anchor, (node.clone(), size));
        }
        Ok((node, size))
    }

    fn check_depth(&self, place: Place, depth: usize) -> Result<(), Broken> {
        if depth > DEPTH_MAX {
            let message = format!(
                "nested too deeply: expected at most {DEPTH_MAX} levels, with aliases expanded"
            );
            return Err(Broken::at(place, message));
        }
        Ok(())
    }

    fn count_values(&mut self, place: Place, count: usize) -> Result<(), Broken> {
        self.values += count;
        if self.values > FILE_VALUES_MAX {
            let message = format!(
                "too many values: expected at most {FILE_VALUES_MAX} in one file, including those \
                 that aliases repeat"
            );
            return Err(Broken::at(place, message));
        }
        let Some(left) = self.room.values.checked_sub(count) else {
            let message = format!(
                "too many values: expected at most {VALUES_MAX} in all files together; send fewer \
                 files at a time"
            );
            return Err(Broken::at(place, message));
        };
        self.room.values = left;
        Ok(())
    }

    /// Returns the node that an alias refers to. The returned node has the line and column of the
    /// alias.
    fn alias(&mut self, id: usize, place: Place, depth: usize) -> Result<(Node, Size), Broken> {
        let Some((target, size)) = self.anchors.get(&id) else {
            return Err(Broken::at(place, "an alias refers to the value that contains it"));
        };
        let (value, size) = (target.value.clone(), *size);
        self.room.aliases += 1;
        if self.room.aliases > self.room.aliases_max {
            let message = format!("too many aliases: expected at most {}", self.room.aliases_max);
            return Err(Broken::at(place, message));
        }
        self.check_depth(place, depth + size.levels)?;
        self.count_values(place, size.values)?;
        let Some(left) = self.room.repeated_bytes.checked_sub(size.bytes) else {
            let message = format!(
                "aliases repeat more than {} MiB of text; this one repeats {} bytes: write long \
                 texts once, without an alias",
                REPEATED_BYTES_MAX >> 20,
                size.bytes
            );
            return Err(Broken::at(place, message));
        };
        self.room.repeated_bytes = left;
        Ok((Node { value, line: place.0, column: place.1 }, size))
    }

    fn sequence(&mut self, depth: usize) -> Result<(Value, Size), Broken> {
        let mut items = Vec::new();
        let mut size = Size { values: 1, ..Size::default() };
        loop {
            let (event, span) = self.next()?;
            if let Event::SequenceEnd { .. } = event {
                return Ok((Value::Sequence(items), size));
            }
            let (item, item_size) = self.node(event, span, depth + 1)?;
            size.add(item_size);
            items.push(item);
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<(Value, Size), Broken> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut sources = Vec::new();
        let mut size = Size { values: 1, ..Size::default() };
        loop {
            let (event, span) = self.next()?;
            if let Event::MappingEnd { .. } = event {
                break;
            }
            let place = place(span);
            let (key, is_merge_key) = self.key(event, place, depth)?;
            let (event, span) = self.next()?;
            let (value, value_size) = self.node(event, span, depth + 1)?;
            let is_text = value.text().is_some() && !value.is_null();
            if is_merge_key && !is_text {
                // The entries of a merged mapping are not nested below the merge key.
                let above = if let Value::Sequence(_) = &*value.value { 2 } else { 1 };
                size.add(Size { levels: value_size.levels.saturating_sub(above), ..value_size });
                sources.push(value);
            } else {
                size.add(value_size);
                size.bytes += key.len();
                entries.push((key, place, value));
            }
        }
        if let Some((key, place)) = repeated_key(&entries) {
            return Err(Broken::at(place, format!("key {key:?} is given twice")));
        }
        if !sources.is_empty() {
            let merged = self.merged(&entries, &sources)?;
            entries.extend(merged);
        }
        Ok((Value::Mapping(entries), size))
    }

    /// Returns the text of a key, and whether it is the merge key `<<`.
    fn key(
        &mut self,
        event: Event<'i>,
        place: Place,
        depth: usize,
    ) -> Result<(String, bool), Broken> {
        let not_text = || {
            Broken::at(place, "a key must be text (put a value that begins with { or [ in quotes)")
        };
        let (text, quoted) = match event {
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let (text, quoted) = scalar(text.into_owned(), style, tag.as_deref(), place)?;
                if anchor != 0 {
                    let node = Node::new(Value::Scalar(text.clone(), quoted), place);
                    let size = Size { values: 1, bytes: text.len(), levels: 0 };
                    self.anchors.insert(anchor, (node, size));
                }
                (text, quoted)
            }
            Event::Alias { anchor_id: id, .. } => {
                let (node, _) = self.alias(id, place, depth)?;
                (node.text().ok_or_else(not_text)?.to_owned(), true)
            }
            _ => return Err(not_text()),
        };
        if text.len() > KEY_BYTES_MAX {
            let message =
                format!("a key of {} bytes: expected at most {KEY_BYTES_MAX}", text.len());
            return Err(Broken::at(place, message));
        }
        let is_merge_key = text == "<<" && !quoted;
        Ok((text, is_merge_key))
    }

    /// Returns the entries that merge keys add to a mapping. The mapping's `own` entries win, and
    /// then the earlier of the `sources`.
    fn merged(&mut self, own: &[Entry], sources: &[Node]) -> Result<Vec<Entry>, Broken> {
        let mut taken: BTreeSet<&str> = own.iter().map(|(key, ..)| key.as_str()).collect();
        let mut merged = Vec::new();
        let mappings = sources.iter().flat_map(|source| match &*source.value {
            Value::Sequence(items) => items.as_slice(),
            Value::Scalar(..) | Value::Mapping(_) => std::slice::from_ref(source),
        });
        for mapping in mappings.filter(|mapping| !mapping.is_null()) {
            let Value::Mapping(entries) = &*mapping.value else {
                let message = format!("<< merges {}: expected a mapping", mapping.what());
                return Err(Broken::at(mapping.place(), message));
            };
            // Nested merge keys copy the same entries once for each level, so each copy counts.
            self.count_values(mapping.place(), entries.len())?;
            merged.extend(entries.iter().filter(|&(key, ..)| taken.insert(key)).cloned());
        }
        Ok(merged)
    }
}

/// Returns the text of a scalar, and whether it counts as quoted.
fn scalar(
    text: String,
    style: ScalarStyle,
    tag: Option<&Tag>,
    place: Place,
) -> Result<(String, bool), Broken> {
    let Some(tag) = tag else { return Ok((text, !matches!(style, ScalarStyle::Plain { .. }))) };
    match tag.suffix_in_namespace(STANDARD_TAGS).as_deref() {
        Some("str" | "timestamp") => Ok((text, true)),
        Some("bool" | "int" | "float" | "merge") => Ok((text, false)),
        Some("null") => Ok((String::new(), false)),
        Some("binary") => {
            let text = decode_base64(&text).and_then(|bytes| String::from_utf8(bytes).ok());
            let invalid = || Broken::at(place, "invalid !!binary: expected UTF-8 text in base64");
            Ok((text.ok_or_else(invalid)?, true))
        }
        _ if tag.original() == "!" => Ok((text, true)),
        _ => Err(unknown_tag(tag, place)),
    }
}

/// Whether a scalar is a valid `!!binary` value whose bytes are not UTF-8.
fn is_not_text(text: &str, tag: Option<&Tag>) -> bool {
    tag.is_some_and(|tag| tag.suffix_in_namespace(STANDARD_TAGS).as_deref() == Some("binary"))
        && decode_base64(text).is_some_and(|bytes| std::str::from_utf8(&bytes).is_err())
}

/// Checks that a list or a mapping has no tag, or the standard tag with this name.
fn check_tag(tag: Option<&Tag>, name: &str, place: Place) -> Result<(), Broken> {
    match tag {
        Some(tag) if !tag.is_yaml_core_schema_tag(name) && tag.original() != "!" => {
            Err(unknown_tag(tag, place))
        }
        _ => Ok(()),
    }
}

/// Other tools replace a value such as `!ENV NAME`. Without the tag, the value would be wrong.
fn unknown_tag(tag: &Tag, place: Place) -> Broken {
    let hint = "write the value itself, and put a text that begins with ! in quotes";
    Broken::at(place, format!("the tag {} is not supported: {hint}", tag.original()))
}

/// Finds the first repeated key. It sorts the keys, because a search for each one would take
/// quadratic time.
fn repeated_key(entries: &[Entry]) -> Option<(&str, Place)> {
    let mut keys: SmallVec<(&str, usize), 8> =
        entries.iter().enumerate().map(|(i, (key, ..))| (key.as_str(), i)).collect();
    keys.sort_unstable();
    let again =
        keys.windows(2).filter(|pair| pair[0].0 == pair[1].0).map(|pair| pair[1].1).min()?;
    entries.get(again).map(|(key, place, _)| (key.as_str(), *place))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use serde_json::json;

    use super::*;

    fn read(text: &str) -> Result<serde_json::Value, String> {
        let documents = parse(text, &mut Remaining::default()).map_err(|b| b.to_string())?;
        Ok(documents[0].json())
    }

    #[test]
    fn own_keys_win_over_merged_ones_and_then_the_first() {
        let anchors = "a: &a {x: 1, y: 1}\nb: &b {<<: *a, y: 2, z: 2}\n";
        for (text, value) in [
            ("{x: 0, <<: *a}", json!({"x": 0, "y": 1})),
            ("{<<: *b}", json!({"x": 1, "y": 2, "z": 2})),
            ("{<<: [*a, *b]}", json!({"x": 1, "y": 1, "z": 2})),
            ("{<<: *a, <<: *b}", json!({"x": 1, "y": 1, "z": 2})),
            ("{!!merge <<: *a, y: }", json!({"x": 1, "y": null})),
            ("{'<<': *a}", json!({"<<": {"x": 1, "y": 1}})),
            ("{<<: text}", json!({"<<": "text"})),
        ] {
            let found = read(&format!("{anchors}c: {text}")).expect(text);

            assert_eq!(found["c"], value, "{text}");
        }
    }

    #[test]
    fn standard_tags_decide_the_type() {
        let text = "[!!str 5, ! true, !!str , !!int '5', !!null x, !!binary aGk=, !!map {}]";

        assert_eq!(read(text), Ok(json!(["5", "true", "", 5, null, "hi", {}])));
    }

    #[test]
    fn key_may_have_an_anchor_or_be_an_alias() {
        assert_eq!(read("{&k a: {*k : *k}}"), Ok(json!({"a": {"a": "a"}})));
    }

    #[test]
    fn what_would_be_misread_is_refused() {
        for (text, error) in [
            ("a: !ENV KEY", "the tag !ENV is not supported"),
            ("a: !Join [b]", "the tag !Join is not supported"),
            ("a: !!set {b}", "the tag !!set is not supported"),
            ("!Ref a: b", "the tag !Ref is not supported"),
            ("a: !!binary /w==", "invalid !!binary"),
            ("<<: [a]", "1:6: << merges a single value: expected a mapping"),
            ("a:\u{a0}b\nc: d", "(line 1 has a no-break space"),
            ("// why\na: b", "(line 1 begins with //"),
            ("a: {{ .Values.a }}", "a key must be text"),
        ] {
            let found = read(text).expect_err(text);

            assert!(found.contains(error), "{text}: {found}");
        }
    }

    #[test]
    fn limits_hold_for_merge_keys() {
        let chain = |count: usize, link: &str| {
            let mut text = "a0: &a0 {x: 0}\n".to_owned();
            for i in 1..count {
                let value = link.replace('*', &format!("*a{}", i - 1));
                writeln!(text, "a{i}: &a{i} {value}").expect("into memory");
            }
            text
        };
        let keys: String = (0..20_000).map(|i| format!("k{i}: 0, ")).collect();
        let long = format!("a: &a {{x: {}}}\nb: {{<<: [*a, *a, *a]}}", "x".repeat(2 << 20));
        for (text, error) in [
            (chain(30, "{<<: [*, *]}"), "too many values"),
            (chain(100, "{x: {<<: *}}"), "nested too deeply"),
            (format!("{}{{{keys}}}{}", "{<<: ".repeat(20), "}".repeat(20)), "too many values"),
            (long, "aliases repeat more than 4 MiB"),
            ("&a {<<: *a}".to_owned(), "an alias refers to the value that contains it"),
        ] {
            let found = read(&text).expect_err(error);

            assert!(found.contains(error), "{error}: {found}");
        }
        assert_eq!(read(&chain(100, "{<<: *}")).expect("flat")["a99"], json!({"x": 0}));
    }
}
