//! Moves the credentials in the flags and URLs of `add` into secrets, so that a user can commit
//! the files.
//!
//! Each secret gets an `.allow` file for its namespace and its route. An existing secret is never
//! overwritten, because another resource may use it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use probity_proto::secret_refs::{self, is_credential, is_credential_name};
use probity_proto::secret_uses::{SecretUses, Standing};
use probity_proto::v1::CheckSpec;
use probity_resources::url_keys;
use probity_rpc::allow_file::{AllowFile, SecretUse};
use serde_json::{Value, json};

/// The texts of secrets, by name.
pub(crate) type Secrets = BTreeMap<String, String>;

/// The secrets of one probe.
pub(crate) struct Credentials<'a> {
    dir: &'a Path,
    probe: &'a str,
    target: &'a str,
    /// The names of existing secrets whose `.allow` files reject this probe.
    rejected: BTreeSet<String>,
    /// The host and the value of each secret, by its name.
    planned: BTreeMap<String, (String, String)>,
}

/// The secrets to which a part of a document refers.
pub(crate) fn secret_names(value: &Value) -> BTreeSet<String> {
    if let Some(name) = value["secretRef"].as_str() {
        return BTreeSet::from([name.to_owned()]);
    }
    match value {
        Value::String(text) => secret_refs::names(text).map(str::to_owned).collect(),
        Value::Array(items) => items.iter().flat_map(secret_names).collect(),
        Value::Object(all) => all.values().flat_map(secret_names).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => BTreeSet::new(),
    }
}

/// The paths of the values below the name of a credential that cannot become secrets. A secret is
/// always a string, so it would change the type of a number or an object.
pub(crate) fn exposed_fields(path: &str, value: &Value) -> Vec<String> {
    let is_exposed = match value {
        Value::Array(items) => {
            return items.iter().flat_map(|item| exposed_fields(path, item)).collect();
        }
        Value::Object(all) => {
            let inner = |(key, item)| exposed_fields(&format!("{path}.{key}"), item);
            return all.iter().flat_map(inner).collect();
        }
        Value::String(text) => {
            let name = path.rsplit('.').next().unwrap_or_default();
            is_credential(path, text) && !is_credential_name(name)
        }
        Value::Number(_) => is_credential_name(path),
        Value::Null | Value::Bool(_) => false,
    };
    Vec::from_iter(is_exposed.then(|| path.to_owned()))
}

impl<'a> Credentials<'a> {
    pub(crate) fn new(dir: &'a Path, probe: &'a str, target: &'a str) -> Self {
        Credentials { dir, probe, target, rejected: BTreeSet::new(), planned: BTreeMap::new() }
    }

    /// Returns the text of each secret and of its `.allow` file, by the name of the file. If an
    /// existing file rejects `check`, it returns `None`, and the caller plans the secrets again.
    pub(crate) fn take_files(
        &mut self,
        check: &CheckSpec,
        namespaces: &[String],
    ) -> Option<BTreeMap<String, String>> {
        let uses = SecretUses::of_check(check);
        let mut files = BTreeMap::new();
        for (name, (host, value)) in std::mem::take(&mut self.planned) {
            let to = uses.destinations(&name, Some(&host));
            let file = format!("{name}.allow");
            let permits = |text: String| {
                let Ok(old) = AllowFile::parse(&text).and_then(AllowFile::for_new_uses) else {
                    return false;
                };
                namespaces.iter().all(|namespace| {
                    let standing = Standing::Given;
                    old.check(&SecretUse { name: &name, namespace, to: &to, standing }).is_ok()
                })
            };
            if !std::fs::read_to_string(self.dir.join(&file)).ok().is_none_or(permits) {
                self.rejected.insert(name);
                return None;
            }
            files.insert(file, AllowFile::text(namespaces, &to));
            files.insert(name, value);
        }
        Some(files)
    }

    /// Plans a secret for the host of `url`, and returns its name.
    pub(crate) fn store_for(&mut self, url: &str, purpose: &str, value: &str) -> String {
        let url = url::Url::parse(url).ok();
        let host = url.as_ref().and_then(url::Url::host_str).unwrap_or_default();
        let purpose = purpose.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        let base = format!("{}-{purpose}", self.probe);
        let numbered = (2..u32::MAX).map(|number| format!("{base}-{number}"));
        let name = std::iter::once(base.clone())
            .chain(numbered)
            .find(|name| self.can_use(name, value))
            .unwrap_or_default();
        self.planned.insert(name.clone(), (host.to_owned(), value.to_owned()));
        name
    }

    /// Whether the name is free, or an earlier command has stored the same secret under it.
    fn can_use(&self, name: &str, value: &str) -> bool {
        let [secret, allow] = [name, &format!("{name}.allow")].map(|file| self.dir.join(file));
        let is_free = [&secret, &allow].iter().all(|path| path.symlink_metadata().is_err());
        let is_same =
            allow.is_file() && std::fs::read_to_string(&secret).is_ok_and(|old| old == value);
        !self.planned.contains_key(name) && !self.rejected.contains(name) && (is_free || is_same)
    }

    /// Plans a secret for the target, and returns `{secretRef: NAME}`.
    pub(crate) fn store(&mut self, purpose: &str, value: &str) -> Value {
        json!({"secretRef": self.store_for(self.target, purpose, value)})
    }

    /// Replaces each credential in the value of the field `name`, at any depth.
    pub(crate) fn protect(&mut self, name: &str, value: &mut Value) {
        match value {
            Value::String(text) if name != "secretRef" && is_credential(name, text) => {
                *value = self.store(name, text);
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.protect(name, item)),
            Value::Object(all) => all.iter_mut().for_each(|(key, item)| self.protect(key, item)),
            Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Returns the target with secrets in place of its keys, or `None` if it has no key.
    pub(crate) fn protect_target(&mut self) -> Option<String> {
        let target = self.target;
        let public =
            url_keys::to_secrets(target, |key| Some(self.store_for(target, key.name, key.value)));
        (public != target).then_some(public)
    }

    /// Returns the text of `send`. Its last line break stays outside, because a secret loses that.
    pub(crate) fn protect_dialogue(&mut self, text: &str) -> String {
        if !is_credential(text, text) {
            return text.to_owned();
        }
        let (secret, end) = text.split_at(text.trim_end().len());
        secret_refs::reference(&self.store_for(self.target, "send", secret)) + end
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_objects_under_the_name_of_a_credential_are_exposed() {
        let body = json!({
            "auth": {"id": "a", "password": "b", "pin": {"secretRef": "c"}, "renew": true},
            "count": 1,
            "passcode": 1234,
            "tokens": ["d"],
        });

        assert_eq!(exposed_fields("$", &body), ["$.auth.id", "$.passcode"]);
    }
}
