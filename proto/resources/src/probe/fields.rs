//! Fields that several kinds of probe have.

use probity_input::{Node, Value, scalar};
use probity_proto::{lower, units};

use super::super::mistakes::Mistakes;
use super::super::read::{At, Fields, name};

pub(super) fn duration_in(
    fields: &mut Fields<'_>,
    key: &'static str,
    min: u64,
    max: u64,
    mistakes: &mut Mistakes,
) -> Option<u64> {
    let at = fields.get(key)?;
    at.parsed(mistakes, |text| {
        let us = units::parse_duration(text)?;
        if us < min || us > max {
            return Err(format!(
                "{text} is out of range (expected {} to {})",
                units::format_duration(min),
                units::format_duration(max)
            ));
        }
        Ok(us)
    })
}

/// Reads the text under `key`. If the key is missing, returns `$(target.address)`, which stands for
/// the address of the probe's target.
pub(super) fn target_or(f: &mut Fields<'_>, key: &'static str, mistakes: &mut Mistakes) -> String {
    f.text(key, mistakes).unwrap_or_else(|| "$(target.address)".to_owned())
}

/// Reads the name of a secret. It is the name of a file in the host's secrets directory, so it
/// cannot be a path.
pub(in super::super) fn secret_ref(
    f: &mut Fields<'_>,
    key: &'static str,
    mistakes: &mut Mistakes,
) -> String {
    f.required(key, mistakes).and_then(|at| at.parsed(mistakes, name)).unwrap_or_default()
}

/// Reads `KEY: {secretRef: NAME}`. Returns an empty text if the key is missing.
pub(in super::super) fn secret_field(
    f: &mut Fields<'_>,
    key: &'static str,
    mistakes: &mut Mistakes,
) -> String {
    let Some(mut secret) = f.get(key).and_then(|at| at.fields(mistakes)) else {
        return String::new();
    };
    let name = secret_ref(&mut secret, "secretRef", mistakes);
    secret.finish(mistakes);
    name
}

/// Reports a mistake for each `$(captures.NAME)` in `text` that no earlier step has captured.
pub(super) fn undefined_captures(
    at: &At<'_>,
    text: &str,
    captured: &[String],
    mistakes: &mut Mistakes,
) {
    for reference in lower::references(text) {
        let Some(name) = reference.strip_prefix("captures.") else { continue };
        if !captured.iter().any(|known| known == name) {
            if mistakes.is_full() {
                mistakes.count();
                continue;
            }
            let hint = if captured.is_empty() {
                "no earlier request captures a value".to_owned()
            } else {
                format!("captured before: {}", captured.join(", "))
            };
            mistakes.add(&at.path, at.place(), format!("$({reference}) refers to nothing"), hint);
        }
    }
}

/// Reads a request body that is sent as JSON.
pub(super) fn json_body(at: &At<'_>, mistakes: &mut Mistakes) -> String {
    let json = at.json(mistakes);
    if json.is_null() {
        mistakes.add(&at.path, at.place(), "has no value", "write the body, or remove the key");
    }
    if let Some(number) = inexact_number(at.node) {
        let text = number.text().unwrap_or_default();
        let message = format!("{text} has too many digits to be sent exactly");
        let hint = "put it in quotes to send text, or write the JSON text in body";
        mistakes.add(&at.path, number.place(), message, hint);
    }
    json.to_string()
}

fn inexact_number(node: &Node) -> Option<&Node> {
    match &*node.value {
        Value::Scalar(..) => node.unquoted().is_some_and(scalar::loses_digits).then_some(node),
        Value::Sequence(items) => items.iter().find_map(inexact_number),
        Value::Mapping(entries) => entries.iter().find_map(|(.., value)| inexact_number(value)),
    }
}
