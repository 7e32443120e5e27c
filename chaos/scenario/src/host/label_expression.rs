//! An entry of `matchExpressions`, and its text in a selector of pods.
//!
//! The texts are `tier in (web,api)`, `tier notin (db)` and `!canary`, as for `kubectl`. A label
//! with any value is `canary=*`, because a single word is the name of a pod.

use std::collections::BTreeMap;
use std::fmt;

use probity_proto::v1::LabelExpression;
use serde::{Deserialize, Serialize};

/// A condition on one label.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expression {
    key: String,
    /// Empty: any value.
    values: Vec<String>,
    negated: bool,
}

pub(super) fn is_word(word: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c))
}

impl Expression {
    pub(super) fn of(LabelExpression { key, values, negated }: LabelExpression) -> Expression {
        Expression { key, values, negated }
    }

    pub(super) fn parse(text: &str) -> Option<Expression> {
        let (key, values, negated) = if let Some(key) = text.strip_prefix('!') {
            (key, Vec::new(), true)
        } else if let Some(key) = text.strip_suffix("=*") {
            (key, Vec::new(), false)
        } else {
            let (head, list) = text.strip_suffix(')')?.split_once('(')?;
            let (key, verb @ ("in" | "notin")) = head.trim_end().split_once(' ')? else {
                return None;
            };
            (key, list.split(',').map(|value| value.trim().to_owned()).collect(), verb == "notin")
        };
        let is_valid = is_word(key) && values.iter().all(|v| v.is_empty() || is_word(v));
        is_valid.then(|| Expression { key: key.to_owned(), values, negated })
    }

    pub(super) fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let is_listed = |value| self.values.is_empty() || self.values.contains(value);
        labels.get(&self.key).is_some_and(is_listed) != self.negated
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Expression { key, values, negated } = self;
        match (values.is_empty(), negated) {
            (true, false) => write!(f, "{key}=*"),
            (true, true) => write!(f, "!{key}"),
            (false, false) => write!(f, "{key} in ({})", values.join(",")),
            (false, true) => write!(f, "{key} notin ({})", values.join(",")),
        }
    }
}
