//! Rules about which keys of a mapping may stand together. The parser checks them, and the JSON
//! Schema states them.

use std::ops::RangeInclusive;

use probity_input::{Node, Value, scalar};

use crate::errors::ValidationErrors;
use crate::read::At;

/// Limits how many of some keys a mapping has. A key that is written as `KEY: true` in a rule does
/// not count if it is false.
#[derive(Debug)]
pub(crate) struct Rule {
    /// The rule applies only if each of these keys is present (true) or absent (false).
    pub(crate) conditions: Vec<(&'static str, bool)>,
    pub(crate) keys: Vec<&'static str>,
    /// `0..=0`, `0..=1`, `1..=1`, or at least 1.
    pub(crate) count: RangeInclusive<usize>,
    pub(crate) counts: Counts,
    /// The key at which the error is reported.
    blamed: Option<&'static str>,
    /// `{key}` stands for the key that is too many.
    message: String,
    hint: String,
}

/// When a key counts as present.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Counts {
    /// Even without a value.
    Written,
    /// With any value but null.
    Given,
    /// With any value but null, `""`, `[]` and `{}`.
    Filled,
}

impl Counts {
    /// A key without a value never fulfils the condition of a rule.
    pub(crate) fn in_conditions(self) -> Counts {
        match self {
            Counts::Written | Counts::Given => Counts::Given,
            Counts::Filled => Counts::Filled,
        }
    }
}

impl Rule {
    fn new(keys: &[&'static str], count: RangeInclusive<usize>, message: String) -> Rule {
        let (conditions, keys, hint) = (Vec::new(), keys.to_vec(), String::new());
        Rule { conditions, keys, count, counts: Counts::Given, blamed: None, message, hint }
    }

    /// Exactly one of the keys is given. Each is a `what`.
    pub(crate) fn one_of(what: &str, keys: &[&'static str]) -> Rule {
        let rule = Rule::new(keys, 1..=1, format!("expected exactly one {what}"));
        rule.hint(format!("one of {}", keys.join(", ")))
    }

    /// At most one of the keys is given. They are the `what`, a plural.
    pub(crate) fn at_most_one(what: &str, keys: &[&'static str]) -> Rule {
        let rule = Rule::new(keys, 0..=1, format!("several {what} are given"));
        rule.hint(format!("keep one of {}", keys.join(", ")))
    }

    /// At least one of the keys is given.
    pub(crate) fn any_of(keys: &[&'static str], message: &str) -> Rule {
        let rule = Rule::new(keys, 1..=usize::MAX, message.to_owned());
        rule.hint(format!("expected one of {}", keys.join(", ")))
    }

    /// If `key` is given, none of the `others` is.
    pub(crate) fn excludes(key: &'static str, others: &[&'static str]) -> Rule {
        let rule = Rule::new(others, 0..=0, format!("both {{key}} and {key} are given"));
        rule.with(key).at(key).hint("keep one")
    }

    /// Each of the keys is given only together with `needed`.
    pub(crate) fn need(keys: &[&'static str], needed: &'static str) -> Rule {
        Rule::new(keys, 0..=0, format!("{{key}} needs {needed}")).without(needed)
    }

    /// Each of the keys is given only together with one of `needed`.
    pub(crate) fn need_any(keys: &[&'static str], needed: &[&'static str]) -> Rule {
        let rule = Rule::new(keys, 0..=0, format!("{{key}} needs one of {}", needed.join(", ")));
        needed.iter().copied().fold(rule, Rule::without)
    }

    /// If `key` is given, `needed` is required.
    pub(crate) fn requires(key: &'static str, needed: &'static str) -> Rule {
        Rule::new(&[needed], 1..=usize::MAX, "is missing".to_owned()).with(key).at(needed)
    }

    /// Applies the rule only if `key` is present.
    pub(crate) fn with(mut self, key: &'static str) -> Rule {
        self.conditions.push((key, true));
        self
    }

    /// Applies the rule only if `key` is absent.
    pub(crate) fn without(mut self, key: &'static str) -> Rule {
        self.conditions.push((key, false));
        self
    }

    pub(crate) fn counting(self, counts: Counts) -> Rule {
        Rule { counts, ..self }
    }

    /// Reports the error at `key`.
    pub(crate) fn at(self, key: &'static str) -> Rule {
        Rule { blamed: Some(key), ..self }
    }

    pub(crate) fn hint(self, hint: impl Into<String>) -> Rule {
        Rule { hint: hint.into(), ..self }
    }

    /// Splits a key of a rule into the key of the mapping, and whether its value must be true.
    pub(crate) fn split(key: &str) -> (&str, bool) {
        key.strip_suffix(": true").map_or((key, false), |key| (key, true))
    }

    fn is_present(key: &str, counts: Counts, mapping: &Node) -> bool {
        let (key, must_be_true) = Rule::split(key);
        let Some(node) = mapping.get(key) else { return false };
        if must_be_true && node.text().is_some_and(|text| scalar::boolean(text) == Ok(false)) {
            return false;
        }
        let is_empty = match &*node.value {
            Value::Scalar(text, _) => text.is_empty(),
            Value::Sequence(items) => items.is_empty(),
            Value::Mapping(entries) => entries.is_empty(),
        };
        match counts {
            Counts::Written => true,
            Counts::Given => !node.is_null(),
            Counts::Filled => !node.is_null() && !is_empty,
        }
    }

    /// Returns whether the mapping keeps the rule, and reports an error if not.
    pub(super) fn check(&self, mapping: &At<'_>, errors: &mut ValidationErrors) -> bool {
        let is_present = |key: &str, counts| Rule::is_present(key, counts, mapping.node);
        let mut present = self.keys.iter().copied().filter(|key| is_present(key, self.counts));
        let counts = self.counts.in_conditions();
        if self.conditions.iter().any(|(key, wanted)| is_present(key, counts) != *wanted)
            || self.count.contains(&present.clone().count())
        {
            return true;
        }
        let too_many = present.nth(*self.count.end()).filter(|_| *self.count.start() == 0);
        let too_many = Rule::split(too_many.unwrap_or_default()).0;
        let (path, place) = mapping.locate(self.blamed.unwrap_or(too_many));
        errors.add(&path, place, self.message.replace("{key}", too_many), &self.hint);
        false
    }
}
