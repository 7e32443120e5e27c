//! Reads the parts that all activities of an experiment share: names, references, pauses and
//! `${name}`. Collects the refusals and the notes of one conversion.

use std::collections::{BTreeMap, BTreeSet};

use probity_input::{Node, Value};

use crate::SourceFile;
use crate::import::nodes::is_empty;
pub(super) use crate::import::nodes::{Refusal, given, required, text};

/// Limit for the activities in one list. A scenario cannot have more steps or conditions.
const ACTIVITIES_MAX: usize = 100;
/// Limit for all texts together, because references and `${name}` can repeat a long one.
const TEXT_BYTES_MAX: usize = 256 << 10;
/// A mapping reports this many keys or controls that cannot be kept.
const NAMED_MAX: usize = 10;
/// Leaves room for two such names, a checksum and a number in the name of a resource.
const NAME_CHARS_MAX: usize = 26;
/// Limit for a pause or a time-out: one day.
const SECONDS_MAX: f64 = 86_400.0;

/// What the user adds to an experiment.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Values that replace those of `configuration`.
    pub values: BTreeMap<String, String>,
    /// The names of activities and controls to leave out.
    pub skip: Vec<String>,
}

/// A probe or an action.
pub(super) struct Activity<'e> {
    pub(super) name: &'e str,
    pub(super) node: &'e Node,
}

pub(super) struct Reader<'e> {
    root: &'e Node,
    options: &'e Options,
    pub(super) refusals: Vec<Refusal>,
    pub(super) notes: Vec<String>,
    skipped: BTreeSet<String>,
    used_values: BTreeSet<String>,
    names: BTreeSet<String>,
    text_bytes: usize,
}

