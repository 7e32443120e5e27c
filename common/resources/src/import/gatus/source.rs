//! Reads the files of Gatus into one tree, as Gatus does.
//!
//! Variables are replaced in the text, before it is parsed: `${NAME}` and `$NAME` become
//! `$(params.NAME)`. The lines of all files are numbered through, so that the place of a node also
//! identifies its file.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use probity_input::{Node, Place, Value, tree};
use regex::{Captures, Regex};

use crate::import::nodes::is_empty;
use crate::{Problem, SourceFile};

/// A variable in the tree. The group is its name.
pub(super) static VARIABLE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$\(params\.([0-9A-Za-z_]+)\)").expect("a valid pattern"));

/// What Gatus replaces. The groups are the two spellings of a name.
static DOLLAR: LazyLock<Regex> = LazyLock::new(|| {
    let name = "([A-Za-z_][0-9A-Za-z_]*)";
    Regex::new(&format!(r"\$(?:\{{{name}\}}|{name}|\{{[^}}\n]*\}}|[$*#@!?0-9-])"))
        .expect("a valid pattern")
});

pub(super) struct Source<'f> {
    pub(super) root: Node,
    /// The parts that Gatus does not read, each with its note.
    pub(super) unread: Vec<(Place, &'static str)>,
    /// The name of each file, and the number of lines before it.
    files: Vec<(&'f str, u32)>,
}

impl<'f> Source<'f> {
    pub(super) fn read(files: &'f [SourceFile]) -> Result<Source<'f>, Problem> {
        let root = Node::new(Value::Mapping(Vec::new()), (1, 1));
        let mut source = Source { root, unread: Vec::new(), files: Vec::new() };
        let (mut roots, mut room) = (Vec::new(), tree::Remaining::default());
        let mut before = 0u32;
        for file in files {
            source.files.push((&file.name, before));
            let text = source.replace_variables(&file.text, before);
            let documents = tree::parse(&text, &mut room).map_err(|broken| {
                source.problem((before.saturating_add(broken.line), broken.column), broken.message)
            })?;
            let mut documents = documents.iter().map(|document| shift(document, before));
            roots.extend(documents.next());
            let note = "ignored: a further document, because Gatus reads only the first of a file";
            source.unread.extend(documents.map(|document| (document.place(), note)));
            before = before.saturating_add(text.split(['\n', '\r']).count() as u32);
        }
        if let Some(odd) = roots.iter().find(|root| !matches!(&*root.value, Value::Mapping(_))) {
            let message = format!("expected a mapping with endpoints, not {}", odd.what());
            return Err(source.problem(odd.place(), message));
        }
        if !roots.is_empty() {
            source.root = merge(&roots).map_err(|place| {
                source.problem(place, "an earlier file sets this value too (keep one)".to_owned())
            })?;
        }
        Ok(source)
    }

    /// The file of a place in the tree, and the place in that file.
    pub(super) fn locate(&self, (line, column): Place) -> (&'f str, Place) {
        let index = self.files.partition_point(|(_, before)| *before < line).saturating_sub(1);
        let (file, before) = self.files.get(index).copied().unwrap_or_default();
        (file, (line - before, column))
    }

    fn problem(&self, place: Place, message: String) -> Problem {
        let (file, (line, column)) = self.locate(place);
        Problem { file: file.to_owned(), line, column, message, ..Problem::default() }
    }

    fn replace_variables(&mut self, text: &str, before: u32) -> String {
        let mut replaced = String::new();
        for (number, line) in (1..).zip(text.split_inclusive('\n')) {
            let mut removed_at = None;
            replaced += &DOLLAR.replace_all(line, |found: &Captures<'_>| {
                if let Some(name) = found.get(1).or(found.get(2)) {
                    return format!("$(params.{})", name.as_str());
                }
                if &found[0] == "$$" {
                    return "$".to_owned();
                }
                removed_at = removed_at.or(found.get(0).map(|all| all.start() as u32 + 1));
                String::new()
            });
            if !line.trim_start().starts_with('#') {
                let line = before.saturating_add(number);
                let note = "Gatus removes this $ and its name (it has no defaults; $$ is a $)";
                self.unread.extend(removed_at.map(|column| ((line, column), note)));
            }
        }
        replaced
    }
}

fn shift(node: &Node, lines: u32) -> Node {
    let moved = |(line, column): Place| (line.saturating_add(lines), column);
    let value = match &*node.value {
        Value::Scalar(..) => return Node { line: moved(node.place()).0, ..node.clone() },
        Value::Sequence(items) => Value::Sequence(items.iter().map(|n| shift(n, lines)).collect()),
        Value::Mapping(all) => Value::Mapping(
            all.iter().map(|(key, at, n)| (key.clone(), moved(*at), shift(n, lines))).collect(),
        ),
    };
    Node::new(value, moved(node.place()))
}

/// Joins lists, and merges mappings. The error is the place of a value that is set twice.
fn merge(nodes: &[Node]) -> Result<Node, Place> {
    let first = &nodes[0];
    if nodes.len() == 1 {
        return Ok(first.clone());
    }
    let mut items = Vec::new();
    let mut entries: BTreeMap<&str, (Place, Vec<Node>)> = BTreeMap::new();
    for node in nodes {
        match (&*first.value, &*node.value) {
            (Value::Sequence(_), Value::Sequence(more)) => items.extend(more.iter().cloned()),
            (Value::Mapping(_), Value::Mapping(more)) => {
                for (key, place, value) in more.iter().filter(|(.., value)| !is_empty(value)) {
                    entries.entry(key).or_insert((*place, Vec::new())).1.push(value.clone());
                }
            }
            (Value::Scalar(..), _) => return Err(nodes[1].place()),
            (Value::Sequence(_) | Value::Mapping(_), _) => return Err(node.place()),
        }
    }
    if !items.is_empty() {
        return Ok(Node::new(Value::Sequence(items), first.place()));
    }
    let entries =
        entries.into_iter().map(|(key, (at, all))| Ok((key.to_owned(), at, merge(&all)?)));
    Ok(Node::new(Value::Mapping(entries.collect::<Result<_, Place>>()?), first.place()))
}

/// The settings of a mapping over its defaults. For each key, the first layer that sets it wins.
pub(super) fn overlay(layers: &[Option<&Node>], place: Place) -> Node {
    let mut entries = BTreeMap::new();
    for layer in layers.iter().flatten() {
        let Value::Mapping(all) = &*layer.value else { continue };
        for entry in all.iter().filter(|(.., value)| !is_empty(value)) {
            entries.entry(&entry.0).or_insert(entry);
        }
    }
    Node::new(Value::Mapping(entries.into_values().cloned().collect()), place)
}

/// The keys of a mapping that have a value, with their places.
pub(super) fn keys(node: &Node) -> impl Iterator<Item = (&str, Place)> {
    let entries = match &*node.value {
        Value::Mapping(entries) => entries.as_slice(),
        Value::Scalar(..) | Value::Sequence(_) => &[],
    };
    entries.iter().filter(|(.., value)| !is_empty(value)).map(|(key, at, _)| (key.as_str(), *at))
}
