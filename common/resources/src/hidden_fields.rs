//! Hides the credentials in the document of a resource, for reviews, diffs, the audit log and
//! `describe`.
//!
//! These are often posted in public. Only single values change, so the document keeps its lines.

use probity_proto::ResourceKind as Kind;
use probity_proto::credentials::{self, Scope, has_key, is_secret_name};
use probity_proto::secret_refs::{is_credential, is_credential_name};
use serde_json::{Map, Value};

const HIDDEN: &str = "(hidden)";
/// The text that replaces the path of a receiver's URL.
const HIDDEN_PATH: &str = "/...";
/// The fields of a scenario that hold a program and its arguments.
const COMMANDS: [&str; 3] = ["check", "run", "undoBy"];
/// The fields below which users choose the names.
const NAMED_BY_USERS: &str = "annotations form headers json labels metadata parameters";
/// The fields whose text a probe or a webhook sends.
const SENT: [&str; 3] = ["body", "send", "template"];
/// The fields of an assertion that have a whole value.
const EXPECTED: [&str; 2] = ["equals", "notEquals"];
/// The fields that only resemble credentials by their names.
const PUBLIC: [&str; 2] = ["secretRef", "tokenUrl"];

/// Hides the credentials in `value`, which stands at a `path` such as `spec.targets[0]`.
pub fn hide(kind: Kind, path: &str, value: &mut Value) {
    let mut keys = Vec::from_iter(path.split('.').filter_map(|part| part.split('[').next()));
    hide_below(kind, &mut keys, value);
}

/// Whether [`hide`] has replaced a part of this text. Equal texts can differ in that part.
pub fn has_hidden_part(text: &str) -> bool {
    text.contains(HIDDEN) || text.contains(HIDDEN_PATH)
}

/// Whether the value at `path` is a command with a credential. One of its arguments cannot be shown
/// alone, because the program and its flags say which argument is secret.
pub fn is_secret_command(path: &str, value: &Value) -> bool {
    let field = path.rsplit('.').next().unwrap_or_default();
    value.as_array().is_some_and(|items| hidden_command(field, items).is_some_and(|h| h != *items))
}

/// Whether a value is an assertion that expects a credential. That cannot be shown alone either.
pub fn is_secret_assertion(value: &Value) -> bool {
    value.as_object().is_some_and(|fields| {
        has_secret_subject(fields) && EXPECTED.iter().any(|field| fields.contains_key(*field))
    })
}

fn has_secret_subject(assertion: &Map<String, Value>) -> bool {
    let subject = assertion.get("jsonPath").or(assertion.get("name"));
    subject.and_then(Value::as_str).is_some_and(is_secret_name)
}

/// The arguments without their credentials. `None`: the field does not hold a command.
fn hidden_command(field: &str, items: &[Value]) -> Option<Vec<Value>> {
    if !COMMANDS.contains(&field) {
        return None;
    }
    // YAML reads an argument such as `5` as a number.
    let text = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
    let texts = Vec::from_iter(items.iter().map(text));
    let arguments = Vec::from_iter(texts.iter().map(String::as_str));
    let hidden = credentials::replace_in_arguments(&arguments, HIDDEN);
    let all = items.iter().zip(arguments).zip(hidden);
    Some(all.map(|((item, old), new)| if new == old { item.clone() } else { new.into() }).collect())
}

fn hide_below<'v>(kind: Kind, keys: &mut Vec<&'v str>, value: &'v mut Value) {
    if is_credential_field(keys, value) {
        *value = HIDDEN.into();
        return;
    }
    match value {
        Value::Array(items) => {
            let field = keys.last().copied().unwrap_or_default();
            if kind == Kind::Scenario
                && let Some(hidden) = hidden_command(field, items)
            {
                *items = hidden;
                return;
            }
            for item in items {
                hide_below(kind, keys, item);
            }
        }
        Value::Object(fields) => {
            let expects_credential = has_secret_subject(fields);
            for (key, field) in fields {
                if expects_credential && EXPECTED.contains(&key.as_str()) && field.is_string() {
                    *field = HIDDEN.into();
                    continue;
                }
                keys.push(key.as_str());
                hide_below(kind, keys, field);
                keys.pop();
            }
        }
        Value::String(text) => *text = hide_in_text(kind, keys, text),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Of Probity's own fields only the innermost counts: `auth.basic.username` is not a credential.
fn is_credential_field(keys: &[&str], value: &Value) -> bool {
    let has_user_names = |key: &&str| NAMED_BY_USERS.split(' ').any(|field| field == *key);
    let mut user_names = keys.iter().copied().skip_while(|key| !has_user_names(key));
    let last = keys.last().copied().unwrap_or_default();
    if PUBLIC.contains(&last) || last == "key" && keys.contains(&"targets") {
        return false;
    }
    match value {
        Value::String(text) => {
            // A parameter can end up in any field, whatever its name.
            keys.contains(&"parameters") && has_key(text)
                || user_names.chain([last]).any(|name| is_credential(name, text))
        }
        Value::Number(_) => user_names.any(is_credential_name),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => false,
    }
}

fn hide_in_text(kind: Kind, keys: &[&str], text: &str) -> String {
    let is_sent = keys.last().is_some_and(|last| SENT.contains(last));
    let scope = if is_sent { Scope::Request } else { Scope::Text };
    let text = credentials::replace(text, scope, HIDDEN);
    // The rest of a webhook's URL is often its credential.
    if kind == Kind::Receiver
        && let Some((scheme, rest)) = text.split_once("://")
        && scheme.bytes().all(|byte| byte.is_ascii_alphabetic())
        && let Some((host, _)) = rest.split_once(['/', '?'])
    {
        return format!("{scheme}://{host}{HIDDEN_PATH}");
    }
    text.into_owned()
}
