//! Reads the selector of a maintenance as people type it, in a command or a form.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Converts `NAME, NAME`, `PROBE/TARGET` or `KEY=VALUE,KEY=VALUE` to the field `selector`.
/// `None`: the text mixes labels and names.
pub fn maintenance_selector(text: &str) -> Option<Value> {
    let text = text.trim();
    // The key of a label can have a slash, and the key of a target can be a URL with a query.
    let is_label = text.split_once('=').is_some_and(|(key, _)| !key.contains('?'));
    if is_label {
        let labels: Option<BTreeMap<_, _>> =
            text.split(',').map(|label| label.trim().split_once('=')).collect();
        return Some(json!({"matchLabels": labels?}));
    }
    // Pages begin a sentence with "Shop", but names have only small letters.
    if let Some((probe, target)) = text.split_once('/') {
        return Some(json!({"names": [probe.to_lowercase()], "targets": [target]}));
    }
    let names = text.split([',', ' ']).filter(|name| !name.is_empty()).map(str::to_lowercase);
    Some(json!({"names": Vec::from_iter(names)}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_names_a_target_or_labels() {
        for (text, selector) in [
            ("Blog, db", json!({"names": ["blog", "db"]})),
            ("a/http://b/?c=d", json!({"names": ["a"], "targets": ["http://b/?c=d"]})),
            ("a.io/b=c", json!({"matchLabels": {"a.io/b": "c"}})),
        ] {
            assert_eq!(maintenance_selector(text), Some(selector));
        }
        assert_eq!(maintenance_selector("a=b,c"), None);
    }
}
