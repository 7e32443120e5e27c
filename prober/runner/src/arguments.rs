//! Fills the parameters of a probe into the arguments of a command.
//!
//! No shell is involved, so a value stays inside its argument. It cannot become a flag: it never
//! starts with a dash, and inside a flag it can only follow `=`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::Deserialize;

/// Names, addresses, numbers and shares. Without `=`, `/` and `,`, a value cannot be a connection
/// string of libpq, a URL, a path or a list.
pub(crate) const DEFAULT_PATTERN: &str = "[A-Za-z0-9_:][A-Za-z0-9_.:-]*%?";
const VALUE_BYTES_MAX: usize = 1024;

/// Finds `$(name)`, and `$$(`, which stands for `$(`.
static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\$\$\(|\$\(([A-Za-z0-9_.-]+)\)").expect("a valid pattern"));

#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
struct Pattern {
    text: String,
    whole: Regex,
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Pattern, String> {
        // The first attempt refuses `a)|(b`, which would escape the anchors.
        let whole = Regex::new(&text).and_then(|_| Regex::new(&format!("^(?:{text})$")));
        let whole = whole.map_err(|error| {
            let error = error.to_string();
            let reason = error.rsplit("error: ").next().unwrap_or_default();
            format!("invalid regular expression {text:?}: {reason}")
        })?;
        Ok(Pattern { text, whole })
    }
}

impl Default for Pattern {
    fn default() -> Pattern {
        Pattern::try_from(DEFAULT_PATTERN.to_owned()).expect("a valid pattern")
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Parameter {
    pattern: Pattern,
    pub default: Option<String>,
}

impl Parameter {
    pub(crate) fn check(&self, value: &str) -> Result<(), String> {
        if !(1..=VALUE_BYTES_MAX).contains(&value.len()) {
            return Err(format!("has {} bytes, expected 1 to {VALUE_BYTES_MAX}", value.len()));
        }
        if value.starts_with(['-', '+']) || value.contains(char::is_control) {
            return Err(format!(
                "{value:?} must not start with - or +, or have control characters"
            ));
        }
        if !self.pattern.whole.is_match(value) {
            return Err(format!("{value:?} does not match the pattern {}", self.pattern.text));
        }
        Ok(())
    }
}

/// The names of the parameters in an argument.
pub(crate) fn names_in(argument: &str) -> Result<Vec<&str>, String> {
    let names: Vec<_> =
        REFERENCE.captures_iter(argument).filter_map(|found| found.get(1)).collect();
    if let Some(first) = names.first()
        && argument.starts_with('-')
        && !argument[..first.start()].contains('=')
    {
        return Err("a probe could choose the flag: write [-f, $(name)] or --flag=$(name)".into());
    }
    Ok(names.iter().map(|name| name.as_str()).collect())
}

/// `parameters` has all names that occur in `arguments`.
pub(crate) fn fill(
    arguments: &[String],
    parameters: &BTreeMap<String, Parameter>,
    with: &BTreeMap<String, String>,
) -> Result<Vec<String>, String> {
    if let Some(name) = with.keys().find(|name| !parameters.contains_key(*name)) {
        return Err(format!("unknown parameter {name:?}: it has {:?}", parameters.keys()));
    }
    let mut values = BTreeMap::new();
    for (name, parameter) in parameters {
        let value = with.get(name).or(parameter.default.as_ref());
        let value =
            value.ok_or_else(|| format!("parameter {name} is missing: add it to `with`"))?;
        parameter.check(value).map_err(|problem| format!("parameter {name}: {problem}"))?;
        values.insert(name.as_str(), value.as_str());
    }
    let value_of = |found: &Captures| found.get(1).map_or("$(", |name| values[name.as_str()]);
    Ok(arguments.iter().map(|text| REFERENCE.replace_all(text, value_of).into_owned()).collect())
}
