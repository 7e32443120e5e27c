//! Parses YAML into a tree. Each node has its line and column, so that problems that are found
//! later have a position too.
//!
//! A YAML alias (`*name`) is cheap in the tree, because it shares the node that it refers to. But
//! later code copies that node for each alias. So the parser counts each alias as a full copy, and
//! rejects a file that would become too large.
//!
//! Resources need this parser because `probity apply` must report all mistakes at once.
//! Configuration files use the serde-saphyr library instead, which stops at the first mistake.

use std::collections::BTreeMap;
use std::sync::Arc;

use granit_parser::{Event, Parser, ScalarStyle, ScanError, Span};
use serde::{Serialize, Serializer};
use smallvec::SmallVec;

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

/// A YAML value, with its line and column in the file. Cloning is cheap, because clones share the
/// value.
#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) value: Arc<Value>,
    pub(super) line: u32,
    pub(super) column: u32,
}

/// The value of a node.
#[derive(Debug)]
pub(super) enum Value {
    /// Text, and whether it was quoted. A quoted scalar is never a number, a boolean or null.
    Scalar(String, bool),
    Sequence(Vec<Node>),
    /// Entries in the order written: key, position, value. Keys are unique.
    Mapping(Vec<(String, (u32, u32), Node)>),
}

/// The error for a text that is not valid YAML or is too large.
#[derive(Debug)]
pub(super) struct Broken {
    pub(super) line: u32,
    pub(super) column: u32,
    pub(super) message: String,
}

/// How much more YAML the parser will accept. It has two allowances: a number of values, and a
/// number of bytes copied through aliases (`*name`). All files of one `probity apply` share these
/// allowances.
#[derive(Debug)]
pub(super) struct Remaining {
    values: usize,
    repeated_bytes: usize,
}

