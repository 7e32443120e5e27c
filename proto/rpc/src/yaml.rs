//! Reads the YAML files that the owner of a host writes: configurations, the CLI's contexts, and
//! the `NAME.allow` file beside a secret.
//!
//! This module limits the size of a file and the number of its YAML aliases, so that a bad file
//! cannot use up the host's memory. Normal files stay far below both limits.

use std::path::Path;

use probity_input::text;
use probity_input::tree::Remaining;
use serde::de::DeserializeOwned;

/// Limit for the bytes of one file.
const FILE_BYTES_MAX: usize = 1 << 20;
/// The maximum number of YAML aliases (`*name`) in one file. Each alias can copy a large part of
/// the file, so many aliases could use up the host's memory.
const ALIASES_MAX: usize = 100;

/// Parses the text of a file. The error begins with the line and column, and names the key.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    if text.len() > FILE_BYTES_MAX {
        let length = text.len();
        return Err(format!("1:1: the file has {length} bytes, expected at most {FILE_BYTES_MAX}"));
    }
    probity_input::deserialize(text, Remaining::with_aliases_max(ALIASES_MAX))
        .map_err(|broken| broken.to_string())
}

/// Reads the text of a file, for [`parse`].
pub fn read(path: &Path) -> std::io::Result<String> {
    text::read_file(path, FILE_BYTES_MAX as u64)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_file_that_asks_for_too_much_is_refused() {
        let read = |text: &str| parse::<BTreeMap<String, Vec<String>>>(text);
        let aliases = format!("a: [&a {}, {}*a]", "x".repeat(1_000), "*a, ".repeat(1_000));

        assert!(read("a: [&a b, *a]").is_ok_and(|map| map["a"] == ["b", "b"]));
        assert!(read("a: [b\nc: d").is_err_and(|m| m.starts_with("2:")));
        assert!(read(&aliases).is_err_and(|m| m.contains("alias")));
        assert!(
            read(&"#\n".repeat(600_000)).is_err_and(|m| m.ends_with("expected at most 1048576"))
        );
    }
}
