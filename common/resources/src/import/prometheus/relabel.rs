//! Applies the `relabel_configs` of a job to a target.
//!
//! The labels of a static target are known, so the rules run as in Prometheus. Those of a
//! discovered target are references such as `$(target.address)`. A rule that only copies or joins
//! them gives a template, and any other rule gives an unknown value.

use std::collections::BTreeMap;

use probity_input::{Node, Place};
use probity_proto::names::LABELS_MAX;
use regex::Regex;

use crate::blackbox::from_go;
use crate::import::nodes::{self, Labels, Refusal, text};
use crate::inventory::ADDRESS;
use crate::patterns::Patterns;

/// Limit for the rules of a job.
const RULES_MAX: usize = 100;
/// Limit for a value, because each rule can double it.
const VALUE_BYTES_MAX: usize = 4_096;
/// Limit for the bytes that all rules of an import read: 10,000 targets need about a tenth.
const WORK_BYTES_MAX: usize = 64 << 20;

/// The value of a label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Label {
    Text(String),
    /// A text with references to the discovered target.
    Template(String),
    /// The rule at this place computes it in a way that Probity cannot repeat.
    Unknown(Place),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Replace,
    Lowercase,
    Uppercase,
    HashMod,
    /// Keeps the targets for which the regular expression matches, or does not match.
    KeepIf(bool),
    KeepIfEqual(bool),
    LabelMap,
    KeepLabelsIf(bool),
}

pub(super) struct Rule<'n> {
    place: Place,
    action: Action,
    sources: Vec<&'n str>,
    separator: &'n str,
    pattern: &'n str,
    regex: Regex,
    target: &'n str,
    replacement: &'n str,
}

/// A `keep` or `drop` rule that depends on discovered labels.
pub(super) struct Filter {
    pub(super) place: Place,
    /// For a `keep` rule on one label: its value, and the regular expression.
    pub(super) keeps: Option<(Label, String)>,
}

/// A target before, during or after relabelling.
pub(super) struct Target {
    pub(super) labels: BTreeMap<String, Label>,
    /// The beginning of the names of further labels that a discovery may give.
    discovered: Option<&'static str>,
    pub(super) filters: Vec<Filter>,
    /// The rules that rename or drop discovered labels.
    pub(super) skipped: Vec<Place>,
}

impl Target {
    pub(super) fn fixed(labels: Labels) -> Target {
        let labels = labels.into_iter().map(|(name, value)| (name, Label::Text(value))).collect();
        Target { labels, discovered: None, filters: Vec::new(), skipped: Vec::new() }
    }

    pub(super) fn discovered(labels: Labels, prefix: &'static str) -> Target {
        let mut target = Target { discovered: Some(prefix), ..Target::fixed(labels) };
        target.labels.insert(ADDRESS.to_owned(), Label::Template("$(target.address)".to_owned()));
        target
    }

    fn read(&self, name: &str) -> Label {
        let may_be_discovered = self.discovered.is_some_and(|prefix| name.starts_with(prefix));
        match self.labels.get(name) {
            Some(label) => label.clone(),
            None if may_be_discovered => Label::Template(format!("$(target.labels.{name})")),
            None => Label::Text(String::new()),
        }
    }

    /// The text of a label, if it is known and not empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let Label::Text(text) = self.labels.get(name)? else { return None };
        Some(text.as_str()).filter(|text| !text.is_empty())
    }
}

/// Compiles and runs rules, within limits that all jobs share.
#[derive(Default)]
pub(super) struct Relabeller {
    patterns: Patterns,
    compiled: BTreeMap<String, Regex>,
    work_bytes: usize,
}

impl Relabeller {
    pub(super) fn rules<'n>(&mut self, job: &'n Node) -> Result<Vec<Rule<'n>>, Refusal> {
        let all = nodes::list(job, "relabel_configs")?;
        if all.len() > RULES_MAX {
            return Err(Refusal::at(job, format!("it has more than {RULES_MAX} relabel_configs")));
        }
        all.iter().map(|node| self.rule(node)).collect()
    }

    fn rule<'n>(&mut self, node: &'n Node) -> Result<Rule<'n>, Refusal> {
        let known =
            ["action", "source_labels", "separator", "regex", "target_label", "replacement"];
        let entries = node.sorted_entries();
        let other = entries.iter().find(|(key, _)| !known.contains(key) && *key != "modulus");
        if let Some((key, value)) = other {
            return Err(Refusal::at(value, format!("relabel_configs has no key {key:?}")));
        }
        let or = |key: &str, usual: &'static str| node.get(key).map_or(Ok(usual), text);
        let action = match or("action", "replace")?.to_lowercase().as_str() {
            "replace" => Action::Replace,
            "lowercase" => Action::Lowercase,
            "uppercase" => Action::Uppercase,
            "hashmod" => Action::HashMod,
            "keep" => Action::KeepIf(true),
            "drop" => Action::KeepIf(false),
            "keepequal" => Action::KeepIfEqual(true),
            "dropequal" => Action::KeepIfEqual(false),
            "labelmap" => Action::LabelMap,
            "labelkeep" => Action::KeepLabelsIf(true),
            "labeldrop" => Action::KeepLabelsIf(false),
            other => return Err(Refusal::at(node, format!("unknown action {other:?}"))),
        };
        let (pattern, target) = (or("regex", "(.*)")?, or("target_label", "")?);
        if action == Action::Replace && target.is_empty() {
            return Err(Refusal::at(node, "target_label is missing or empty"));
        }
        Ok(Rule {
            place: node.place(),
            action,
            sources: nodes::texts(node, "source_labels")?,
            separator: or("separator", ";")?,
            pattern,
            regex: self.compile(pattern).map_err(|why| Refusal::at(node, why))?,
            target,
            replacement: or("replacement", "$1")?,
        })
    }

    fn compile(&mut self, pattern: &str) -> Result<Regex, String> {
        if let Some(regex) = self.compiled.get(pattern) {
            return Ok(regex.clone());
        }
        let anchored = format!("^(?s:{})$", from_go(pattern)?);
        self.patterns.check(&anchored, pattern)?;
        let regex = Regex::new(&anchored).map_err(|error| error.to_string())?;
        self.compiled.insert(pattern.to_owned(), regex.clone());
        Ok(regex)
    }

    /// Returns `None` if a rule drops the target.
    pub(super) fn run(
        &mut self,
        rules: &[Rule<'_>],
        mut target: Target,
    ) -> Result<Option<Target>, Refusal> {
        for rule in rules {
            let too = |what: &str| Refusal { place: rule.place, message: what.to_owned() };
            let value = rule.joined(&target).ok_or_else(|| too("a label grows too long"))?;
            self.work_bytes += rule.replacement.len() + target.labels.len() * 16;
            if let Label::Text(text) | Label::Template(text) = &value {
                self.work_bytes += text.len() * (1 + rule.replacement.matches('$').count());
            }
            if self.work_bytes > WORK_BYTES_MAX {
                return Err(too("relabelling takes too long (import fewer jobs at a time)"));
            }
            if !rule.apply(value, &mut target) {
                return Ok(None);
            }
            if target.labels.len() > LABELS_MAX {
                return Err(too("a target gets too many labels"));
            }
        }
        Ok(Some(target))
    }
}