impl Default for Remaining {
    fn default() -> Remaining {
        Remaining { values: VALUES_MAX, repeated_bytes: REPEATED_BYTES_MAX }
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
    events: I,
    /// The nodes that an alias can refer to. Incomplete nodes are not included yet.
    anchors: BTreeMap<usize, (Node, Size)>,
    /// The number of YAML values in this file so far. Values that an alias (`*name`) repeats count
    /// again.
    values: usize,
    room: &'r mut Remaining,
}

/// Parses the documents of a text.
pub(super) fn parse(text: &str, room: &mut Remaining) -> Result<Vec<Node>, Broken> {
    let events = Parser::new_from_str(text);
    let mut builder = Builder { events, anchors: BTreeMap::new(), values: 0, room };
    let mut documents = Vec::new();
    loop {
        let (event, span) = builder.next()?;
        match event {
            Event::StreamEnd => return Ok(documents),
            Event::StreamStart | Event::DocumentStart(..) | Event::DocumentEnd => {}
            event => {
                let (node, _) = builder.node(event, span, 0)?;
                if !node.is_null() {
                    documents.push(node);
                }
            }
        }
    }
}

fn broken((line, column): (u32, u32), message: impl Into<String>) -> Broken {
    Broken { line, column, message: message.into() }
}

fn place(span: Span) -> (u32, u32) {
    (span.start.line() as u32, span.start.col() as u32 + 1)
}

impl<'i, I: Iterator<Item = Result<(Event<'i>, Span), ScanError>>> Builder<'_, I> {
    fn next(&mut self) -> Result<(Event<'i>, Span), Broken> {
        loop {
            return match self.events.next() {
                Some(Ok((Event::Comment(..), _))) => continue,
                Some(Ok(next)) => Ok(next),
                Some(Err(error)) => {
                    let marker = error.marker();
                    let place = (marker.line() as u32, marker.col() as u32 + 1);
                    Err(broken(place, error.info()))
                }
                None => Ok((Event::StreamEnd, Span::default())),
            };
        }
    }

    fn node(&mut self, event: Event<'i>, span: Span, depth: usize) -> Result<(Node, Size), Broken> {
        let place = place(span);
        self.check_depth(place, depth)?;
        let (value, size, anchor) = match event {
            Event::Alias(id) => return self.alias(id, place, depth),
            Event::Scalar(text, style, anchor, _) => {
                let size = Size { values: 1, bytes: text.len(), levels: 0 };
                (Value::Scalar(text.into_owned(), style != ScalarStyle::Plain), size, anchor)
            }
            Event::SequenceStart(_, anchor, _) => {
                let (value, size) = self.sequence(depth)?;
                (value, size, anchor)
            }
            Event::MappingStart(_, anchor, _) => {
                let (value, size) = self.mapping(depth)?;
                (value, size, anchor)
            }
            _ => return Err(broken(place, "unexpected YAML")),
        };
        self.count_values(place, 1)?;
        let node = Node { value: Arc::new(value), line: place.0, column: place.1 };
        if anchor != 0 {
            self.anchors.insert(anchor, (node.clone(), size));
        }
        Ok((node, size))
    }

    fn check_depth(&self, place: (u32, u32), depth: usize) -> Result<(), Broken> {
        if depth > DEPTH_MAX {
            let message = format!(
                "nested too deeply: expected at most {DEPTH_MAX} levels, with aliases expanded"
            );
            return Err(broken(place, message));
        }
        Ok(())
    }

    fn count_values(&mut self, place: (u32, u32), count: usize) -> Result<(), Broken> {
        self.values += count;
        if self.values > FILE_VALUES_MAX {
            let message = format!(
                "too many values: expected at most {FILE_VALUES_MAX} in one file, including those \
                 that aliases repeat"
            );
            return Err(broken(place, message));
        }
        let Some(left) = self.room.values.checked_sub(count) else {
            let message = format!(
                "too many values: expected at most {VALUES_MAX} in all files together; send fewer \
                 files at a time"
            );
            return Err(broken(place, message));
        };
        self.room.values = left;
        Ok(())
    }

    /// Returns the node that an alias refers to. The returned node has the line and column of the
    /// alias.
    fn alias(
        &mut self,
        id: usize,
        place: (u32, u32),
        depth: usize,
    ) -> Result<(Node, Size), Broken> {
        let Some((target, size)) = self.anchors.get(&id) else {
            return Err(broken(place, "an alias refers to the value that contains it"));
        };
        let (value, size) = (target.value.clone(), *size);
        self.check_depth(place, depth + size.levels)?;
        self.count_values(place, size.values)?;
        let Some(left) = self.room.repeated_bytes.checked_sub(size.bytes) else {
            let message = format!(
                "aliases repeat more than {} MiB of text; this one repeats {} bytes: write long \
                 texts once, without an alias",
                REPEATED_BYTES_MAX >> 20,
                size.bytes
            );
            return Err(broken(place, message));
        };
        self.room.repeated_bytes = left;
        Ok((Node { value, line: place.0, column: place.1 }, size))
    }

    fn sequence(&mut self, depth: usize) -> Result<(Value, Size), Broken> {
        let mut items = Vec::new();
        let mut size = Size { values: 1, ..Size::default() };
        loop {
            let (event, span) = self.next()?;
            if let Event::SequenceEnd = event {
                return Ok((Value::Sequence(items), size));
            }
            let (item, item_size) = self.node(event, span, depth + 1)?;
            size.add(item_size);
            items.push(item);
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<(Value, Size), Broken> {
        let mut entries: Vec<(String, (u32, u32), Node)> = Vec::new();
        let mut size = Size { values: 1, ..Size::default() };
        loop {
            let (event, span) = self.next()?;
            let place = place(span);
            let key = match event {
                Event::MappingEnd => break,
                Event::Scalar(text, ..) if text.len() > KEY_BYTES_MAX => {
                    let message =
                        format!("a key of {} bytes: expected at most {KEY_BYTES_MAX}", text.len());
                    return Err(broken(place, message));
                }
                Event::Scalar(text, ..) => text.into_owned(),
                _ => return Err(broken(place, "a key must be text")),
            };
            let (event, span) = self.next()?;
            let (value, value_size) = self.node(event, span, depth + 1)?;
            size.add(value_size);
            size.bytes += key.len();
            entries.push((key, place, value));
        }
        match repeated_key(&entries) {
            Some((key, place)) => Err(broken(place, format!("key {key:?} is given twice"))),
            None => Ok((Value::Mapping(entries), size)),
        }
    }
}

/// Finds the first repeated key. It sorts the keys, because a search for each one would take
/// quadratic time.
fn repeated_key(entries: &[(String, (u32, u32), Node)]) -> Option<(&str, (u32, u32))> {
    let mut keys: SmallVec<[(&str, usize); 8]> =
        entries.iter().enumerate().map(|(i, (key, ..))| (key.as_str(), i)).collect();
    keys.sort_unstable();
    let again =
        keys.windows(2).filter(|pair| pair[0].0 == pair[1].0).map(|pair| pair[1].1).min()?;
    entries.get(again).map(|(key, place, _)| (key.as_str(), *place))
}

impl Node {
    /// The type of the value, for a message.
    pub(super) fn what(&self) -> &'static str {
        match &*self.value {
            Value::Scalar(..) => "a single value",
            Value::Sequence(_) => "a list",
            Value::Mapping(_) => "a mapping",
        }
    }

    pub(super) fn is_null(&self) -> bool {
        let Value::Scalar(text, false) = &*self.value else { return false };
        matches!(text.as_str(), "" | "~" | "null")
    }

    /// Converts the node to JSON.
    pub(super) fn json(&self) -> serde_json::Value {
        // All keys are text, so the conversion cannot fail.
        serde_json::to_value(self).unwrap_or_default()
    }

    /// The keys and values of a mapping, sorted by key. Other nodes have none.
    pub(super) fn sorted_entries(&self) -> SmallVec<[(&str, &Node); 8]> {
        let Value::Mapping(entries) = &*self.value else { return SmallVec::new() };
        let mut sorted: SmallVec<[_; 8]> =
            entries.iter().map(|(key, _, node)| (key.as_str(), node)).collect();
        sorted.sort_unstable_by_key(|(key, _)| *key);
        sorted
    }

    /// The position of a path such as `spec.steps[0].with.delay`. If the path does not exist, the
    /// position of the closest node above it.
    pub(super) fn place_of(&self, path: &str) -> (u32, u32) {
        let mut here = (self.line, self.column);
        let mut node = self;
        for part in path.split('.') {
            let (key, indexes) = part.split_once('[').unwrap_or((part, ""));
            let Value::Mapping(entries) = &*node.value else { return here };
            let Some((_, place, value)) = entries.iter().find(|(k, ..)| k == key) else {
                return here;
            };
            here = *place;
            node = value;
            for index in
                indexes.split('[').filter_map(|i| i.trim_end_matches(']').parse::<usize>().ok())
            {
                let Value::Sequence(items) = &*node.value else { return here };
                let Some(item) = items.get(index) else { return here };
                here = (item.line, item.column);
                node = item;
            }
        }
        here
    }
}

/// Serialises a YAML value, for example to JSON. Unquoted text such as `null`, `true` or `42`
/// becomes a null, a boolean or a number. Other spellings from YAML's core schema, such as `True`
/// and `0x2A`, stay strings.
///
/// Mapping keys are sorted, so reordering them in a file does not change the stored resource.
impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = match &*self.value {
            Value::Scalar(text, true) => return serializer.serialize_str(text),
            Value::Scalar(text, false) => text,
            Value::Sequence(items) => return serializer.collect_seq(items),
            Value::Mapping(_) => return serializer.collect_map(self.sorted_entries()),
        };
        let begins_like_number =
            text.starts_with(|c: char| c.is_ascii_digit() || c == '-' || c == '.');
        if self.is_null() {
            serializer.serialize_unit()
        } else if let Ok(flag) = text.parse::<bool>() {
            serializer.serialize_bool(flag)
        } else if let Ok(int) = text.parse::<i64>() {
            serializer.serialize_i64(int)
        } else if begins_like_number
            && let Ok(float) = text.parse::<f64>()
            && float.is_finite()
        {
            serializer.serialize_f64(float)
        } else {
            serializer.serialize_str(text)
        }
    }
}
