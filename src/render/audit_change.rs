//! Shows what an audit record has changed. The old and the new value are documents of any kind, so
//! they stay JSON.

use std::collections::BTreeMap;

use probity_proto::credentials::{HIDDEN, Scope, hide_owned};
use probity_proto::secret_refs::is_credential;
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
            for (path, [old, new]) in fields.into_iter().filter(|(_, [old, new])| old != new) {
                let colon = if path.is_empty() { "" } else { ": " };
                let text = |value: Option<String>| match value {
                    Some(value) => without_credentials(&path, value),
                    None => "-".to_owned(),
                };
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

/// Hides a value whose field is named like a credential, and the credentials inside any other.
fn without_credentials(path: &str, value: String) -> String {
    let name = path.rsplit('.').next().unwrap_or_default();
    let is_public = ["secretRef", "tokenUrl"].contains(&name) || path.ends_with("targets.key");
    if !is_public && is_credential(name, &value) {
        return HIDDEN.to_owned();
    }
    hide_owned(value, Scope::Request)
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
    fn credentials_are_hidden() {
        let side = |n: u32| {
            let headers = json!({"X-Api-Key": format!("Planted{n}")});
            json!({"headers": headers, "send": format!("AUTH Planted{n}")})
        };

        let text = change(Some(&side(1)), Some(&side(2)));

        let expected =
            "headers.X-Api-Key: [secret] -> [secret], send: AUTH [secret] -> AUTH [secret]";
        assert_eq!(text, expected);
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
