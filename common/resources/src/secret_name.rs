//! Defines the names of secrets. A name is that of a file in `secretsDir`, so it must not lead out
//! of that directory. It allows the usual keys of Kubernetes' Secrets, such as `API_TOKEN.txt`.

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
