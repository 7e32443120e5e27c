//! Converts the operands of a condition: its path, its pattern or its value.

use std::sync::LazyLock;

use regex::{Regex, escape};
use serde_json::Value;

use super::source::VARIABLE;

pub(super) const NO_VARIABLE: &str = "a variable cannot stand here (write its value)";

/// The reason why a condition is not kept.
pub(super) type Loss = &'static str;

pub(super) fn number_or_boolean(text: &str) -> Option<Value> {
    text.parse::<Value>().ok().filter(|value| value.is_boolean() || value.is_number())
}

/// Converts the argument of `pat()`, which has the syntax of file names in a shell.
pub(super) fn glob_pattern(glob: &str) -> Result<String, Loss> {
    const INVALID: &str = "its pattern is invalid";
    let (mut pattern, mut chars) = (String::new(), glob.chars());
    let mut is_in_class = false;
    while let Some(c) = chars.next() {
        match (c, is_in_class) {
            ('*', false) => pattern.push_str(".*"),
            ('?', false) => pattern.push('.'),
            ('[', false) | (']', true) => {
                is_in_class = !is_in_class;
                pattern.push(c);
            }
            ('^' | '-', true) => pattern.push(c),
            ('\\', _) => pattern += &escape(&chars.next().ok_or(INVALID)?.to_string()),
            _ => pattern += &escape(&c.to_string()),
        }
    }
    crate::regex(&pattern).or(Err(INVALID))
}

/// Converts a path such as `.data[0].first-name` to a JSONPath.
pub(super) fn json_path(path: &str) -> Result<String, Loss> {
    static STEP: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^(?:([A-Za-z_][0-9A-Za-z_]*)|([^\[\]]*))((?:\[[0-9]+\])*)$")
            .expect("a valid pattern")
    });
    let mut converted = "$".to_owned();
    if VARIABLE.is_match(path) {
        return Err(NO_VARIABLE);
    }
    for step in path.split('.') {
        let step = STEP.captures(step).ok_or("Gatus knows only keys and indexes in a path")?;
        if let Some(word) = step.get(1) {
            converted += &format!(".{}", word.as_str());
        } else if !step[2].is_empty() {
            converted += &format!("[{}]", Value::from(&step[2]));
        }
        converted += &step[3];
    }
    Ok(converted)
}
