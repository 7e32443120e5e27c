//! Converts between the request headers of a probe and the lines of their form field.
//!
//! The field hides credentials, and an unchanged line keeps its value in the document.
//! A new credential must refer to a secret, because every viewer can read a probe.

use probity_proto::secret_refs::{is_credential, reference};
use probity_proto::text::is_active;
use serde_json::{Map, Value};
use tonic::Status;

const HIDDEN: &str = "(hidden)";

/// Returns one line for each header.
pub(super) fn read(headers: &Value) -> String {
    let all = headers.as_object().into_iter().flatten();
    let lines: Vec<_> =
        all.map(|(name, value)| format!("{name}: {}", shown(name, value))).collect();
    lines.join("\n")
}

/// Returns the headers that replace `old`, if any. An error never quotes the typed text.
pub(super) fn write(old: &Value, typed: &str) -> Result<Option<Value>, Status> {
    let mut headers = Map::new();
    for (index, line) in typed.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let invalid =
            |why: &str| Status::invalid_argument(format!("headers, line {}: {why}", index + 1));
        let (name, text) = line.split_once(':').ok_or_else(|| invalid("expected Name: value"))?;
        let name = name.trim();
        let text = text.trim();
        let value = match old.get(name) {
            Some(value) if shown(name, value) == text => value.clone(),
            _ if text.contains(HIDDEN) => {
                return Err(invalid("cannot edit a hidden header: restore or replace the line"));
            }
            _ if is_credential(name, text) => {
                return Err(invalid(
                    "every viewer could read this credential: enter it under Credentials, write \
                     $(secrets.NAME), or set a public value in the YAML",
                ));
            }
            _ => Value::from(text),
        };
        if headers.insert(name.to_owned(), value).is_some() {
            return Err(invalid("duplicate header: join the values with a comma"));
        }
    }
    Ok((!headers.is_empty()).then_some(Value::Object(headers)))
}

fn shown(name: &str, value: &Value) -> String {
    let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let text = match value.get("secretRef") {
        Some(secret) => reference(&plain(secret)),
        None => plain(value),
    };
    if is_credential(name, &text) || text.contains(is_active) {
        return HIDDEN.to_owned();
    }
    text.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn edit_neither_shows_nor_loses_credentials() {
        let mut headers = json!({"Authorization": "Bearer abc", "X-Key": {"secretRef": "shop"}});

        let lines = read(&headers);
        let edited = write(&headers, &format!("{lines}\n\nHost: a:80")).expect("valid lines");

        assert_eq!(lines, "Authorization: (hidden)\nX-Key: $(secrets.shop)");
        headers["Host"] = json!("a:80");
        assert_eq!(edited, Some(headers));
    }

    #[test]
    fn invalid_lines_are_rejected_without_their_values() {
        for typed in ["abc", "Cookie: abc", "Renamed: (hidden)", "A: abc\nA: abc"] {
            let error = write(&json!({"Cookie": "old"}), typed).expect_err(typed);
            assert!(!error.message().contains("abc"), "{error}");
        }
    }
}