impl<'e> Reader<'e> {
    pub(super) fn new(root: &'e Node, options: &'e Options) -> Reader<'e> {
        let (refusals, notes, skipped, used_values, names) = Default::default();
        Reader { root, options, refusals, notes, skipped, used_values, names, text_bytes: 0 }
    }

    pub(super) fn note(&mut self, note: impl Into<String>) {
        let note = note.into();
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// A name for the resource or the step of an activity, which no other one has.
    pub(super) fn unique_name(&mut self, activity: &Activity<'_>) -> String {
        let plain = resource_name(activity.name, "activity");
        let mut names = std::iter::once(plain.clone()).chain((2..).map(|n| format!("{plain}-{n}")));
        names.find(|name| self.names.insert(name.clone())).unwrap_or_default()
    }

    /// Refuses the other keys of a mapping, unless they are switched off.
    pub(super) fn check_keys(&mut self, node: &Node, known: &[&str]) {
        let Value::Mapping(entries) = &*node.value else {
            let message = format!("expected a mapping, not {}", node.what());
            return self.refusals.push(Refusal::at(node, message));
        };
        let others = entries.iter().filter(|(key, _, value)| {
            let is_off = value.unquoted().map(probity_input::scalar::boolean) == Some(Ok(false));
            !known.contains(&key.as_str()) && !is_empty(value) && !is_off
        });
        for (key, place, value) in others.take(NAMED_MAX) {
            let controls = value.items().ok().filter(|all| all.len() <= NAMED_MAX);
            let Some(controls) = controls.filter(|_| key == "controls") else {
                let message = format!("cannot keep {key:?} (known here: {})", known.join(", "));
                self.refusals.push(Refusal { place: *place, message });
                continue;
            };
            for control in controls {
                let name = control.get("name").or(control.get("ref")).and_then(Node::text);
                let name = name.unwrap_or_default();
                if !self.skips(name) {
                    let message = format!("control {name:?}: Probity does not run Python");
                    self.refusals.push(Refusal::at(control, message));
                }
            }
        }
    }

    fn skips(&mut self, name: &str) -> bool {
        let skips = self.options.skip.iter().any(|skip| skip == name);
        if skips && self.skipped.insert(name.to_owned()) {
            self.note(format!("{name:?} is left out, as --skip asks"));
        }
        skips
    }

    /// Refuses options that name nothing in the experiment.
    pub(super) fn check_options(&mut self) {
        // A refused activity is not read to its end, so it may have used any value.
        let is_whole = self.refusals.is_empty();
        for name in self.options.skip.iter().filter(|name| !self.skipped.contains(*name)) {
            let message = format!("--skip {name:?}: no activity or control has this name");
            self.refusals.push(Refusal::at(self.root, message));
        }
        for name in self.options.values.keys() {
            if is_whole && !self.used_values.contains(name) {
                let message = format!("--set {name}: no imported activity uses ${{{name}}}");
                self.refusals.push(Refusal::at(self.root, message));
            }
        }
    }

    /// The activities under a key, with each `ref` replaced by the activity that it names.
    pub(super) fn activities(&self, of: &'e Node, key: &str) -> Result<Vec<Activity<'e>>, Refusal> {
        let mut activities = Vec::new();
        for mut node in list(of, key)? {
            if let Some(reference) = given(node, "ref") {
                let name = text(reference)?;
                let hypothesis = self.root.get("steady-state-hypothesis").unwrap_or(self.root);
                let mut all = list(hypothesis, "probes")?.iter().chain(list(self.root, "method")?);
                node = all
                    .find(|other| other.get("name").and_then(Node::text) == Some(name))
                    .ok_or_else(|| Refusal::at(reference, format!("no activity {name:?}")))?;
            }
            activities.push(Activity { name: text(required(node, "name")?)?, node });
        }
        Ok(activities)
    }

    /// Converts an activity unless the user skips it. Its refusals get its `role` and its name.
    pub(super) fn convert<T>(
        &mut self,
        role: &str,
        activity: &Activity<'e>,
        convert: impl FnOnce(&mut Self) -> Result<T, Refusal>,
    ) -> Option<T> {
        if self.skips(activity.name) {
            return None;
        }
        let before = self.refusals.len();
        let converted = convert(self).map_err(|refusal| self.refusals.push(refusal)).ok();
        for refusal in &mut self.refusals[before..] {
            refusal.message = format!("{role} {:?}: {}", activity.name, refusal.message);
        }
        converted
    }

    /// A text with the values of `configuration` in place of `${name}` and `$name`.
    pub(super) fn filled(&mut self, node: &Node) -> Result<String, Refusal> {
        let (mut out, mut rest) = (String::new(), text(node)?);
        self.count(node, rest)?;
        while let Some((before, after)) = rest.split_once('$') {
            out.push_str(before);
            let inner = after.strip_prefix('{');
            let from = inner.unwrap_or(after);
            let tail = from.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
            let name = &from[..from.len() - tail.len()];
            let tail = if inner.is_some() { tail.strip_prefix('}') } else { Some(tail) };
            if let Some(tail) = tail
                && !name.is_empty()
                && let Some(value) = self.value(node, name)?
            {
                self.count(node, &value)?;
                out.push_str(&value);
                rest = tail;
            } else if inner.is_some() {
                let message = format!("${{{name}}} has no value: add --set {name}=VALUE");
                return Err(Refusal::at(node, message));
            } else if after.starts_with('$') {
                return Err(Refusal::at(node, "cannot keep $$: move this text into a script"));
            } else {
                out.push('$');
                rest = after;
            }
        }
        out.push_str(rest);
        if out.contains("$(") {
            return Err(Refusal::at(node, "cannot keep $(, which begins a reference in Probity"));
        }
        Ok(out)
    }

    fn count(&mut self, node: &Node, text: &str) -> Result<(), Refusal> {
        self.text_bytes += text.len() + 1;
        if self.text_bytes > TEXT_BYTES_MAX {
            let message = format!("the activities have more than {TEXT_BYTES_MAX} bytes of text");
            return Err(Refusal::at(node, message));
        }
        Ok(())
    }

    fn value(&mut self, at: &Node, name: &str) -> Result<Option<String>, Refusal> {
        if let Some(secrets) = given(self.root, "secrets")
            && secrets.sorted_entries().iter().any(|(_, group)| group.get(name).is_some())
        {
            let message = format!("${{{name}}} is a secret, which a resource must not contain");
            return Err(Refusal::at(at, message));
        }
        if let Some(value) = self.options.values.get(name) {
            self.used_values.insert(name.to_owned());
            return Ok(Some(value.clone()));
        }
        let Some(node) = given(self.root, "configuration").and_then(|all| all.get(name)) else {
            return Ok(None);
        };
        let is_variable = node.get("type").and_then(Node::text) == Some("env");
        let default = node.get("default").filter(|_| is_variable);
        let Some(value) = default.unwrap_or(node).text() else {
            let message = format!("${{{name}}} is not a fixed text: add --set {name}=VALUE");
            return Err(Refusal::at(at, message));
        };
        if default.is_some() {
            self.note(format!("${{{name}}} has its default, not a value from the environment"));
        }
        Ok(Some(value.to_owned()))
    }

    /// A number of seconds, in microseconds.
    pub(super) fn seconds(&mut self, node: &Node) -> Result<u64, Refusal> {
        let text = self.filled(node)?;
        match text.parse::<f64>() {
            Ok(s) if (0.0..=SECONDS_MAX).contains(&s) => Ok((s * 1e3).round() as u64 * 1_000),
            _ => Err(Refusal::at(node, format!("expected 0 to {SECONDS_MAX} seconds: {text:?}"))),
        }
    }
}

/// The provider of an activity, which must have the type `wanted`.
pub(super) fn provider<'e>(activity: &'e Node, wanted: &str) -> Result<&'e Node, Refusal> {
    let provider = required(activity, "provider")?;
    let part = |key| provider.get(key).and_then(Node::text).unwrap_or("?");
    let found = match text(required(provider, "type")?)? {
        found if found == wanted => return Ok(provider),
        "python" => format!("the Python function {}.{}", part("module"), part("func")),
        other => format!("a provider of type {other:?}"),
    };
    Err(Refusal::at(provider, format!("cannot keep {found}: only the type {wanted} works here")))
}