impl Rule<'_> {
    /// The source labels with the separator between them. `None` if that is too long.
    fn joined(&self, target: &Target) -> Option<Label> {
        let (mut joined, mut is_template) = (String::new(), false);
        for (index, name) in self.sources.iter().enumerate() {
            let label = target.read(name);
            is_template |= matches!(label, Label::Template(_));
            let (Label::Text(text) | Label::Template(text)) = &label else { return Some(label) };
            joined.push_str(if index == 0 { "" } else { self.separator });
            joined.push_str(text);
            if joined.len() > VALUE_BYTES_MAX {
                return None;
            }
        }
        Some(if is_template { Label::Template(joined) } else { Label::Text(joined) })
    }

    /// Whether the regular expression only takes the source labels apart again.
    fn is_transparent(&self) -> bool {
        let bare = self.pattern.trim_start_matches('^').trim_end_matches('$');
        let is_any = |part: &str| ["(.*)", "(.+)", ".*", ".+"].contains(&part);
        let parts: Vec<&str> = bare.split(self.separator).collect();
        is_any(bare) || parts.len() == self.sources.len() && parts.into_iter().all(is_any)
    }

    /// Returns false if the rule drops the target.
    fn apply(&self, value: Label, target: &mut Target) -> bool {
        let unknown = Label::Unknown(self.place);
        let result = match (self.action, value) {
            (Action::LabelMap, _) => return self.map_labels(target),
            (Action::KeepLabelsIf(wanted), _) => {
                target.skipped.extend(target.discovered.map(|_| self.place));
                target.labels.retain(|name, _| self.regex.is_match(name) == wanted);
                return true;
            }
            (Action::KeepIf(wanted), Label::Text(text)) => {
                return self.regex.is_match(&text) == wanted;
            }
            (Action::KeepIfEqual(wanted), Label::Text(text))
                if matches!(target.read(self.target), Label::Text(_)) =>
            {
                return (target.read(self.target) == Label::Text(text)) == wanted;
            }
            (Action::KeepIf(_) | Action::KeepIfEqual(_), value) => {
                let is_keep = self.action == Action::KeepIf(true) && self.sources.len() == 1;
                let keeps = is_keep.then(|| (value, self.pattern.to_owned()));
                target.filters.push(Filter { place: self.place, keeps });
                return true;
            }
            (Action::Replace, Label::Text(text)) => {
                return self.replace(&text, Label::Text, target);
            }
            (Action::Replace, Label::Template(text)) if self.is_transparent() => {
                let has_reference = |text: &str| text.contains("$(");
                let label = |text: String| {
                    if has_reference(&text) { Label::Template(text) } else { Label::Text(text) }
                };
                return self.replace(&text, label, target);
            }
            (Action::Lowercase, Label::Text(text)) => Label::Text(text.to_lowercase()),
            (Action::Uppercase, Label::Text(text)) => Label::Text(text.to_uppercase()),
            (Action::Replace | Action::Lowercase | Action::Uppercase | Action::HashMod, _) => {
                unknown
            }
        };
        target.labels.insert(self.target.to_owned(), result);
        true
    }

    fn replace(&self, text: &str, label: impl Fn(String) -> Label, target: &mut Target) -> bool {
        if let Some(found) = self.regex.captures(text) {
            let (mut name, mut value) = (String::new(), String::new());
            found.expand(self.target, &mut name);
            found.expand(self.replacement, &mut value);
            let is_too_long = name.len() + value.len() > VALUE_BYTES_MAX;
            let value = if is_too_long { Label::Unknown(self.place) } else { label(value) };
            target.labels.insert(name, value);
        }
        true
    }

    fn map_labels(&self, target: &mut Target) -> bool {
        target.skipped.extend(target.discovered.map(|_| self.place));
        for (name, value) in target.labels.clone() {
            let Some(found) = self.regex.captures(&name) else { continue };
            let mut mapped = String::new();
            found.expand(self.replacement, &mut mapped);
            if mapped.len() <= VALUE_BYTES_MAX {
                target.labels.insert(mapped, value);
            }
        }
        true
    }
}
