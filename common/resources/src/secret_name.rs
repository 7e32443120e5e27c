//! Defines the names of secrets. A name is that of a file in `secretsDir`, so it must not lead out
//! of that directory. It allows the usual keys of Kubernetes' Secrets, such as `API_TOKEN.txt`.
//! A resource can also write `SECRET/KEY`, for a Secret of its namespace in Kubernetes.

use probity_proto::text::shorten;

/// The name of a file has at most 255 bytes, and `.allow` must fit behind that of a secret.
const BYTES_MAX: usize = 249;

/// Checks the name of a secret.
pub fn secret_name(text: &str) -> Result<String, String> {
    let is_valid = (1..=BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        && !text.starts_with('.')
        && !text.ends_with(".allow");
    if is_valid {
        return Ok(text.to_owned());
    }
    Err(format!(
        "{:?} is not a valid name of a secret (expected 1 to {BYTES_MAX} letters, digits, -, _ \
         and ., no . at the start, no .allow at the end)",
        shorten(text, BYTES_MAX)
    ))
}

/// Splits `SECRET/KEY`. Returns `None` for any other text.
pub fn kubernetes_secret(text: &str) -> Option<(&str, &str)> {
    let (secret, key) = text.split_once('/')?;
    let is_valid = text.len() <= BYTES_MAX
        && secret.split('.').all(|part| probity_proto::names::Name::check(part).is_ok())
        && !key.trim_matches('.').is_empty()
        && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    is_valid.then_some((secret, key))
}

/// Checks the name by which a resource refers to a secret.
pub(crate) fn secret_ref(text: &str) -> Result<String, String> {
    match kubernetes_secret(text) {
        Some(_) => Ok(text.to_owned()),
        None => secret_name(text),
    }
}
