//! Functions with which the groups of flags write their fields of a probe. Only a flag that is
//! given becomes a field.

use probity_proto::v1::Header;
use serde_json::{Value, json};

use super::credentials::Credentials;
use crate::Fail;

pub(super) fn is_given(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_set) => *is_set,
        Value::Number(_) => true,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(entries) => !entries.is_empty(),
    }
}

/// Removes the empty entries of an object. Returns null if none is left.
pub(super) fn given(mut object: Value) -> Value {
    if let Some(entries) = object.as_object_mut() {
        entries.retain(|_, value| is_given(value));
    }
    if is_given(&object) { object } else { Value::Null }
}

/// The word for a value, unless it is the first one, which is the default.
pub(super) fn word<T: PartialEq>(words: &[(&'static str, T)], value: T) -> Option<&'static str> {
    words.iter().skip(1).find(|(_, known)| *known == value).map(|(word, _)| *word)
}

pub(super) fn pairs(all: &[Header], credentials: &mut Credentials<'_>) -> Result<Value, Fail> {
    let mut object = Value::Null;
    for Header { name, value } in all {
        if object.get(name).is_some() {
            return Err(Fail::misuse(format!("{name:?} is given twice: a probe takes one value")));
        }
        object[name] = json!(value);
    }
    credentials.protect("", &mut object);
    Ok(object)
}

/// The names of the flags that are used.
pub(super) fn used_flags(flags: &[(&'static str, bool)]) -> Vec<&'static str> {
    flags.iter().filter(|(_, is_used)| *is_used).map(|(flag, _)| *flag).collect()
}
