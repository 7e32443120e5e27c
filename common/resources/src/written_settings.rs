//! Records what the document of a probe says beyond its specification, so that the core parses no
//! text (rule R3).

use std::collections::BTreeSet;

use probity_proto::v1::WrittenSettings;
use serde_json::Value;

/// Reads the stored document of a probe. `None` if it has none of these settings.
pub(crate) fn read(document_json: &str) -> Option<WrittenSettings> {
    let document: Value = serde_json::from_str(document_json).ok()?;
    let mut secret_refs = BTreeSet::new();
    add_secret_refs(&mut secret_refs, &document["spec"]);
    let written = WrittenSettings {
        has_quorum: !document["spec"]["verdict"]["quorum"].is_null(),
        secret_refs: secret_refs.into_iter().collect(),
    };
    Some(written).filter(|written| *written != WrittenSettings::default())
}

fn add_secret_refs(names: &mut BTreeSet<String>, value: &Value) {
    names.extend(value["secretRef"].as_str().map(str::to_owned));
    match value {
        Value::Array(items) => items.iter().for_each(|item| add_secret_refs(names, item)),
        Value::Object(fields) => fields.values().for_each(|field| add_secret_refs(names, field)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_in_a_request_body_is_not_a_setting() {
        assert_eq!(read(r#"{"spec":{"http":{"json":{"verdict":{"quorum":2}}}}}"#), None);
    }

    #[test]
    fn quorum_and_secrets_are_recorded() {
        let written = read(r#"{"spec":{"verdict":{"quorum":2},"a":[{"secretRef":"key"}]}}"#);

        let expected = WrittenSettings { has_quorum: true, secret_refs: vec!["key".to_owned()] };
        assert_eq!(written, Some(expected));
    }
}
