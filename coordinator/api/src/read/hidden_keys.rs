//! Keeps credentials out of the JSON of the read API, and accepts the names that it shows.
//!
//! The default key of a target is its URL. That key is part of the names of checks, alerts and
//! episodes, and of many texts. The state keeps the real key, because it identifies the history.

use std::borrow::Cow;

use probity_core::State;
use probity_proto::credentials::{LABEL_MARKER_START, hide_in_label};
use probity_proto::key;
use serde_json::Value;

/// Clients send these fields back or open them: a definition, the position of a page, and links.
/// A viewer's definition has lost its credentials before.
const WHOLE_FIELDS: [&str; 4] = ["continue", "spec", "traceUrl", "url"];

/// Hides the credentials in the URLs of a response.
pub(crate) fn hide(value: &mut Value) {
    match value {
        Value::String(text) => {
            if let Cow::Owned(hidden) = hide_in_label(text) {
                *text = hidden;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(hide),
        Value::Object(fields) => {
            for (name, field) in fields {
                if name == "metadata" {
                    // The other metadata are part of a definition.
                    field.get_mut("name").into_iter().for_each(hide);
                } else if !WHOLE_FIELDS.contains(&name.as_str()) && !name.ends_with("_url") {
                    hide(field);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Puts the real key of a target back into a name that the API has shown, such as that of an alert.
/// `owner` is the namespace of the target, followed by its probe if the caller knows that.
///
/// The result can contain a credential, so it must not appear in a response.
pub fn with_real_key(state: &State, owner: &[&str], name: &str) -> String {
    if !name.contains(LABEL_MARKER_START) {
        return name.to_owned();
    }
    let keys = state.checks.prefix(&key::prefix(owner)).map(|check| check.target_key.as_str());
    let pairs = keys.map(|real| (real, hide_in_label(real)));
    let named = pairs.filter(|(real, shown)| **real != **shown && name.contains(&**shown));
    match named.max_by_key(|(_, shown)| shown.len()) {
        Some((real, shown)) => name.replacen(&*shown, real, 1),
        None => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn response_keeps_credentials_only_in_definitions_and_links() {
        let url = "http://a.test/?token=hush";
        let object = |shown: &str| {
            json!({
                "metadata": {"name": format!("probe:a/{shown}/down"), "annotations": {"a": url}},
                "spec": {"targets": [url]},
                "status": {"checks": [{"check": format!("shop/a/{shown}")}], "runbook_url": url},
            })
        };
        let mut response = object(url);

        hide(&mut response);

        assert_eq!(response, object(&hide_in_label(url)));
    }
}
