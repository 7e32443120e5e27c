//! Moves the keys in the URLs of a probe into secrets when the form saves it.
//!
//! A key that the stored probe has already stays in place. Its probers could lack a new secret, and
//! an edit of another field must not stop their runs.

use probity_proto::ResourceKind;
use probity_proto::text::json_safe;
use probity_resources::url_keys;
use serde_json::Value;
use tonic::Status;

use super::secrets::{Protected, destinations};
use crate::drafts::{parse, yaml};
use crate::form_secrets::{self, NewSecret};

/// The fields of a `spec` that are URLs, or that lead to URLs.
const URL_FIELDS: [&str; 8] =
    ["address", "http", "requests", "static", "target", "targets", "url", "websocket"];

/// Replaces the keys that the `stored` document of the probe does not have.
pub(crate) fn move_keys(
    namespace: &str,
    mut protected: Protected,
    stored: &str,
) -> Result<Protected, Status> {
    let mut document = parse::probe(&protected.definition)?;
    let mut moved = Vec::new();
    let mut public_url = |url: &str| {
        url_keys::to_secrets(url, |key| {
            let follows = |mark: &&str| stored.contains(&format!("{mark}{}", key.written));
            if ["=", "/", ":", "%3A"].iter().any(follows) {
                return None;
            }
            let name = form_secrets::new_name();
            let what = format!("the decoded value of {} in the URL", key.name);
            moved.push((name.clone(), key.value.to_owned(), what));
            Some(name)
        })
    };
    change_urls(&mut document["spec"], &mut public_url);
    if moved.is_empty() {
        return Ok(protected);
    }
    let document = parse::probe(&json_safe(&document.to_string()))?;
    protected.definition = yaml::rewrite(&protected.definition, &document);
    protected.probe = parse::one(ResourceKind::Probe, namespace, &protected.definition)?;
    for (name, value, what) in moved {
        let to = destinations(&protected.probe, &name)?;
        protected.secrets.push((NewSecret::new(name, value, namespace, &to), what));
    }
    Ok(protected)
}

fn change_urls(value: &mut Value, change: &mut impl FnMut(&str) -> String) {
    match value {
        Value::String(url) => *url = change(url),
        Value::Array(items) => items.iter_mut().for_each(|item| change_urls(item, change)),
        Value::Object(fields) => {
            let found = fields.iter_mut().filter(|(key, _)| URL_FIELDS.contains(&key.as_str()));
            found.for_each(|(_, field)| change_urls(field, change));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(spec: &str, stored: &str) -> Protected {
        let definition =
            format!("apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec: {spec}\n");
        let probe = parse::one(ResourceKind::Probe, "shop", &definition).expect(spec);
        move_keys("shop", Protected { definition, probe, secrets: Vec::new() }, stored).expect(spec)
    }

    #[test]
    fn key_in_any_url_becomes_a_secret_for_its_own_host() {
        for spec in [
            "{target: 'https://a.test/?api_key=hush'}",
            "{target: 'https://a.test/bot123456:hush7xT2vLp9Rk4Wz8Hc3Nf6/getMe'}",
            "{targets: ['https://b.test/', 'https://a.test/?token=hush']}",
            "{target: 'https://b.test', http: {requests: [{url: 'https://a.test/?key=hush'}]}}",
        ] {
            let protected = moved(spec, "");

            assert!(!protected.definition.contains("hush"), "{}", protected.definition);
            let steps = protected.secrets[0].0.steps("a host", "it").join("\n");
            assert!(steps.contains(r#"hosts: ["a.test"]"#), "{steps}");
        }
    }

    #[test]
    fn key_of_the_stored_probe_stays() {
        for spec in [
            "{target: 'https://a.test/?api_key=hush'}",
            "{target: 'https://a.test/ping/Qm7xT2vLp9Rk4Wz8Hc3Nf6'}",
        ] {
            assert!(moved(spec, spec).secrets.is_empty(), "{spec}");
        }
    }
}