fn list<'e>(of: &'e Node, key: &str) -> Result<&'e [Node], Refusal> {
    let Some(node) = given(of, key) else { return Ok(&[]) };
    let items = node.items().map_err(|why| Refusal::at(node, format!("{key}: {why}")))?;
    if items.len() > ACTIVITIES_MAX {
        return Err(Refusal::at(node, format!("{key} has more than {ACTIVITIES_MAX} activities")));
    }
    Ok(items)
}

/// Makes a name of the first words of a title.
fn resource_name(title: &str, fallback: &str) -> String {
    let words = title.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut name = words.take(NAME_CHARS_MAX).collect::<Vec<_>>().join("-").to_lowercase();
    if name.len() > NAME_CHARS_MAX {
        name.truncate(name[..=NAME_CHARS_MAX].rfind('-').unwrap_or(NAME_CHARS_MAX));
    }
    if name.is_empty() { fallback.to_owned() } else { name }
}

/// The name of a scenario. If it loses a part of the title, it ends with a checksum, so that
/// applying one experiment does not replace another.
pub(super) fn scenario_name(title: &str) -> String {
    let name = resource_name(title, "experiment");
    if title.is_ascii() && title.len() <= NAME_CHARS_MAX {
        return name;
    }
    let sum = title.bytes().fold(0u16, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    format!("{name}-{sum:04x}")
}

/// Refuses the part `origin` of the experiment if `apply` would refuse its `document`.
pub(super) fn check_document(origin: &Node, document: &serde_json::Value) -> Result<(), Refusal> {
    let file = SourceFile { name: String::new(), text: document.to_string() };
    let parsed = crate::parse(&[file], "default");
    let targets = parsed.resources.iter().flat_map(|resource| resource.unusable_targets());
    match parsed.problems.iter().cloned().chain(targets).next() {
        Some(problem) => Err(Refusal::at(origin, format!("{}: {}", problem.path, problem.message))),
        None => Ok(()),
    }
}
