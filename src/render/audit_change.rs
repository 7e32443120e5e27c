//! Shows what an audit record has changed. The old and the new value are documents of any kind, so
//! they stay JSON.

use std::collections::BTreeMap;

use probity_resources::hidden_fields::has_hidden_part;
use serde_json::Value;

use crate::render::cells::written;

/// Length limit for the column CHANGE of the audit log. `-o json` shows the whole change.
const CHANGE_CHARS_MAX: usize = 200;

/// Shows the change of an audit record on one line, as old and new values: `spec.interval: 30s ->
/// 10s`. If the values are plain text, the line has no field name.
pub(crate) fn change(before: Option<&Value>, after: Option<&Value>) -> String {
    let text = match (before, after) {
        (None, None) => "-".to_owned(),
        // The whole object was added or removed.
        (None, Some(Value::Object(_))) | (Some(Value::Object(_)), None) => "-".to_owned(),
        (None, Some(one)) | (Some(one), None) => written(one),
        (Some(old), Some(new)) => {
            let mut fields: BTreeMap<String, [Option<String>; 2]> = BTreeMap::new();
            for (side, value) in [old, new].into_iter().enumerate() {
                let mut add = |path, value| fields.entry(path).or_default()[side] = Some(value);
                leaves("", value, &mut add);
            }
            let mut found = Vec::new();
            for (path, [old, new]) in fields {
                // A record has only changed fields, so a hidden value has changed too.
                if old == new && !old.as_deref().is_some_and(has_hidden_part) {
                    continue;
                }
                let colon = if path.is_empty() { "" } else { ": " };
                let text = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
                found.push(format!("{path}{colon}{} -> {}", text(old), text(new)));
            }
            found.join(", ")
        }
    };
    match text.char_indices().nth(CHANGE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

/// Calls `found` with the path and the text of each value, including the values inside objects.
fn leaves(path: &str, value: &Value, found: &mut impl FnMut(String, String)) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, value) in fields {
                let dot = if path.is_empty() { "" } else { "." };
                leaves(&format!("{path}{dot}{name}"), value, found);
            }
        }
        value => found(path.to_owned(), written(value)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hidden_value_is_shown_as_changed() {
        let side = json!({"headers": {"X-Api-Key": "(hidden)"}});

        assert_eq!(change(Some(&side), Some(&side)), "headers.X-Api-Key: (hidden) -> (hidden)");
    }

    #[test]
    fn change_shows_each_field_that_differs() {
        for (before, after, shown) in [
            (
                json!({"spec": {"interval": "30s", "http": {"url": "a"}}}),
                json!({"spec": {"interval": "10s", "http": {"url": "a", "method": "POST"}}}),
                "spec.http.method: - -> POST, spec.interval: 30s -> 10s",
            ),
            (json!({"spec": {"on": [1]}}), json!({"spec": {"on": [2]}}), "spec.on: [1] -> [2]"),
            (json!("1"), json!("2"), "1 -> 2"),
        ] {
            assert_eq!(change(Some(&before), Some(&after)), shown);
        }
        assert_eq!(change(None, Some(&json!({"spec": {}}))), "-");
        assert_eq!(change(None, Some(&json!("a reason"))), "a reason");
        assert_eq!(change(None, None), "-");
        assert_eq!(change(None, Some(&json!("x".repeat(10_000)))).len(), CHANGE_CHARS_MAX + 3);
    }
}
